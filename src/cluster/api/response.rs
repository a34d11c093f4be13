//! The answers of the API. Pure.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::core::error::{Error, Result};
use crate::core::escape::comment;
use crate::host::Answer;

/// The status codes of the reasons in `k8s.io/apimachinery/pkg/apis/meta/v1`. kubectl prints only the reason.
const CODES: [(&str, u16); 11] = [
    ("BadRequest", 400),
    ("Forbidden", 403),
    ("NotFound", 404),
    ("AlreadyExists", 409),
    ("Conflict", 409),
    ("Expired", 410),
    ("Invalid", 422),
    ("TooManyRequests", 429),
    ("InternalError", 500),
    ("ServiceUnavailable", 503),
    ("Timeout", 504),
];
/// How many characters of a message from the cluster are shown.
const LONGEST_MESSAGE: usize = 300;

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The status code. `None` when the API did not answer.
    pub code: Option<u16>,
    pub message: String,
}

impl Failure {
    /// Reads the standard error of kubectl: see `checkErr` in `k8s.io/kubectl/pkg/cmd/util`.
    #[must_use]
    pub fn read(stderr: &str) -> Self {
        let lines = stderr.lines().filter(|line| !line.starts_with("Warning: "));
        let text = lines.collect::<Vec<_>>().join(" ");

        if let Some((reason, message)) = text.strip_prefix("Error from server").and_then(|rest| rest.split_once(": ")) {
            let known = CODES.iter().find(|(name, _)| *name == reason.trim_matches([' ', '(', ')']));
            // The denial of a webhook has any reason or none, and so has an error of etcd.
            let other = if message.starts_with("admission webhook") { 400 } else { 500 };
            return Self { code: Some(known.map_or(other, |(_, code)| *code)), message: message.to_owned() };
        }

        match text.split_once(" is invalid").filter(|_| text.starts_with("The ")) {
            Some((_, message)) => Self { code: Some(422), message: message.trim_start_matches([':', ' ']).to_owned() },
            None => Self { code: None, message: text },
        }
    }

    /// Whether the validation, a policy or a webhook has refused the object.
    #[must_use]
    pub fn is_denial(&self) -> bool {
        matches!(self.code, Some(400 | 403 | 422))
    }

    /// Whether the object was refused, or a webhook did not answer.
    #[must_use]
    pub fn is_of_admission(&self) -> bool {
        self.is_denial() || self.code.is_some() && self.message.contains("webhook")
    }

    /// The failure of a request that was a probe, if it failed.
    #[must_use]
    pub fn of(answer: &Answer) -> Option<Self> {
        answer.output().is_err().then(|| Self::read(answer.transcript().1))
    }
}

/// The beginning of a message from the cluster, on one line.
#[must_use]
pub fn excerpt(message: &str) -> String {
    let line = message.split_whitespace().collect::<Vec<_>>().join(" ");
    comment(&line.chars().take(LONGEST_MESSAGE).collect::<String>())
}

/// One page of a list.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Page<T> {
    #[serde(default)]
    pub api_version: String,
    #[serde(default)]
    metadata: ListMetadata,
    pub items: Vec<T>,
}

#[derive(Debug, Default, Deserialize)]
struct ListMetadata {
    #[serde(default, rename = "continue")]
    next: String,
}

impl<T> Page<T> {
    /// The token for the next page.
    pub(super) fn next(&self) -> Option<String> {
        Some(self.metadata.next.clone()).filter(|token| !token.is_empty())
    }
}

/// Reads an answer. The error has no part of it, because pods may contain secrets.
pub(super) fn parse<T: DeserializeOwned>(answer: &Answer) -> Result<T> {
    serde_json::from_str(answer.output()?).map_err(|error| {
        Error::failed(format!(
            "the answer of the API is unreadable at line {}, column {}",
            error.line(),
            error.column()
        ))
    })
}

/// Reads a page. The error names the first object that is unreadable.
pub(super) fn parse_page<T: DeserializeOwned>(answer: &Answer) -> Result<Page<T>> {
    parse(answer).map_err(|error| match first_unreadable(answer, |item| T::deserialize(item).is_ok()) {
        Some(name) => Error::failed(format!("the object {name} is unreadable")).source(error),
        None => error,
    })
}

fn first_unreadable(answer: &Answer, is_readable: fn(&Value) -> bool) -> Option<String> {
    let page: Page<Value> = parse(answer).ok()?;
    let metadata = &page.items.iter().find(|item| !is_readable(item))?["metadata"];

    let name = metadata["name"].as_str()?;
    Some(excerpt(&metadata["namespace"].as_str().map_or(name.to_owned(), |namespace| format!("{namespace}/{name}"))))
}

/// Reads a list that was requested without pages.
pub fn items<T: DeserializeOwned>(answer: &Answer) -> Result<Vec<T>> {
    parse(answer).map(|page: Page<T>| page.items)
}
