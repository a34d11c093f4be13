//! The certificate of `provision serve`.

use std::path::Path;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use secrecy::zeroize::Zeroizing;
use tokio_rustls::TlsAcceptor;

use crate::core::error::{Error, Result};
use crate::core::text;

/// Reads a certificate chain and its private key from PEM files.
///
/// Errors (`Invalid`): a file cannot be read, or the key does not match the certificate.
pub(super) fn acceptor(cert: &Path, key: &Path) -> Result<TlsAcceptor> {
    let broken = |path: &Path| format!("failed to read {}", path.display());
    let no_chain = || Error::invalid(broken(cert)).hint("set --tls-cert to a PEM file of certificates");
    let no_key = || Error::invalid(broken(key)).hint("set --tls-key to a PEM file of a private key");
    let chain = text::read(cert).map_err(|e| no_chain().source(e))?;
    let chain: std::result::Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain.as_bytes()).collect();
    let chain = chain.map_err(|e| no_chain().source(e))?;
    let secret = text::read(key).map(Zeroizing::new).map_err(|e| no_key().source(e))?;
    let secret = PrivateKeyDer::from_pem_slice(secret.as_bytes()).map_err(|e| no_key().source(e))?;
    of_chain(chain, secret)
        .map_err(|e| Error::invalid(format!("{} and {} do not fit together", cert.display(), key.display())).source(e))
}

/// As [`acceptor`], for one certificate and its key in PEM.
pub(super) fn acceptor_of(cert: &str, key: &str) -> Result<TlsAcceptor> {
    let pair =
        CertificateDer::from_pem_slice(cert.as_bytes()).ok().zip(PrivateKeyDer::from_pem_slice(key.as_bytes()).ok());
    let made = pair.and_then(|(cert, key)| of_chain(vec![cert], key).ok());
    made.ok_or_else(|| Error::invalid("failed to read the certificate of the server and its key"))
}

fn of_chain(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<TlsAcceptor, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(crate::oci::tls_provider().into())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    // HTTP/2 is not offered: pulls are few and large, and HTTP/1.1 has fewer features to abuse.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}
