//! Requests that use the `[sources]` of an inventory: its CAs, and its logins. A login is sent only to its own host.

use std::collections::HashMap;
use std::time::Duration;

use reqwest::header::{ACCEPT, HeaderMap, RANGE};
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};
use secrecy::SecretString;
use tokio::sync::Mutex;

use super::answer::{LoggedIn, Refused};
use super::body::body;
use super::client::{builder_as, certificates, send};
use super::docker::DockerConfig;
use super::fault::{Settings, same_server, unreachable};
use super::login::{Login, authorized, base64_basic, read_password};
use super::retry::{Attempts, Failure};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::limits::{DOWNLOAD, InputLimit};
use crate::inventory::{RegistryAuth, Sources};

/// The HTTP client for the `[sources]` of an inventory.
pub(crate) struct Web<'a> {
    sources: &'a Sources,
    client: Client,
    /// The clients with a certificate, by the name of its host in the inventory.
    certified: HashMap<&'a str, Client>,
    docker: Option<DockerConfig>,
    /// The last Authorization header for each registry and repository.
    tokens: Mutex<HashMap<String, SecretString>>,
}

/// A request for a URL.
pub(crate) struct WebRequest<'a> {
    web: &'a Web<'a>,
    /// Its URL.
    pub(crate) url: String,
    accept: Option<String>,
    /// The expected size of the body, in bytes. A larger body is refused.
    most: Option<u64>,
    /// The limit of a body without an expected size.
    limit: &'static InputLimit,
    /// The statuses that mean that there is no such file.
    missing: &'static [StatusCode],
    of: Of,
}

/// The kind of a URL, which determines its login.
enum Of {
    /// A file. Its login is that of the URL's host.
    File,
    /// A part of a repository. `registry` is the name of the registry in image names, `name` is the repository in it.
    Repository { registry: String, name: String },
}

impl<'a> Web<'a> {
    /// Reads the CA, the client certificates and the logins of Docker that `sources` names.
    ///
    /// Errors (`Invalid`): a file cannot be read, or has another content.
    pub(crate) fn new(sources: &'a Sources) -> Result<Self> {
        let named = sources.ca_file.as_deref().map(certificates).transpose()?.unwrap_or_default();
        // The timeout applies to the pause between two parts of a body, and not to the complete download.
        let client = |own| {
            let built = builder_as(named.clone(), own)?.read_timeout(Duration::from_secs(60)).build();
            built.context(|| "failed to set up HTTPS".into())
        };
        let certified = sources.client_certificates.iter().map(|(host, own)| Ok((host.as_str(), client(Some(own))?)));
        let certified = certified.collect::<Result<_>>()?;
        let docker = sources.docker_config.as_deref().map(DockerConfig::read).transpose()?;
        Ok(Self { sources, client: client(None)?, certified, docker, tokens: Mutex::new(HashMap::new()) })
    }

    /// The client with the certificate for the host of a URL.
    fn client_for(&self, url: &str) -> &Client {
        host_names(url).iter().find_map(|name| self.certified.get(name.as_str())).unwrap_or(&self.client)
    }

    /// The sources of all downloads.
    pub(crate) fn sources(&self) -> &'a Sources {
        self.sources
    }

    /// A request for a file.
    pub(crate) fn file(&self, url: impl Into<String>) -> WebRequest<'_> {
        WebRequest {
            web: self,
            url: url.into(),
            accept: None,
            most: None,
            limit: DOWNLOAD,
            missing: &[StatusCode::NOT_FOUND],
            of: Of::File,
        }
    }

    /// A request for `url`, which belongs to the repository `name` in `registry`.
    pub(crate) fn of_repository(&self, registry: &str, name: &str, url: String) -> WebRequest<'_> {
        let of = Of::Repository { registry: registry.into(), name: name.into() };
        WebRequest { of, ..self.file(url) }
    }

    /// Refuses an `http://` URL from a document with an `https://` URL, when it would receive a login.
    pub(crate) fn keeps_login_encrypted(&self, document: &str, url: &str) -> Result<()> {
        let is = |url: &str, scheme: &str| Url::parse(url).is_ok_and(|url| url.scheme() == scheme);
        match self.auth_of(url) {
            (host, Some(_)) if is(document, "https") && is(url, "http") => Err(Error::invalid(format!(
                "{document} names {url}: the login of [sources.auth.\"{host}\"] would be sent without encryption"
            ))
            .hint("ask the repository's owner to publish https:// URLs, or download the chart and set source.path")),
            _ => Ok(()),
        }
    }

    /// The login for the host of a URL, and the name of the host in the inventory.
    fn auth_of(&self, url: &str) -> (String, Option<&'a RegistryAuth>) {
        let names = host_names(url);
        let found = names.iter().find_map(|name| Some((name.clone(), Some(self.sources.auth.get(name)?))));
        found.unwrap_or_else(|| (names.into_iter().next().unwrap_or_default(), None))
    }
}

