//! `[[git]]`: git repositories that a bundle carries to the site.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::core::escape::is_hidden;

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
    let Some((scheme, rest)) = text.split_once("://") else { return false };
    // git decodes a URL before it passes the user and the host to ssh.
    let decoded = percent_encoding::percent_decode_str(rest).decode_utf8_lossy();
    let is_known = match scheme {
        "ssh" => {
            let authority = decoded.split('/').next().unwrap_or_default();
            let has_password = authority.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'));
            let is_name = |name: &str| !name.is_empty() && !name.trim_start_matches('[').starts_with('-');
            !has_password && authority.split('@').all(is_name)
        }
        // Servers accept a token as the user name.
        "https" | "http" | "file" => !rest.split('/').next().unwrap_or_default().contains('@'),
        _ => false,
    };
    // A query or a fragment can contain a token, and git appends its own paths to the URL.
    let is_plain = text.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '?' | '#'));
    let has_no_login = |url: reqwest::Url| url.password().is_none() && (scheme == "ssh" || url.username().is_empty());
    is_known && is_plain && reqwest::Url::parse(text).is_ok_and(has_no_login)
}

/// Whether `text` is the name of one branch or tag, and not a pattern: the rules of git-check-ref-format(1). It also
/// does not look like an option or a forced refspec, and has no hidden characters.
#[must_use]
pub fn is_git_ref(text: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && !part.starts_with('.') && !part.ends_with(".lock");
    let is_forbidden = |c: char| c.is_whitespace() || c.is_control() || is_hidden(c) || "~^:?*[\\".contains(c);
    let has_revision = text == "@" || text.contains("..") || text.contains("@{");
    let has_wrong_end = text.starts_with(['-', '+']) || text.ends_with('.');
    !has_revision && !has_wrong_end && !text.contains(is_forbidden) && text.split('/').all(is_part)
}
