//! Creates HTTP clients.

use std::cell::RefCell;
use std::path::Path;
use std::sync::{Arc, Once};
use std::time::Duration;

use reqwest::redirect::{Attempt, Policy};
use reqwest::{ClientBuilder, RequestBuilder, Response, Url};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use secrecy::zeroize::Zeroizing;

use super::proxy::with_proxies;
use super::trust::{Trust, tls_provider};
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::core::pem::certificates_in;
use crate::inventory::ClientCertificate;

tokio::task_local! {
    /// The target of the last redirect of the request that [`send`] awaits. The errors of reqwest have only the first URL.
    static LAST_HOP: RefCell<Option<Url>>;
}

/// Installs the crypto provider of rustls for the process. It can be called more than once.
pub fn tls_init() {
    static ONCE: Once = Once::new();
    // An error means that the process has a provider already.
    ONCE.call_once(|| drop(tls_provider().install_default()));
}

/// The TLS settings of a client that trusts the CAs of the system and the certificates in `named`. It presents `own` to a
/// server that requests a certificate.
pub(crate) fn tls_config_as(
    named: Vec<CertificateDer<'static>>,
    own: Option<&ClientCertificate>,
) -> Result<rustls::ClientConfig> {
    tls_init();
    let setting_up = || "failed to set up HTTPS".to_owned();
    let hint = "the CAs come from the system: install ca-certificates, or name a file in SSL_CERT_FILE";
    let trust = Trust::new(named).context(setting_up).map_err(|e| e.hint(hint))?;
    let trusting = rustls::ClientConfig::builder_with_provider(tls_provider().into())
        .with_safe_default_protocol_versions()
        .context(setting_up)?
        .dangerous()
        // `Trust` performs all standard checks.
        .with_custom_certificate_verifier(Arc::new(trust));
    let mut config = match own {
        None => trusting.with_no_client_auth(),
        Some(ClientCertificate { cert_file, key_file }) => {
            let failed = |why: String| {
                Error::invalid(format!("failed to use the client certificate {}: {why}", cert_file.display()))
                    .hint("name a PEM file with the certificate, and one with its private key without a passphrase")
            };
            let no_key = || failed(format!("{} is missing, unreadable, or has no private key", key_file.display()));
            let no_chain = || failed("the file is missing, unreadable, or not PEM".into());
            let key = read_pem(key_file).map_err(|e| no_key().source(e))?;
            // The message of the parser may repeat a line of the key.
            let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| no_key())?;
            let chain = read_pem(cert_file).map_err(|e| no_chain().source(e))?;
            let chain =
                CertificateDer::pem_slice_iter(&chain).collect::<Result<Vec<_>, _>>().map_err(|_| no_chain())?;
            trusting.with_client_auth_cert(chain, key).map_err(|e| failed(e.to_string()))?
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// A client that trusts the CAs of the system and the certificates in `named`. It follows redirects; reqwest removes
/// credentials when a redirect leads to another host.
pub(crate) fn builder(named: Vec<CertificateDer<'static>>) -> Result<ClientBuilder> {
    builder_as(named, None)
}

/// Like [`builder`], for a client with the certificate `own`.
pub(super) fn builder_as(
    named: Vec<CertificateDer<'static>>,
    own: Option<&ClientCertificate>,
) -> Result<ClientBuilder> {
    let record_hop = |attempt: Attempt<'_>| {
        // A request that is sent in another way has no record.
        let _ = LAST_HOP.try_with(|hop| hop.replace(Some(attempt.url().clone())));
        Policy::default().redirect(attempt)
    };
    Ok(with_proxies(ClientBuilder::new())?
        .redirect(Policy::custom(record_hop))
        .tls_backend_preconfigured(tls_config_as(named, own)?)
        .user_agent(concat!("provision/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(Duration::from_secs(15)))
}

/// Reads a PEM file, which may contain a private key.
fn read_pem(path: &Path) -> std::io::Result<Zeroizing<Vec<u8>>> {
    limits::read(path, limits::TEXT_FILE).map(crate::core::text::as_utf8).map(Zeroizing::new)
}

/// Reads the certificates in a file.
///
/// Errors (`Invalid`): the file cannot be read, or contains no certificate.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let broken = || {
        Error::invalid(format!("failed to read the CA {}", path.display()))
            .hint("name a PEM file of the certificates to trust, as `openssl req -x509` writes them")
    };
    let pem = read_pem(path).map_err(|e| broken().source(e))?;
    let all = certificates_in(&pem).ok_or_else(|| broken().source("it contains no certificate, or a broken one"))?;
    Ok(all.into_iter().map(CertificateDer::from).collect())
}

/// Sends a request, and writes it to the debug log. Its headers and its query may have a token, and are omitted. After a
/// redirect, the URL of an error is that of the last hop.
pub(crate) async fn send(request: RequestBuilder) -> reqwest::Result<Response> {
    let shown = |url: &Url| url.origin().ascii_serialization() + url.path();
    let (client, request) = request.build_split();
    let request = request?;
    let url = shown(request.url());
    tracing::debug!(method = %request.method(), url, "http request");

    let sending = async {
        client.execute(request).await.map_err(|error| match LAST_HOP.with(RefCell::take) {
            Some(hop) => error.with_url(hop),
            None => error,
        })
    };
    let answer = LAST_HOP.scope(RefCell::new(None), sending).await;
    match &answer {
        Ok(answer) => {
            tracing::debug!(url, status = answer.status().as_u16(), from = shown(answer.url()), "http answer")
        }
        Err(error) => {
            let at = error.url().map(shown).unwrap_or_default();
            tracing::debug!(url, at, cause = ?super::cause::cause(error), "http failure");
        }
    }
    answer
}
