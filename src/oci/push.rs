//! Requests to the registry that receives a push, with logins, retries and redirects.

use std::collections::HashMap;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use reqwest::header::{ACCEPT, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, LOCATION};
use reqwest::{Body, Client, Method, Response, StatusCode, Url};
use secrecy::SecretString;
use tokio::sync::Mutex;
use tokio_util::io::ReaderStream;

use super::http::{
    Attempts, Failure, LoggedIn, Login, Refused, Settings, authorized, base64_basic, builder, certificates, unreachable,
};
use super::pull::{INDEX_TYPES, MANIFEST_TYPES};
use crate::core::Blob;
use crate::core::error::{Context as _, Error, Result};

/// A registry may need this long to hash and move a large blob before it answers.
const READ_TIMEOUT: Duration = Duration::from_secs(600);
/// The maximum number of redirects for one request.
const REDIRECTS: usize = 5;

/// The content of a request.
#[derive(Clone, Copy)]
pub(crate) enum Carried<'a> {
    Nothing,
    /// No content, but an `Accept` header for all types of manifests. A registry returns no manifest of a type that the
    /// request does not accept.
    AcceptManifests,
    /// A manifest of this media type.
    Manifest(&'a [u8], &'a str),
    /// A range of a blob: the first byte, the length, and whether the blob is sent in several ranges.
    Stretch(&'a Blob, u64, u64, bool),
}

/// A registry.
pub(crate) struct Remote {
    client: Client,
    base: Url,
    /// User and password.
    own: Option<(String, SecretString)>,
    /// The Authorization headers, by the scopes that they are for.
    logins: Mutex<HashMap<String, SecretString>>,
    /// Whether it has refused a piece of a blob, so that each blob is sent in one request.
    pub(crate) takes_no_pieces: AtomicBool,
}

/// The cause of an error with the status 404.
#[derive(Debug)]
pub(crate) struct UnknownRepository;

impl std::fmt::Display for UnknownRepository {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the registry does not have the repository, and a push does not create it")
    }
}

impl std::error::Error for UnknownRepository {}

impl std::fmt::Debug for Remote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Remote").field("base", &self.base.as_str()).finish_non_exhaustive()
    }
}

impl Remote {
    /// `host` may contain a port. `ca` is a PEM file of certificates to trust in addition to the system's CAs.
    pub(crate) fn new(
        host: &str,
        plain_http: bool,
        ca: Option<&Path>,
        own: Option<(String, SecretString)>,
    ) -> Result<Self> {
        let scheme = if plain_http { "http" } else { "https" };
        let base = Url::parse(&format!("{scheme}://{host}/"))
            .map_err(|e| Error::invalid(format!("`{host}` is not the address of a registry")).source(e))?;
        let named = ca.map(certificates).transpose()?.unwrap_or_default();
        let builder = builder(named)?
            .tcp_keepalive(Duration::from_secs(15))
            .read_timeout(READ_TIMEOUT)
            // `once` follows redirects itself, because an upload must be read again and credentials must go only to the
            // registry.
            .redirect(reqwest::redirect::Policy::none());
        let client = builder.build().context(|| "failed to set up HTTPS".into())?;
        Ok(Self { client, base, own, logins: Mutex::new(HashMap::new()), takes_no_pieces: AtomicBool::new(false) })
    }

    /// A URL below `/v2/`.
    pub(crate) fn url(&self, rest: &str) -> Url {
        let mut url = self.base.clone();
        url.set_path(&format!("/v2/{rest}"));
        url
    }

    /// Returns the URL of a `Location` header.
    pub(crate) fn location(&self, answer: &Response) -> Result<Url> {
        let host = self.base.host_str().unwrap_or_default();
        let text = answer.headers().get(LOCATION).and_then(|l| l.to_str().ok()).unwrap_or_default();
        if text.is_empty() {
            return Err(Error::failed(format!("registry {host} started an upload without a location")));
        }
        let url = answer.url().join(text).context(|| format!("registry {host} returned a broken upload location"))?;
        if self.base.scheme() == "https" && url.scheme() != "https" {
            return Err(Error::failed(format!("registry {host} requests an upload without encryption"))
                .hint("if the registry is behind a proxy, let the proxy send X-Forwarded-Proto: https"));
        }
        Ok(url)
    }

    /// Sends a request until it is answered. Temporary errors are retried after increasing pauses. `fine` lists the
    /// statuses that the caller handles.
    pub(crate) async fn send(
        &self,
        method: &Method,
        url: &Url,
        scopes: &[String],
        carried: Carried<'_>,
        fine: &[StatusCode],
    ) -> Result<Response> {
        let mut attempts = Attempts::default();
        while attempts.next().await {
            match self.once(method, url, scopes, carried, fine).await {
                Ok(answer) => return Ok(answer),
                Err(failure) => attempts.failed(failure)?,
            }
        }
        Err(attempts.over(url.as_str()))
    }

