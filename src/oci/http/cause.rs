//! Determines why a request got no response. Pure.

use std::error::Error as StdError;
use std::io;

use rustls::{CertificateError, InvalidMessage};

use super::trust::Untrusted;

/// The causes that have different remedies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// No trusted CA signed the certificate.
    Untrusted,
    /// The certificate does not contain the name of the host.
    OtherName,
    /// The certificate has expired or is not valid yet.
    OutOfTime,
    /// Another failure of the TLS handshake.
    Tls,
    /// The server closed the connection during the TLS handshake.
    NoHandshake,
    /// The server replied to the TLS handshake without TLS.
    PlainServer,
    /// The response is not valid HTTP, or ends in its header. For a request without TLS, the server may require TLS.
    NoHttp,
    /// The proxy requires a login.
    ProxyLogin,
    /// The name of the host cannot be resolved.
    Name,
    /// The connection was refused.
    Refused,
    /// A timeout, or no route to the host.
    Silent,
    /// The connection was interrupted, or any other error.
    Broken,
}

impl Cause {
    /// Whether a retry of the same request can succeed.
    pub(super) fn is_passing(self) -> bool {
        match self {
            Self::Untrusted | Self::OtherName | Self::OutOfTime | Self::Tls | Self::PlainServer | Self::ProxyLogin => {
                false
            }
            Self::NoHandshake | Self::NoHttp | Self::Name | Self::Refused | Self::Silent | Self::Broken => true,
        }
    }
}

/// The cause of an error, from the last known error in its chain.
pub(super) fn cause(error: &(dyn StdError + 'static)) -> Cause {
    chain(error).filter_map(own).last().unwrap_or(Cause::Broken)
}

/// Describes the untrusted certificate; `None` when the error has another cause.
pub(super) fn untrusted(error: &(dyn StdError + 'static)) -> Option<String> {
    chain(error).filter_map(|e| e.downcast_ref::<rustls::Error>()).find_map(|e| match e {
        rustls::Error::InvalidCertificate(CertificateError::Other(other)) => {
            other.0.downcast_ref::<Untrusted>().map(ToString::to_string)
        }
        _ => None,
    })
}

/// An error and all its sources.
fn chain<'e>(error: &'e (dyn StdError + 'static)) -> impl Iterator<Item = &'e (dyn StdError + 'static)> {
    // The limit ends a chain that contains itself. No real chain is this long.
    std::iter::successors(Some(error), |&error| behind(error)).take(32)
}

/// The next error of the chain. `io::Error::source` returns the source of the wrapped error and would skip the wrapped
/// error itself.
fn behind<'e>(error: &'e (dyn StdError + 'static)) -> Option<&'e (dyn StdError + 'static)> {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(wrapped) => Some(wrapped),
        None => error.source(),
    }
}

fn own(error: &(dyn StdError + 'static)) -> Option<Cause> {
    if let Some(tls) = error.downcast_ref::<rustls::Error>() {
        return Some(of_tls(tls));
    }
    if let Some(e) = error.downcast_ref::<reqwest::Error>() {
        return e.is_timeout().then_some(Cause::Silent);
    }
    if let Some(e) = error.downcast_ref::<hyper::Error>() {
        return (e.is_parse() || e.is_incomplete_message()).then_some(Cause::NoHttp);
    }
    if let Some(e) = error.downcast_ref::<io::Error>() {
        return match e.kind() {
            // tokio-rustls returns this error when the connection ends before the first byte.
            io::ErrorKind::UnexpectedEof if e.to_string() == "tls handshake eof" => Some(Cause::NoHandshake),
            io::ErrorKind::ConnectionRefused => Some(Cause::Refused),
            io::ErrorKind::TimedOut | io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
                Some(Cause::Silent)
            }
            _ => None,
        };
    }
    // The types of these errors are private in hyper-util.
    match error.to_string().as_str() {
        "dns error" => Some(Cause::Name),
        "tunnel error: proxy authorization required" => Some(Cause::ProxyLogin),
        _ => None,
    }
}

fn of_tls(error: &rustls::Error) -> Cause {
    match error {
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => Cause::PlainServer,
        rustls::Error::InvalidCertificate(e) => match e {
            CertificateError::UnknownIssuer => Cause::Untrusted,
            CertificateError::Other(other) if other.0.downcast_ref::<Untrusted>().is_some() => Cause::Untrusted,
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => Cause::OtherName,
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => Cause::OutOfTime,
            _ => Cause::Tls,
        },
        _ => Cause::Tls,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_of_connection_failure_is_found_in_wrapped_errors() {
        let wrapped = |e: rustls::Error| io::Error::new(io::ErrorKind::InvalidData, e);
        let plain = rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType);
        assert_eq!(cause(&wrapped(plain)), Cause::PlainServer);
        assert_eq!(cause(&io::Error::other(wrapped(CertificateError::Expired.into()))), Cause::OutOfTime);
        assert_eq!(cause(&io::Error::from(io::ErrorKind::ConnectionRefused)), Cause::Refused);
        assert_eq!(cause(&io::Error::other("x")), Cause::Broken);
        for lasting in [Cause::Untrusted, Cause::OtherName, Cause::OutOfTime, Cause::Tls, Cause::PlainServer] {
            assert!(!lasting.is_passing(), "{lasting:?}");
        }
    }
}
