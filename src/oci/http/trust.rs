//! Verifies the certificates of servers. A certificate is trusted when a CA of the system or the user signed it, or
//! when the user named that certificate itself.
//!
//! The second case is for the certificates of `openssl req -x509`, which are self-signed and marked as a CA. WebPKI
//! refuses them for a server (`CaUsedAsEndEntity`), but OpenSSL and curl accept them.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, SignatureScheme};
use rustls_platform_verifier::Verifier;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer as _;

/// The longest name of a certificate that is shown, in characters.
const MAX_NAME: usize = 200;

/// Verifies the certificates of servers.
#[derive(Debug)]
pub(super) struct Trust {
    standard: Verifier,
    named: Vec<CertificateDer<'static>>,
}

/// A certificate that no trusted CA signed. The text contains its subject and issuer.
#[derive(Debug)]
pub(super) struct Untrusted {
    subject: String,
    issuer: String,
}

impl fmt::Display for Untrusted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.subject == self.issuer {
            write!(f, "the certificate of \"{}\" is self-signed and not trusted", self.subject)
        } else {
            write!(f, "the certificate of \"{}\" is signed by \"{}\", which is not trusted", self.subject, self.issuer)
        }
    }
}

impl std::error::Error for Untrusted {}

/// The cryptography of every TLS connection.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum algorithms, but SSH and certificates use it, and one provider is less to audit"
)]
pub(crate) fn tls_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

impl Trust {
    /// Trusts the CAs of the system, and the certificates in `named`.
    pub(super) fn new(named: Vec<CertificateDer<'static>>) -> Result<Self, Error> {
        let provider = Arc::new(tls_provider());
        Ok(Self { standard: Verifier::new_with_extra_roots(named.iter().cloned(), provider)?, named })
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let standard = self.standard.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now);
        standard.or_else(|error| {
            if self.named.iter().any(|named| named.as_ref() == end_entity.as_ref()) {
                fits(end_entity, server_name, now).map(|()| ServerCertVerified::assertion())
            } else {
                Err(with_names(error, end_entity))
            }
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

/// Checks that a certificate that the user named is valid for this server at this time. The TLS handshake proves that
/// the server has its key.
fn fits(der: &CertificateDer<'_>, name: &ServerName<'_>, now: UnixTime) -> Result<(), Error> {
    let bad = |e: CertificateError| Err(Error::InvalidCertificate(e));
    let Ok((_, certificate)) = X509Certificate::from_der(der) else {
        return bad(CertificateError::BadEncoding);
    };
    let (validity, seconds) = (certificate.validity(), i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
    if seconds < validity.not_before.timestamp() {
        return bad(CertificateError::NotValidYet);
    }
    if seconds > validity.not_after.timestamp() {
        return bad(CertificateError::Expired);
    }
    let Ok(usages) = certificate.extended_key_usage() else { return bad(CertificateError::BadEncoding) };
    if usages.is_some_and(|u| !u.value.server_auth && !u.value.any) {
        return bad(CertificateError::InvalidPurpose);
    }
    let Ok(usage) = certificate.key_usage() else { return bad(CertificateError::BadEncoding) };
    let serves =
        |u: &x509_parser::extensions::KeyUsage| u.digital_signature() || u.key_encipherment() || u.key_agreement();
    if usage.is_some_and(|u| !serves(u.value)) {
        return bad(CertificateError::InvalidPurpose);
    }
    let Ok(names) = certificate.subject_alternative_name() else { return bad(CertificateError::BadEncoding) };
    let for_servers = |n: &GeneralName<'_>| matches!(n, GeneralName::DNSName(_) | GeneralName::IPAddress(_));
    if names.is_some_and(|n| n.value.general_names.iter().any(for_servers)) {
        return verify_server_name(&ParsedCertificate::try_from(der)?, name);
    }
    // Like OpenSSL, compare the common name when the certificate has no DNS names or addresses. This applies only to a
    // certificate that the user named.
    let wanted = name.to_str();
    let mut common = certificate.subject().iter_common_name().filter_map(|c| c.as_str().ok());
    if common.any(|c| c.eq_ignore_ascii_case(&wanted)) { Ok(()) } else { bad(CertificateError::NotValidForName) }
}

/// Adds the subject and issuer to an error, so that an administrator can find the CA.
fn with_names(error: Error, der: &CertificateDer<'_>) -> Error {
    let untrusted = match &error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => true,
        // The error of WebPKI. rustls hides its type.
        Error::InvalidCertificate(CertificateError::Other(other)) => other.to_string().contains("CaUsedAsEndEntity"),
        _ => false,
    };
    match X509Certificate::from_der(der) {
        Ok((_, certificate)) if untrusted => {
            let shown = |name: String| name.chars().filter(|c| !c.is_control()).take(MAX_NAME).collect();
            let untrusted = Untrusted {
                subject: shown(certificate.subject().to_string()),
                issuer: shown(certificate.issuer().to_string()),
            };
            Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(untrusted))))
        }
        _ => error,
    }
}
