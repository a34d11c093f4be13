//! Errors for requests without a response: the cause, and the setting that corrects it.

use super::cause::{Cause, cause, untrusted};
use super::proxy::proxy_of;
use super::retry::Failure;
use crate::core::error::Error;

/// The settings that a request depends on. Hints refer to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Settings {
    /// `[sources]` of the inventory.
    Sources,
    /// The options of `bundle push`.
    Push,
}

impl Settings {
    fn trust(self) -> &'static str {
        match self {
            Self::Sources => "set ca_file = \"FILE\" in [sources], a PEM file",
            Self::Push => "name it with --ca FILE, a PEM file",
        }
    }

    fn plain(self, url: &str) -> String {
        let parts: Vec<&str> = url.split('/').collect();
        match (self, &parts[..]) {
            (Self::Sources, [_, _, registry, "v2", ..]) => {
                format!("set \"{registry}\" = \"http://{registry}\" in [sources.registries]")
            }
            (Self::Sources, _) => "write its URL with http:// in the inventory".into(),
            (Self::Push, _) => "add --plain-http".into(),
        }
    }

    pub(super) fn encrypted(self) -> &'static str {
        match self {
            Self::Sources => "write its URL with https:// in the inventory",
            Self::Push => "remove --plain-http",
        }
    }

    /// How to set a login for a host.
    pub(super) fn login(self, host: &str) -> String {
        match self {
            Self::Sources => format!(
                "set [sources.auth.\"{host}\"] with user and password_env or password_file; for a registry, docker_config in [sources] works too"
            ),
            Self::Push => {
                "name the user with --user, and where the password is with --password-env or --password-file".into()
            }
        }
    }
}

/// Whether a response came from the requested server, and not from another one after a redirect.
pub(super) fn same_server(asked: &str, answered: &reqwest::Url) -> bool {
    reqwest::Url::parse(asked).is_ok_and(|asked| asked.origin() == answered.origin())
}

/// The failure of a request to `url` that got no response.
pub(crate) fn unreachable(settings: Settings, url: &str, e: reqwest::Error) -> Failure {
    // The path and the query of a redirect may contain a token.
    let hop = e.url().filter(|hop| !same_server(url, hop)).map(|hop| hop.origin().ascii_serialization());
    let e = e.without_url();
    let last = hop.as_deref().unwrap_or(url);
    let (cause, proxy) = (cause(&e), proxy_of(last));

    let failed = match &hop {
        Some(hop) => Error::failed(format!("failed to fetch {url}, which redirects to {hop}"))
            .hint(format!("if a proxy or a firewall allows only some hosts, add {hop} to them")),
        None => Error::failed(format!("failed to fetch {url}")),
    };
    let failed = failed.hint(hint(settings, last, cause, proxy.as_deref()));
    let error = match untrusted(&e) {
        // This replaces the text of rustls, which contains debug output.
        Some(why) => failed.source(why),
        None => failed.source(e),
    };
    Failure { error, passing: cause.is_passing(), after: None }
}

/// The remedy for a cause. Pure.
fn hint(settings: Settings, url: &str, cause: Cause, proxy: Option<&str>) -> String {
    let parsed = reqwest::Url::parse(url).ok();
    let host = parsed.as_ref().and_then(reqwest::Url::host_str).unwrap_or(url);
    let port = parsed.as_ref().and_then(reqwest::Url::port_or_known_default).unwrap_or_default();
    match (cause, proxy) {
        (Cause::Untrusted, Some(proxy)) => format!(
            "trust the CA of {host}, or of the proxy {proxy} when the proxy decrypts connections: {}",
            settings.trust()
        ),
        (Cause::Untrusted, None) => format!("trust the certificate of {host} or its CA: {}", settings.trust()),
        (Cause::OtherName, _) => {
            format!("name the server as its certificate does, or give {host} a certificate with that name")
        }
        (Cause::OutOfTime, _) => format!("renew the certificate of {host}, and check this machine's clock"),
        (Cause::PlainServer, _) => format!("{host} has no encryption at port {port}: {}", settings.plain(url)),
        (Cause::NoHandshake, None) => {
            format!(
                "{host} closes connections with TLS at port {port}: when it has no encryption, {}",
                settings.plain(url)
            )
        }
        (Cause::NoHttp, _) if url.starts_with("http://") => {
            format!("{host} may require encryption at port {port}: {}", settings.encrypted())
        }
        (Cause::ProxyLogin, Some(proxy)) => {
            format!("the proxy {proxy} requires a login: write it into HTTPS_PROXY, http://USER:PASSWORD@HOST:PORT")
        }
        (Cause::Tls, _) if matches!(settings, Settings::Sources) => format!(
            "{host} accepts no TLS 1.2 or 1.3 connection with a matching certificate: contact its owner; if it requires a \
             client certificate, set [sources.client_certificates.\"{}\"]",
            if port == 443 { host.to_owned() } else { format!("{host}:{port}") }
        ),
        (Cause::Tls, _) => {
            format!("{host} accepts no TLS 1.2 or 1.3 connection with a matching certificate: contact its owner")
        }
        (_, Some(proxy)) => format!(
            "the proxy {proxy} is used (HTTPS_PROXY, HTTP_PROXY or ALL_PROXY): check it, or add {host} to NO_PROXY if it can be reached without the proxy"
        ),
        (Cause::Refused, None) => format!("nothing listens at port {port} of {host}: check host and port"),
        (Cause::Name | Cause::Silent, None) => match settings {
            Settings::Sources => {
                format!("{host} is unreachable and no proxy is set: set HTTPS_PROXY, or name a mirror in [sources]")
            }
            Settings::Push => format!("{host} is unreachable and no proxy is set: check the name, or set HTTPS_PROXY"),
        },
        (Cause::NoHttp | Cause::ProxyLogin | Cause::Broken, None) => {
            format!("the connection to {host} was interrupted: run the same command again, what was received is kept")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_hint_names_setting_of_the_command_that_was_run() {
        let say = |settings, cause, proxy| hint(settings, "https://r.example:5000/v2/", cause, proxy);
        for (cause, sources, push) in [
            (Cause::Untrusted, "ca_file", "--ca FILE"),
            (Cause::PlainServer, "http://", "--plain-http"),
            (Cause::Silent, "[sources]", "HTTPS_PROXY"),
        ] {
            assert!(say(Settings::Sources, cause, None).contains(sources));
            assert!(say(Settings::Push, cause, None).contains(push));
        }
        // The hint mentions the proxy only when one is in use, or when none is set and the host does not answer.
        for cause in
            [Cause::Untrusted, Cause::OtherName, Cause::OutOfTime, Cause::Tls, Cause::PlainServer, Cause::Refused]
        {
            assert!(!say(Settings::Sources, cause, None).to_lowercase().contains("proxy"), "{cause:?}");
        }
        for cause in [Cause::Refused, Cause::Silent, Cause::Name, Cause::Broken, Cause::ProxyLogin, Cause::Untrusted] {
            assert!(
                say(Settings::Sources, cause, Some("http://proxy:1")).contains("the proxy http://proxy:1"),
                "{cause:?}"
            );
        }
    }
}
