//! `[[git]]`: git repositories that a bundle carries to the site.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[[git]]`: a repository with the history of some branches and tags. `provision bundle push-git` pushes it to the site's
/// server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GitRepository {
    /// Its name in the bundle.
    pub name: String,
    /// Its URL, which starts with `https://`, `http://`, `ssh://` or `file://`. git logs in with its own configuration.
    pub url: String,
    /// The names of branches.
    #[serde(default)]
    pub branches: Vec<String>,
    /// The names of tags.
    #[serde(default)]
    pub tags: Vec<String>,
}

impl GitRepository {
    /// The full names of the branches and tags, like `refs/heads/main`.
    #[must_use]
    pub fn refs(&self) -> BTreeSet<String> {
        let branches = self.branches.iter().map(|name| format!("refs/heads/{name}"));
        branches.chain(self.tags.iter().map(|name| format!("refs/tags/{name}"))).collect()
    }
}

/// Whether git reads `text` as the URL of a repository, and not as an option or a program. It has no secret.
#[must_use]
pub fn is_git_url(text: &str) -> bool {
    let is_known = |url: reqwest::Url| match url.scheme() {
        "ssh" => url.password().is_none(),
        // Servers accept a token as the user name.
        "https" | "http" | "file" => url.password().is_none() && url.username().is_empty(),
        _ => false,
    };
    text.contains("://") && text.chars().all(|c| c.is_ascii_graphic()) && reqwest::Url::parse(text).is_ok_and(is_known)
}

/// Whether `text` is the name of one branch or tag, and not a pattern. It is stricter than git-check-ref-format(1).
#[must_use]
pub fn is_git_ref(text: &str) -> bool {
    let is_part = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
            && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"._+-".contains(&b))
    };
    !text.contains("..") && text.split('/').all(is_part)
}