impl WebRequest<'_> {
    /// Sets the accepted media types.
    pub(crate) fn accepting(self, types: &[&str]) -> Self {
        Self { accept: Some(types.join(", ")), ..self }
    }

    /// Sets the statuses that mean that there is no such file.
    pub(crate) fn missing_with(self, missing: &'static [StatusCode]) -> Self {
        Self { missing, ..self }
    }

    /// Sets the maximum size of the body, in bytes.
    pub(crate) fn at_most(self, most: u64) -> Self {
        Self { most: Some(most), ..self }
    }

    /// Sets the limit of a body whose size is not known.
    pub(crate) fn within(self, limit: &'static InputLimit) -> Self {
        Self { limit, ..self }
    }

    /// Returns an error (`Invalid`) when a body of `bytes` is larger than the maximum of this request.
    pub(crate) fn fits(&self, bytes: u64) -> Result<()> {
        let Some(most) = self.most else { return self.limit.check(bytes).map_err(|e| Error::beyond(&self.url, e)) };
        if bytes <= most {
            return Ok(());
        }
        Err(Error::invalid(format!("{} is larger than the allowed {most} bytes", self.url))
            .hint("nothing of it was kept; the server sent another file than the expected one: use another mirror"))
    }

    /// Sends one request for the bytes from offset `from` on. When a registry requires a new token, the request is sent
    /// a second time.
    pub(crate) async fn once(&self, from: u64) -> Result<Response, Failure> {
        let mut login = self.login().await?;
        let mut renewed = false;
        loop {
            let sent = send(self.request(login.as_ref(), from)).await;
            let answer = sent.map_err(|e| unreachable(Settings::Sources, &self.url, e))?;
            let wanted = answer.status() == StatusCode::UNAUTHORIZED && same_server(&self.url, answer.url());
            match &self.of {
                Of::Repository { registry, name } if wanted && !renewed => {
                    renewed = true;
                    login = Some(self.renew(registry, name, answer.headers(), login.as_ref()).await?);
                }
                Of::Repository { name, .. } if answer.status() == StatusCode::UNAUTHORIZED && !wanted => {
                    return self.at_other_registry(answer, name, from).await;
                }
                _ => return Ok(answer),
            }
        }
    }

    /// Repeats a request that was redirected to another registry, with an anonymous token of that one. No login is
    /// sent there, because a server has chosen the place.
    async fn at_other_registry(&self, refusal: Response, repository: &str, from: u64) -> Result<Response, Failure> {
        let url = refusal.url();
        let login = Login {
            client: self.web.client.clone(),
            settings: Settings::Sources,
            registry: url.host_str().unwrap_or_default(),
            secure: url.scheme() == "https",
            user: None,
            own: None,
            scopes: &[format!("repository:{repository}:pull")],
            scope_of_challenge: true,
        };
        let Ok(token) = login.answer(refusal.headers()).await else { return Ok(refusal) };

        let moved = WebRequest { accept: self.accept.clone(), ..self.web.file(url.as_str()) };
        send(moved.request(Some(&token), from)).await.map_err(|e| unreachable(Settings::Sources, &self.url, e))
    }

    /// Whether the server answers that it has no such file. Object stores answer 403 for that.
    pub(crate) async fn is_missing(&self) -> bool {
        let missing = [StatusCode::NOT_FOUND, StatusCode::FORBIDDEN, StatusCode::GONE];
        self.once(0).await.is_ok_and(|answer| missing.contains(&answer.status()))
    }

    /// Sends one request and returns a successful response.
    pub(crate) async fn good(&self) -> Result<Response, Failure> {
        let answer = self.once(0).await?;
        if answer.status().is_success() { Ok(answer) } else { Err(self.failure(answer).await) }
    }

    /// Reads the body up to `limit`, with retries; `None` when the file does not exist.
    pub(crate) async fn bytes(&self, limit: &'static InputLimit) -> Result<Option<Vec<u8>>> {
        Ok(self.answer(limit).await?.map(|(_, bytes)| bytes))
    }

    /// Like [`bytes`](Self::bytes), as text.
    pub(crate) async fn text(&self, limit: &'static InputLimit) -> Result<Option<String>> {
        let bytes = self.bytes(limit).await?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Like [`bytes`](Self::bytes), with the headers of the response.
    pub(crate) async fn answer(&self, limit: &'static InputLimit) -> Result<Option<(HeaderMap, Vec<u8>)>> {
        let mut attempts = Attempts::default();
        while attempts.next().await {
            let failure = match self.once(0).await {
                // A missing file is a valid result.
                Ok(answer) if self.missing.contains(&answer.status()) => return Ok(None),
                Ok(answer) if answer.status().is_success() => {
                    let headers = answer.headers().clone();
                    match body(answer, limit, &self.url).await {
                        Ok(bytes) => return Ok(Some((headers, bytes))),
                        Err(e) if e.kind() == Kind::Invalid => return Err(e),
                        Err(e) => Failure::passing(e),
                    }
                }
                Ok(answer) => self.failure(answer).await,
                Err(failure) => failure,
            };
            attempts.failed(failure)?;
        }
        Err(attempts.over(&self.url))
    }

    /// The failure for a response with an error status.
    pub(crate) async fn failure(&self, answer: Response) -> Failure {
        let (host, auth) = self.auth();
        let who = LoggedIn { host: &host, user: auth.map(|a| a.user.as_str()) };
        Refused::read(&self.url, answer).await.failure(Settings::Sources, &self.url, who)
    }

    fn request(&self, login: Option<&SecretString>, from: u64) -> RequestBuilder {
        let mut request = self.web.client_for(&self.url).get(&self.url);
        if let Some(accept) = &self.accept {
            request = request.header(ACCEPT, accept);
        }
        if from > 0 {
            request = request.header(RANGE, format!("bytes={from}-"));
        }
        match login {
            Some(login) => authorized(request, login),
            None => request,
        }
    }

    /// The login from the inventory, and the name of its host there. A registry uses the login of the requested host. A
    /// mirror without a login uses that of the registry that it mirrors.
    fn auth(&self) -> (String, Option<&RegistryAuth>) {
        let by_host = || self.web.auth_of(&self.url);
        match &self.of {
            Of::File => by_host(),
            Of::Repository { registry, .. } => match by_host() {
                (host, Some(auth)) => (host, Some(auth)),
                _ => (registry.clone(), self.web.sources.auth.get(registry)),
            },
        }
    }

    fn basic(&self) -> Result<Option<SecretString>> {
        let (host, Some(auth)) = self.auth() else { return Ok(None) };
        let password = read_password(&host, auth.password_env.as_deref(), auth.password_file.as_deref())?;
        Ok(Some(base64_basic(&auth.user, &password)))
    }

    /// The login for the first attempt: for a file the configured one, for a repository the last one that worked.
    async fn login(&self) -> Result<Option<SecretString>> {
        match &self.of {
            Of::File => self.basic(),
            Of::Repository { registry, name } => Ok(self.web.tokens.lock().await.get(&key(registry, name)).cloned()),
        }
    }

    /// Creates a new login after the registry refused `used`.
    async fn renew(
        &self,
        registry: &str,
        repository: &str,
        challenge: &HeaderMap,
        used: Option<&SecretString>,
    ) -> Result<SecretString, Failure> {
        use secrecy::ExposeSecret as _;
        let key = key(registry, repository);
        // A parallel request for the same repository may have renewed the login already.
        if let Some(known) = self.web.tokens.lock().await.get(&key)
            && used.is_none_or(|used| used.expose_secret() != known.expose_secret())
        {
            return Ok(known.clone());
        }
        let (host, auth) = self.auth();
        let mut own = self.basic()?;
        if let Some(docker) = self.web.docker.as_ref().filter(|_| own.is_none()) {
            // A mirror does not get the login of the registry that it replaces.
            let found = docker.login(&self.web.auth_of(&self.url).0, repository).await?;
            own = found.map(|(user, password)| base64_basic(&user, &password));
        }
        let login = Login {
            client: self.web.client_for(&self.url).clone(),
            settings: Settings::Sources,
            registry: &host,
            secure: self.url.starts_with("https://"),
            user: auth.map(|a| a.user.as_str()),
            own,
            scopes: &[format!("repository:{repository}:pull")],
            scope_of_challenge: true,
        };
        let header = login.answer(challenge).await?;
        self.web.tokens.lock().await.insert(key, header.clone());
        Ok(header)
    }
}

