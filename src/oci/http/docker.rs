//! Logins for registries from Docker's `config.json`, or from Podman's `auth.json`, which has the same format.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use secrecy::SecretString;
use serde::Deserialize;
use tokio::io::AsyncWriteExt as _;

use crate::core::error::{Error, Result};

/// The key of Docker Hub in the file and in credential helpers.
const HUB: &str = "https://index.docker.io/v1/";
/// How long a credential helper may run. It may prompt for the passphrase of a key.
const HELPER_TIMEOUT: Duration = Duration::from_secs(120);

/// The logins of one file.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct DockerConfig {
    auths: BTreeMap<String, Entry>,
    creds_store: String,
    cred_helpers: BTreeMap<String, String>,
    #[serde(skip)]
    path: PathBuf,
}

/// A login in the file, or in the output of a credential helper.
#[derive(Deserialize, Default)]
#[serde(default)]
struct Entry {
    auth: String,
    #[serde(alias = "Username")]
    username: String,
    #[serde(alias = "Secret")]
    password: String,
    identitytoken: String,
}

/// The host of a key, and the namespace that limits it. Docker ignores the path of a URL.
fn scope(key: &str) -> (&str, &str) {
    let (url, rest) = key.split_once("://").map_or((false, key), |(_, rest)| (true, rest));
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = if matches!(host, "index.docker.io" | "registry-1.docker.io") { "docker.io" } else { host };
    (host, if url { "" } else { path.trim_end_matches('/') })
}

impl DockerConfig {
    /// Errors (`Invalid`): the file cannot be read, or has another format.
    pub(super) fn read(path: &Path) -> Result<Self> {
        let failed = |why: String| {
            Error::invalid(format!("failed to read the logins in {}: {why}", path.display()))
                .hint("run `docker login`, or correct docker_config in [sources]")
        };
        let text = crate::core::text::read(path).map_err(|e| failed(e.to_string()))?;
        // The message of the parser may repeat a password.
        let config: Self = serde_json::from_str(&text)
            .map_err(|e| failed(format!("line {} is not in the format of Docker's config.json", e.line())))?;
        Ok(Self { path: path.to_owned(), ..config })
    }

    /// The user and the password for a repository at this host, which includes a port that is not the default.
    pub(super) async fn login(&self, host: &str, repository: &str) -> Result<Option<(String, SecretString)>> {
        let host = scope(host).0;
        let failed = |why: &str| {
            Error::failed(format!("failed to use the login for {host} in {}: {why}", self.path.display()))
                .hint(format!("run `docker login {host}`, or set [sources.auth.\"{host}\"]"))
        };
        let fits = |key: &&String| {
            let (of, namespace) = scope(key);
            of == host && (namespace.is_empty() || format!("{repository}/").starts_with(&format!("{namespace}/")))
        };
        let key = self.auths.keys().filter(fits).max_by_key(|key| scope(key).1.len());
        let helper = self.cred_helpers.iter().find(|(key, _)| fits(key)).map_or(&self.creds_store, |(_, name)| name);
        let stored = match helper.as_str() {
            "" => None,
            name => {
                let server = key.map_or(if host == "docker.io" { HUB } else { host }, String::as_str);
                from_helper(name, server).await.map_err(|why| failed(&format!("docker-credential-{name} {why}")))?
            }
        };
        let Some(entry) = stored.as_ref().or(key.and_then(|key| self.auths.get(key))) else { return Ok(None) };
        if !entry.identitytoken.is_empty() || entry.username == "<token>" {
            return Err(failed(
                "it is an identity token, and provision needs a user with a password or an access token",
            ));
        }
        if entry.auth.is_empty() {
            return Ok((!entry.username.is_empty()).then(|| (entry.username.clone(), entry.password.clone().into())));
        }
        let pair = STANDARD.decode(entry.auth.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let pair = pair.as_deref().and_then(|pair| pair.split_once(':'));
        let (user, password) = pair.ok_or_else(|| failed("`auth` is not USER:PASSWORD in base64"))?;
        Ok(Some((user.to_owned(), password.to_owned().into())))
    }
}

/// Runs a credential helper (<https://github.com/docker/docker-credential-helpers>); `None` when it has no login.
async fn from_helper(name: &str, server: &str) -> std::result::Result<Option<Entry>, String> {
    if name.contains('/') {
        return Err("is not the name of a program".into());
    }
    let run = async {
        let mut command = tokio::process::Command::new(format!("docker-credential-{name}"));
        let mut child = command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        if let Some(mut input) = child.stdin.take() {
            // The exit status shows whether a helper failed that did not read its input.
            let _ = input.write_all(server.as_bytes()).await;
        }
        child.wait_with_output().await
    };
    let output = tokio::time::timeout(HELPER_TIMEOUT, run).await.map_err(|_| "did not end in time")?;
    let output = output.map_err(|e| format!("did not start: {e}"))?;
    if output.status.success() {
        serde_json::from_slice(&output.stdout).map(Some).map_err(|_| "printed no login".into())
    } else if String::from_utf8_lossy(&output.stdout).contains("credentials not found") {
        Ok(None)
    } else {
        Err(format!("failed: {}", output.status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn login_is_that_of_the_host_and_the_longest_namespace() -> Result<()> {
        let keys = [HUB, "quay.io", "quay.io/team", "https://r.example:5000/v2/"];
        let auths = keys.map(|key| (key.to_owned(), Entry { username: key.into(), ..Entry::default() }));
        let config = DockerConfig { auths: auths.into(), ..DockerConfig::default() };
        for (host, repository, user) in [
            ("registry-1.docker.io", "library/a", Some(HUB)),
            ("quay.io", "team/a", Some("quay.io/team")),
            ("quay.io", "teams/a", Some("quay.io")),
            ("r.example:5000", "a", Some("https://r.example:5000/v2/")),
            ("r.example", "a", None),
        ] {
            assert_eq!(config.login(host, repository).await?.map(|login| login.0).as_deref(), user, "{host}");
        }
        Ok(())
    }
}
