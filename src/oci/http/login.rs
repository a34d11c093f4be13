//! Logs in to a registry with basic authentication or with the bearer tokens of the OCI distribution protocol.

use std::collections::HashMap;
use std::path::Path;

use base64::Engine as _;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use reqwest::{Client, RequestBuilder};
use secrecy::{ExposeSecret as _, SecretString};

use super::answer::{LoggedIn, Refused};
use super::body::body;
use super::client::send;
use super::fault::{Settings, unreachable};
use super::retry::Failure;
use crate::core::error::{Error, Result};
use crate::core::limits;

/// Creates the login after a registry returned 401.
pub(crate) struct Login<'a> {
    /// The client for requests to the token service.
    pub(crate) client: Client,
    /// The settings that hints refer to.
    pub(crate) settings: Settings,
    /// The name of the registry in the settings.
    pub(crate) registry: &'a str,
    /// Whether the registry is accessed over HTTPS. Then its token service must use HTTPS too.
    pub(crate) secure: bool,
    /// The user's name.
    pub(crate) user: Option<&'a str>,
    /// The Authorization header with the user's name and password; `None` without a login.
    pub(crate) own: Option<SecretString>,
    /// The scopes of the token, like `repository:NAME:pull,push`.
    pub(crate) scopes: &'a [String],
    /// Whether to request the scope that the registry named in place of `scopes`. A registry may use another name for
    /// the repository. A push sets it to `false`, because it needs more than the first request.
    pub(crate) scope_of_challenge: bool,
}

impl Login<'_> {
    /// The Authorization header for the challenge in `headers`.
    pub(crate) async fn answer(&self, headers: &HeaderMap) -> Result<SecretString, Failure> {
        let challenge = headers.get(WWW_AUTHENTICATE).and_then(|v| v.to_str().ok()).unwrap_or_default();
        let (scheme, rest) = challenge.split_once(' ').unwrap_or((challenge, ""));
        if scheme.eq_ignore_ascii_case("bearer") {
            return self.token(&parameters(rest)).await;
        }
        self.own.clone().ok_or_else(|| {
            let wanted = Error::failed(format!("registry {} answered 401 and requires a login", self.registry));
            wanted.hint(self.settings.login(self.registry)).into()
        })
    }

    async fn token(&self, challenge: &HashMap<String, String>) -> Result<SecretString, Failure> {
        let realm = challenge
            .get("realm")
            .ok_or_else(|| Error::failed(format!("registry {} names no realm to log in at", self.registry)))?;
        let mut url = reqwest::Url::parse(realm)
            .map_err(|e| Error::failed(format!("registry {} names a broken realm", self.registry)).source(e))?;
        if self.secure && url.scheme() != "https" {
            return Err(Error::failed(format!(
                "registry {} requests the password without encryption, at {realm}",
                self.registry
            ))
            .into());
        }
        {
            let mut query = url.query_pairs_mut();
            match challenge.get("scope").filter(|_| self.scope_of_challenge) {
                Some(scope) => {
                    query.append_pair("scope", scope);
                }
                None => {
                    query.extend_pairs(self.scopes.iter().map(|s| ("scope", s)));
                }
            }
            if let Some(service) = challenge.get("service") {
                query.append_pair("service", service);
            }
        }
        let mut request = self.client.get(url);
        if let Some(basic) = &self.own {
            request = authorized(request, basic);
        }
        let answer = send(request).await.map_err(|e| unreachable(self.settings, realm, e))?;
        if !answer.status().is_success() {
            let who = LoggedIn { host: self.registry, user: self.user };
            return Err(Refused::read(realm, answer).await.failure(self.settings, realm, who));
        }
        let bytes = body(answer, limits::METADATA, realm).await.map_err(Failure::passing)?;
        let body: serde_json::Value = serde_json::from_slice(&bytes)
            .map_err(|e| Error::failed(format!("{realm} returned no token")).source(e))?;
        let token = body.get("token").or_else(|| body.get("access_token")).and_then(|t| t.as_str());
        token
            .map(|t| SecretString::from(format!("Bearer {t}")))
            .ok_or_else(|| Error::failed(format!("{realm} returned no token")).into())
    }
}

/// Adds an Authorization header that is not printed in logs.
pub(crate) fn authorized(request: RequestBuilder, login: &SecretString) -> RequestBuilder {
    // A login with characters that a header cannot contain is not sent. The server then returns an error for the
    // missing login.
    let Ok(mut value) = HeaderValue::from_str(login.expose_secret()) else { return request };
    value.set_sensitive(true);
    request.header(AUTHORIZATION, value)
}

/// The Authorization header for basic authentication.
pub(crate) fn base64_basic(user: &str, password: &SecretString) -> SecretString {
    let pair = format!("{user}:{}", password.expose_secret());
    SecretString::from(format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(pair)))
}

/// Reads the password for a host from an environment variable or a file.
pub(crate) fn read_password(host: &str, env: Option<&str>, file: Option<&Path>) -> Result<SecretString> {
    let missing = |what: String| Error::failed(format!("failed to find the password for {host}: {what}"));
    let password = match (env, file) {
        (Some(name), _) => {
            std::env::var(name).map_err(|_| missing(format!("the environment variable {name} is not set")))?
        }
        (None, Some(path)) => crate::core::text::read(path)
            .map_err(|e| missing(path.display().to_string()).source(e))?
            .trim_end_matches(['\r', '\n'])
            .to_owned(),
        (None, None) => return Err(missing("no variable and no file is named that contains it".into())),
    };
    Ok(password.into())
}

/// Parses the parameters of a challenge: `realm="...",service="..."`.
fn parameters(text: &str) -> HashMap<String, String> {
    let mut all = HashMap::new();
    let mut rest = text;
    while let Some((key, after)) = rest.split_once('=') {
        let key = key.trim_matches([' ', ',']).to_ascii_lowercase();
        let (value, next) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => after.split_once(',').unwrap_or((after, "")),
        };
        all.insert(key, value.to_owned());
        rest = next;
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authentication_challenge_parameters_are_parsed() {
        let p = parameters(r#"realm="https://auth.example/token",service="r",scope="repository:a/b:pull,push""#);
        assert_eq!(p.get("realm").map(String::as_str), Some("https://auth.example/token"));
        assert_eq!(p.get("scope").map(String::as_str), Some("repository:a/b:pull,push"));
    }
}
