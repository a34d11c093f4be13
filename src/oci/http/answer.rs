//! Errors for responses with an error status: the server's message, and hints.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use reqwest::{Response, StatusCode};

use super::body::Pieces;
use super::fault::{Settings, same_server};
use super::retry::{Failure, MAX_PAUSE, is_passing, retry_after};
use crate::core::error::Error;

/// The largest part of an error's body that is read, in bytes.
const MAX_READ: usize = 8 << 10;
/// The largest part of a server's message that is shown, in characters.
const MAX_SHOWN: usize = 300;

/// The error message of a server: a code of the OCI distribution specification, and a text. Both are short and have no
/// control characters.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Words {
    /// The code, like `TOOMANYREQUESTS`.
    pub(crate) code: String,
    /// The text for people.
    pub(crate) text: String,
}

impl Words {
    /// The message as the end of a sentence, after a colon; empty when there is none.
    pub(crate) fn after(&self) -> String {
        let all = [self.code.as_str(), self.text.as_str()].map(str::trim).join(" ");
        if all.trim().is_empty() { String::new() } else { format!(": {}", all.trim()) }
    }
}

/// A response with an error status.
#[derive(Debug)]
pub(crate) struct Refused {
    /// Its status.
    pub(crate) status: StatusCode,
    /// The server's message.
    pub(crate) words: Words,
    /// The pause that the server requests with `Retry-After`.
    asked: Option<Duration>,
    /// The host that redirects led to, when it differs from the requested one.
    other: Option<String>,
}

impl Refused {
    /// Reads the response to a request for `url`. A body that cannot be read is no error, because the message is
    /// optional.
    pub(crate) async fn read(url: &str, answer: Response) -> Self {
        let header = |name| answer.headers().get(name).and_then(|v: &HeaderValue| v.to_str().ok()).unwrap_or_default();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| i64::try_from(d.as_secs()).unwrap_or(0));
        let asked = retry_after(header(RETRY_AFTER), now);
        let kind = header(CONTENT_TYPE).to_ascii_lowercase();
        let other = (!same_server(url, answer.url()))
            .then(|| answer.url().authority().rsplit('@').next().unwrap_or_default().to_owned());
        let (status, mut pieces, mut body) = (answer.status(), Pieces::of(answer), Vec::new());
        while body.len() < MAX_READ {
            match pieces.next().await {
                Ok(Some(piece)) => body.extend_from_slice(&piece),
                _ => break,
            }
        }
        body.truncate(MAX_READ);
        Self { status, words: read_words(&kind, &body), asked, other }
    }

    /// The URL with the status and the server's message.
    pub(crate) fn attempted(&self, url: &str) -> String {
        format!("{url} answered {}{}", self.status, self.words.after())
    }

    /// The failure with its hints.
    pub(crate) fn failure(&self, settings: Settings, url: &str, who: LoggedIn<'_>) -> Failure {
        let too_long = self.asked.filter(|asked| *asked > MAX_PAUSE);
        let mut error = Error::failed(self.attempted(url));
        for hint in hints(settings, self.status, who, self.other.as_deref()) {
            error = error.hint(hint);
        }
        if let Some(other) = self.other.as_ref().filter(|_| self.status == StatusCode::FORBIDDEN) {
            error = error.hint(format!("if a proxy allows only some hosts, add {other} to them"));
        }
        // An error code comes from a registry that has understood the request.
        if self.status == StatusCode::BAD_REQUEST && url.starts_with("http://") && self.words.code.is_empty() {
            error = error.hint(format!("if the server requires encryption at this port, {}", settings.encrypted()));
        }
        let passing = is_passing(self.status);
        if let Some(asked) = too_long.filter(|_| passing) {
            error = error
                .hint(format!("wait {} s, as the server requests, then run the same command again", asked.as_secs()));
        }
        Failure { error, passing: passing && too_long.is_none(), after: self.asked }
    }
}

fn read_words(kind: &str, body: &[u8]) -> Words {
    let clean = |text: &str| {
        let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
        line.chars().filter(|c| !c.is_control()).take(MAX_SHOWN).collect::<String>()
    };
    if let Ok(json) = serde_json::from_slice::<serde_json::Value>(body) {
        let text = |pointers: &[&str]| {
            let found = pointers.iter().find_map(|p| json.pointer(p).and_then(serde_json::Value::as_str));
            clean(found.unwrap_or_default())
        };
        let message = ["/errors/0/message", "/message", "/error_description", "/details", "/error"];
        return Words { code: text(&["/errors/0/code"]), text: text(&message) };
    }
    // A page for browsers contains no short message.
    let text = String::from_utf8_lossy(body);
    let is_page = kind.contains("html") || text.trim_start().starts_with('<');
    Words { code: String::new(), text: if is_page { String::new() } else { clean(&text) } }
}

/// The login of a request, for hints.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LoggedIn<'a> {
    /// The name of the host in the settings.
    pub(crate) host: &'a str,
    /// The name of the user, when the request had a login.
    pub(crate) user: Option<&'a str>,
}

fn hints(settings: Settings, status: StatusCode, who: LoggedIn<'_>, other: Option<&str>) -> Vec<String> {
    let login = settings.login(who.host);
    match (status, who.user, other) {
        (StatusCode::NOT_FOUND, ..) => {
            vec!["check the version, and that [sources] names a mirror that has it".into()]
        }
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, _, Some(other)) => vec![format!(
            "{} redirects to {other}, and a login is not sent to another host: name the URL at {other} itself",
            who.host
        )],
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Some(user), None) => {
            vec![match settings {
                Settings::Sources => {
                    format!(
                        "check the user {user} of [sources.auth.\"{}\"], its password, and what it may read",
                        who.host
                    )
                }
                Settings::Push => format!("check the user {user}, its password, and what it may write"),
            }]
        }
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, None, None) => vec![login],
        (StatusCode::TOO_MANY_REQUESTS, None, _) => {
            vec![format!("this is a rate limit; users who log in have a higher one: {login}")]
        }
        (StatusCode::TOO_MANY_REQUESTS, Some(user), _) => {
            vec![format!("this is the rate limit of the user {user}: wait, or name a mirror in [sources]")]
        }
        (StatusCode::PROXY_AUTHENTICATION_REQUIRED, ..) => {
            vec!["the proxy requires a login: write it into HTTPS_PROXY, http://USER:PASSWORD@HOST:PORT".into()]
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn error_response_of_server_is_shown_as_one_short_line() {
        let of = |kind, body: &str| read_words(kind, body.as_bytes()).after();
        assert_eq!(
            of("application/json", r#"{"errors":[{"code":"DENIED","message":"no\nway\u001b[2J"}]}"#),
            ": DENIED no way[2J"
        );
        assert_eq!(of("application/json", r#"{"message":"slow down"}"#), ": slow down");
        assert_eq!(of("text/plain", "two\nlines"), ": two lines");
        assert_eq!(of("text/html", "<html>no</html>"), "");
        assert_eq!(of("", ""), "");
        assert_eq!(of("", &"x".repeat(10_000)).len(), MAX_SHOWN + 2);
    }

    proptest! {
        #[test]
        fn error_response_parser_does_not_panic_on_arbitrary_bytes(
            body in prop::collection::vec(any::<u8>(), 0..200), text in "\\PC{0,60}",
        ) {
            let _ = read_words("", &body);
            let quoted = serde_json::json!({ "errors": [{ "code": text, "message": text }] }).to_string();
            prop_assert!(!read_words("", quoted.as_bytes()).after().chars().any(char::is_control));
        }
    }
}