/// The names by which the inventory may refer to the host of a URL; the URL itself when it has no host.
fn host_names(url: &str) -> Vec<String> {
    let names = Url::parse(url).ok().and_then(|url| {
        let host = url.host_str()?;
        let with_port = url.port_or_known_default().map(|port| format!("{host}:{port}"));
        // An entry without a port is for the default port of the scheme.
        Some(url.port().is_none().then(|| host.to_owned()).into_iter().chain(with_port).collect())
    });
    names.unwrap_or_else(|| vec![url.to_owned()])
}

fn key(registry: &str, repository: &str) -> String {
    format!("{registry}/{repository}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sources with a login for each of these hosts. The name of the user is that of the host.
    fn logins(hosts: &[&str]) -> Sources {
        let mut sources = Sources::default();
        for host in hosts {
            let login = RegistryAuth { user: (*host).into(), password_env: None, password_file: None };
            sources.auth.insert((*host).into(), login);
        }
        sources
    }

    #[test]
    fn credentials_of_mirror_are_preferred_to_those_of_upstream_registry() -> Result<()> {
        let user = |hosts: &[&str]| {
            let sources = logins(hosts);
            let web = Web::new(&sources)?;
            let ask =
                web.of_repository("docker.io", "library/x", "https://mirror.example/v2/library/x/tags/list".into());
            Ok::<_, Error>(ask.auth().1.map(|a| a.user.clone()))
        };
        assert_eq!(user(&["docker.io", "mirror.example"])?.as_deref(), Some("mirror.example"));
        assert_eq!(user(&["docker.io"])?.as_deref(), Some("docker.io"));
        assert_eq!(user(&["other.example"])?, None);
        Ok(())
    }

    #[test]
    fn http_url_in_https_index_is_refused_when_credentials_would_be_sent() -> Result<()> {
        let sources = logins(&["harbor.example"]);
        let web = Web::new(&sources)?;
        let index = "https://charts.example/index.yaml";
        let refused = web.keeps_login_encrypted(index, "http://harbor.example/x.tgz").map_err(|e| e.report());
        let said = refused.err().unwrap_or_default();
        assert!(said.contains("[sources.auth.\"harbor.example\"]") && said.contains("Hint:"), "{said}");
        web.keeps_login_encrypted(index, "https://harbor.example/x.tgz")?;
        web.keeps_login_encrypted(index, "http://other.example/x.tgz")?;
        web.keeps_login_encrypted("http://harbor.example/index.yaml", "http://harbor.example/x.tgz")
    }

    #[test]
    fn credentials_are_sent_only_to_their_exact_host_and_port() -> Result<()> {
        let sources = logins(&["files.example", "files.example:8443", "one.example:443"]);
        let web = Web::new(&sources)?;
        let of = |url| web.auth_of(url).1.map(|a| a.user.as_str());
        assert_eq!(of("https://files.example/x"), Some("files.example"));
        assert_eq!(of("https://files.example:443/x"), Some("files.example"));
        assert_eq!(of("https://files.example:8443/x"), Some("files.example:8443"));
        assert_eq!(of("https://one.example/x"), Some("one.example:443"));
        for other in
            ["https://files.example:444/", "https://sub.files.example/", "https://example/", "x", "http://one.example/"]
        {
            assert_eq!(of(other), None, "{other}");
        }
        Ok(())
    }
}
