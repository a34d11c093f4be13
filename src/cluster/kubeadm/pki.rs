//! The hash of the cluster's CA, and kubeconfigs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use x509_parser::pem::parse_x509_pem;
use yaml_serde::Value;

use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits::yaml;
use crate::inventory::Oidc;

/// Returns `sha256:<hex>` of the CA's SubjectPublicKeyInfo, as kubeadm pins it.
pub fn ca_hash(ca_pem: &str) -> Result<String> {
    let (_, pem) =
        parse_x509_pem(ca_pem.as_bytes()).map_err(|e| Error::failed(format!("the cluster CA is not PEM: {e}")))?;
    let cert = pem.parse_x509().map_err(|e| Error::failed(format!("the cluster CA is not a certificate: {e}")))?;
    Ok(Digest::of(cert.public_key().raw).to_string())
}

/// An API server in a kubeconfig.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiServer {
    /// The node on which it runs.
    pub node: String,
    /// The address and port.
    pub authority: String,
}

/// Returns an administrator's kubeconfig, created from the `admin.conf` of a control plane. The current context
/// `NAME-admin@NAME` uses the API server at `authority`. Each of `others` has a context `NAME-admin@NAME-NODE`. All
/// contexts have the same user.
///
/// Errors: `admin_conf` is not a kubeconfig with a cluster, a user and a context.
pub fn admin_kubeconfig(admin_conf: &str, cluster: &str, authority: &str, others: &[ApiServer]) -> Result<String> {
    let bad = || Error::failed("the control plane's admin.conf is not a kubeconfig");
    let mut config: Value = yaml::from_str(admin_conf).context(|| "failed to read admin.conf".into())?;
    let user = format!("{cluster}-admin");
    let mut take = |list: &str| -> Result<Value> {
        let entry = config.get_mut(list).and_then(|l| l.get_mut(0)).map(std::mem::take).ok_or_else(bad)?;
        if entry.is_mapping() { Ok(entry) } else { Err(bad()) }
    };
    let (server, admin, context) = (take("clusters")?, take("users")?, take("contexts")?);
    let with = |entry: &Value, name: &str, outer: &str, fields: &[(&str, &str)]| {
        let mut entry = entry.clone();
        if let Some(map) = entry.as_mapping_mut() {
            map.insert("name".into(), name.into());
        }
        if let Some(map) = entry.get_mut(outer).and_then(Value::as_mapping_mut) {
            fields.iter().for_each(|(key, value)| _ = map.insert((*key).into(), (*value).into()));
        }
        entry
    };
    let named = |node: &str| format!("{cluster}-{node}");
    let all: Vec<(String, &str)> = std::iter::once((cluster.to_owned(), authority))
        .chain(others.iter().map(|o| (named(&o.node), o.authority.as_str())))
        .collect();
    let clusters = all.iter().map(|(name, at)| with(&server, name, "cluster", &[("server", &format!("https://{at}"))]));
    let contexts = all.iter().map(|(name, _)| {
        with(&context, &format!("{user}@{name}"), "context", &[("cluster", name.as_str()), ("user", &user)])
    });
    let lists = [
        ("clusters", clusters.collect()),
        ("users", vec![with(&admin, &user, "user", &[])]),
        ("contexts", contexts.collect()),
    ];
    let map = config.as_mapping_mut().ok_or_else(bad)?;
    for (list, entries) in lists {
        map.insert(list.into(), Value::Sequence(entries));
    }
    map.insert("current-context".into(), format!("{user}@{cluster}").into());
    yaml_serde::to_string(&config).context(|| "failed to write the kubeconfig".into())
}

/// The credentials of a user with this certificate and key in PEM, for [`with_user`].
#[must_use]
pub fn certificate_credentials(certificate: &str, key: &str) -> serde_json::Value {
    serde_json::json!({
        "client-certificate-data": STANDARD.encode(certificate),
        "client-key-data": STANDARD.encode(key),
    })
}

/// The credentials of a user who logs in at an identity provider, for [`with_user`]. kubectl gets the tokens from its
/// plugin `oidc-login` (kubelogin).
#[must_use]
pub fn login_credentials(oidc: &Oidc, scopes: &[String]) -> serde_json::Value {
    let mut args = vec![
        "oidc-login".to_owned(),
        "get-token".into(),
        format!("--oidc-issuer-url={}", oidc.issuer),
        format!("--oidc-client-id={}", oidc.client_id),
    ];
    args.extend(scopes.iter().map(|scope| format!("--oidc-extra-scope={scope}")));
    args.extend(oidc.ca.as_ref().map(|ca| format!("--certificate-authority-data={}", STANDARD.encode(ca))));
    serde_json::json!({ "exec": {
        "apiVersion": "client.authentication.k8s.io/v1", "command": "kubectl", "args": args,
        "interactiveMode": "IfAvailable", "provideClusterInfo": false,
        "installHint": "install the plugin oidc-login of kubectl (kubelogin)",
    }})
}

/// Replaces the administrator in the result of [`admin_kubeconfig`] by another user with these credentials.
///
/// Errors: `kubeconfig` is not one.
pub fn with_user(kubeconfig: &str, user: &str, credentials: serde_json::Value) -> Result<String> {
    let bad = || Error::failed("the administrator's kubeconfig has an unknown form");
    let mut config: Value = yaml::from_str(kubeconfig).context(|| "failed to read the kubeconfig".into())?;
    let users = serde_json::json!([{ "name": user, "user": credentials }]);
    let rename = |name: &mut Value| {
        let cluster =
            name.as_str().and_then(|name| name.split_once('@')).map(|(_, cluster)| format!("{user}@{cluster}"));
        cluster.map(|renamed| *name = renamed.into()).ok_or_else(bad)
    };
    for entry in config.get_mut("contexts").and_then(Value::as_sequence_mut).ok_or_else(bad)? {
        rename(entry.get_mut("name").ok_or_else(bad)?)?;
        *entry.get_mut("context").and_then(|context| context.get_mut("user")).ok_or_else(bad)? = user.into();
    }
    rename(config.get_mut("current-context").ok_or_else(bad)?)?;
    *config.get_mut("users").ok_or_else(bad)? =
        yaml_serde::to_value(users).context(|| "failed to write the user".into())?;
    yaml_serde::to_string(&config).context(|| "failed to write the kubeconfig".into())
}