    /// Sends a request without retries, logs in when the registry requires it, and follows redirects.
    pub(crate) async fn once(
        &self,
        method: &Method,
        url: &Url,
        scopes: &[String],
        carried: Carried<'_>,
        fine: &[StatusCode],
    ) -> Result<Response, Failure> {
        let (mut url, mut logged_in, mut hops) = (url.clone(), false, 0);
        let key = scopes.join(" ");
        loop {
            let mut request = self.client.request(method.clone(), url.clone());
            // Credentials are only for the registry itself, not for external storage or another target of a redirect.
            let ours = url.origin() == self.base.origin();
            if let Some(login) = self.logins.lock().await.get(&key).filter(|_| ours) {
                request = authorized(request, login);
            }
            request = match carried {
                Carried::Nothing if *method == Method::GET || *method == Method::HEAD => request,
                Carried::Nothing => request.header(CONTENT_LENGTH, 0),
                Carried::AcceptManifests => {
                    let types: Vec<&str> = INDEX_TYPES.iter().chain(&MANIFEST_TYPES).copied().collect();
                    request.header(ACCEPT, types.join(", "))
                }
                Carried::Manifest(bytes, media_type) => request.header(CONTENT_TYPE, media_type).body(bytes.to_vec()),
                Carried::Stretch(blob, from, len, one_of_several) => {
                    let body = Body::wrap_stream(ReaderStream::with_capacity(blob.read(from, len).await?, 256 << 10));
                    let request =
                        request.header(CONTENT_TYPE, "application/octet-stream").header(CONTENT_LENGTH, len).body(body);
                    if one_of_several {
                        request.header(CONTENT_RANGE, format!("{from}-{}", from + len.saturating_sub(1)))
                    } else {
                        request
                    }
                }
            };
            let shown = without_query(&url);
            let answer = super::http::send(request).await.map_err(|e| unreachable(Settings::Push, &shown, e))?;
            let status = answer.status();
            if fine.contains(&status) {
                return Ok(answer);
            }
            if status == StatusCode::UNAUTHORIZED && ours && !logged_in {
                logged_in = true;
                self.log_in(&answer, scopes, key.clone()).await?;
                continue;
            }
            let read = *method == Method::GET || *method == Method::HEAD;
            let moved = match status.as_u16() {
                307 | 308 => true,
                301..=303 => read,
                _ => false,
            };
            if moved && hops < REDIRECTS {
                hops += 1;
                url = self.location(&answer)?;
                continue;
            }
            return Err(self.refusal(&shown, answer).await);
        }
    }

    /// Whether the registry requires a token for this manifest although the request has the user and the password.
    pub(crate) async fn refuses_basic(&self, url: &Url) -> bool {
        let Some((user, password)) = &self.own else { return false };
        let request = authorized(self.client.head(url.clone()), &base64_basic(user, password));
        super::http::send(request).await.is_ok_and(|answer| answer.status() == StatusCode::UNAUTHORIZED)
    }

    async fn log_in(&self, answer: &Response, scopes: &[String], key: String) -> Result<(), Failure> {
        let login = Login {
            client: self.client.clone(),
            settings: Settings::Push,
            registry: self.base.host_str().unwrap_or_default(),
            secure: self.base.scheme() == "https",
            user: self.user(),
            own: self.own.as_ref().map(|(user, password)| base64_basic(user, password)),
            scopes,
            scope_of_challenge: false,
        };
        let header = login.answer(answer.headers()).await?;
        self.logins.lock().await.insert(key, header);
        Ok(())
    }

    fn user(&self) -> Option<&str> {
        self.own.as_ref().map(|(user, _)| user.as_str())
    }

    /// The error for a response with which the registry refused a request for `url`.
    pub(crate) async fn refusal(&self, url: &str, answer: Response) -> Failure {
        let refused = Refused::read(url, answer).await;
        let attempted = refused.attempted(url);
        match (refused.status.as_u16(), refused.words.code.as_str()) {
            (_, "DIGEST_INVALID" | "SIZE_INVALID") => Error::invalid(attempted)
                .hint("the bundle's blob does not match its digest: `provision bundle verify` lists what is damaged")
                .into(),
            (404, _) => Error::failed(attempted)
                .source(UnknownRepository)
                .hint("create the project at the head of the prefix in the registry, or name one that exists")
                .into(),
            (413, _) => Error::failed(attempted)
                .hint("raise the limit on the size of a request in the proxy before the registry")
                .into(),
            _ => {
                let host = self.base.host_str().unwrap_or_default();
                refused.failure(Settings::Push, url, LoggedIn { host, user: self.user() })
            }
        }
    }
}

// The query of an upload URL contains internal state of the registry, which is long and does not help the reader.
fn without_query(url: &Url) -> String {
    let mut url = url.clone();
    url.set_query(None);
    url.to_string()
}
