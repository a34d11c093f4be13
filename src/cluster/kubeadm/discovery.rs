//! Adds the secret part of a JoinConfiguration, right before the configuration is written to the node.

use secrecy::{ExposeSecret as _, SecretString};
use yaml_serde::Value;

use crate::core::error::{Context as _, Error, Result};
use crate::core::limits::yaml;

/// The credentials of one join.
#[derive(Debug)]
pub struct Discovery<'a> {
    /// `host:port` of an API server that answers.
    pub api_endpoint: &'a str,
    /// A new bootstrap token.
    pub token: &'a SecretString,
    /// The `sha256:` hash of the CA's public key.
    pub ca_hash: &'a str,
    /// The key of the uploaded certificates, for control planes.
    pub certificate_key: Option<&'a SecretString>,
}

/// Returns the document with discovery, and with the certificate key if there is one. The result is secret: it is
/// passed to the node on standard input, into a 0600 file on tmpfs, and nowhere else.
pub fn with_discovery(join_document: &str, discovery: &Discovery<'_>) -> Result<String> {
    let mut document: Value =
        yaml::from_str(join_document).context(|| "failed to read the planned JoinConfiguration".into())?;
    let map =
        document.as_mapping_mut().ok_or_else(|| Error::invalid("the planned JoinConfiguration is not a mapping"))?;
    let token = yaml_serde::to_value(serde_json::json!({
        "bootstrapToken": {
            "apiServerEndpoint": discovery.api_endpoint,
            "token": discovery.token.expose_secret(),
            "caCertHashes": [discovery.ca_hash],
        }
    }))
    .context(|| "failed to write the discovery part".into())?;
    map.insert("discovery".into(), token);
    if let Some(key) = discovery.certificate_key {
        let control_plane = map
            .get_mut("controlPlane")
            .and_then(Value::as_mapping_mut)
            .ok_or_else(|| Error::invalid("a certificate key is given for a host that joins as a worker"))?;
        control_plane.insert("certificateKey".into(), key.expose_secret().into());
    }
    yaml_serde::to_string(&document).context(|| "failed to write the JoinConfiguration".into())
}
