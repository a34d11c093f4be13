//! The content store of a host as a registry for the other hosts, for as long as an operation distributes blobs.
//!
//! Each server has a key of its own, which only the operator knows too. A request needs the ticket of its blob, which is
//! derived from that key. So a host can fetch only the blobs that the operator selects for it.

mod run;

use std::net::SocketAddr;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use hyper::header::AUTHORIZATION;
use hyper::{Request, StatusCode};
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::{Deserialize, Serialize};

use super::answer::{Answer, refused, sized};
use super::body::plain;
use super::routes::{Refusal, Route, RoutedRequest, route};
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Blob, Digest};

/// What a host needs to serve its store. It has secrets.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Relay {
    /// The address and port.
    pub listen: SocketAddr,
    /// The directory of the blobs.
    pub store: PathBuf,
    /// The file of the host's lease. The server ends with this lease.
    pub lease: PathBuf,
    /// The digest of this program, which is the only blob that is also served without TLS.
    pub program: Digest,
    /// The certificate for the address, in PEM. It is its own CA.
    pub certificate: String,
    tls_key: String,
    ticket_key: String,
}

impl Relay {
    /// A server with new keys.
    pub fn new(listen: SocketAddr, store: PathBuf, lease: PathBuf, program: Digest) -> Result<Self> {
        let failed = || "failed to create the keys of a relay".to_owned();
        let made = rcgen::generate_simple_self_signed([listen.ip().to_string()]).context(failed)?;
        let mut key = [0; 32];
        SystemRandom::new().fill(&mut key).map_err(|_| Error::failed(failed()))?;
        let (certificate, tls_key) = (made.cert.pem(), made.signing_key.serialize_pem());
        Ok(Self { listen, store, lease, program, certificate, tls_key, ticket_key: BASE64.encode(key) })
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, self.ticket_key.as_bytes())
    }

    /// The value of the header `Authorization` with which this server sends this blob.
    #[must_use]
    pub fn ticket(&self, digest: &Digest) -> String {
        format!("Bearer {}", BASE64.encode(hmac::sign(&self.key(), digest.hex().as_bytes())))
    }

    /// The path of a blob in a request.
    #[must_use]
    pub fn path(digest: &Digest) -> String {
        format!("/v2/provision/blobs/{digest}")
    }

    pub(super) async fn answer<B>(&self, request: &Request<B>, is_encrypted: bool) -> Answer {
        self.blob(request, is_encrypted).await.unwrap_or_else(|refusal| refused(&refusal))
    }

    /// The client hashes the blob, so the server does not.
    async fn blob<B>(&self, request: &Request<B>, is_encrypted: bool) -> Result<Answer, Refusal> {
        let denied = || Refusal::new(StatusCode::FORBIDDEN, "DENIED", "a request needs TLS and the ticket of its blob");
        let Ok(RoutedRequest { route: Route::Blob { digest: Some(digest), .. }, .. }) =
            route(request.method(), request.uri().path(), "")
        else {
            return Err(denied());
        };
        let ticket = request.headers().get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        let ticket = ticket.and_then(|ticket| BASE64.decode(ticket).ok()).ok_or_else(denied)?;
        hmac::verify(&self.key(), digest.hex().as_bytes(), &ticket).map_err(|_| denied())?;
        let file = match digest == self.program {
            true => "/proc/self/exe".into(),
            false if is_encrypted => self.store.join(digest.hex()),
            false => return Err(denied()),
        };
        let missing = |_| Refusal::new(StatusCode::NOT_FOUND, "BLOB_UNKNOWN", "this host has no such blob");
        let blob = Blob::of_file(&file).map_err(missing)?;
        Ok(sized(plain(blob.read(0, blob.size()).await.map_err(missing)?), blob.size(), &digest))
    }
}
