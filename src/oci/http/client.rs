//! Creates HTTP clients.

use std::path::Path;
use std::sync::{Arc, Once};
use std::time::Duration;

use reqwest::ClientBuilder;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::trust::Trust;
use crate::core::error::{Context as _, Error, Result};

/// Installs the crypto provider of rustls for the process. It can be called more than once.
pub fn tls_init() {
    static ONCE: Once = Once::new();
    // An error means that the process has a provider already.
    ONCE.call_once(|| drop(rustls::crypto::ring::default_provider().install_default()));
}

/// The TLS settings of a client that trusts the CAs of the system and the certificates in `named`.
pub(crate) fn tls_config(named: Vec<CertificateDer<'static>>) -> Result<rustls::ClientConfig> {
    tls_init();
    let setting_up = || "failed to set up HTTPS".to_owned();
    let hint = "the CAs come from the system: install ca-certificates, or name a file in SSL_CERT_FILE";
    let trust = Trust::new(named).context(setting_up).map_err(|e| e.hint(hint))?;
    let mut config = rustls::ClientConfig::builder()
        .dangerous()
        // `Trust` performs all standard checks.
        .with_custom_certificate_verifier(Arc::new(trust))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// A client that trusts the CAs of the system and the certificates in `named`. It follows redirects; reqwest removes
/// credentials when a redirect leads to another host.
pub(crate) fn builder(named: Vec<CertificateDer<'static>>) -> Result<ClientBuilder> {
    Ok(ClientBuilder::new()
        .tls_backend_preconfigured(tls_config(named)?)
        .user_agent(concat!("provision/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(Duration::from_secs(15)))
}

/// Reads the certificates in a PEM file.
///
/// Errors (`Invalid`): the file cannot be read, or contains no certificate.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let broken = || {
        Error::invalid(format!("failed to read the CA {}", path.display()))
            .hint("name a PEM file of the certificates to trust, as `openssl req -x509` writes them")
    };
    let pem = std::fs::read(path).map(crate::core::text::as_utf8).map_err(|e| broken().source(e))?;
    let all = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>().map_err(|e| broken().source(e))?;
    if all.is_empty() { Err(broken().source("it contains no certificate")) } else { Ok(all) }
}
