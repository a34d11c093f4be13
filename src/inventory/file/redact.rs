//! Finds the secrets that a message must not show.

use std::ops::Range;

use crate::core::escape::comment;

/// Ends of keys whose values are secrets, in lower case and without punctuation. Keys that name the place of a secret,
/// like `password_env`, have other ends.
const ENDS: [&str; 8] =
    ["password", "passwd", "passphrase", "secret", "token", "privatekey", "clientkeydata", "authorization"];

/// Whether a value of `key` would be a secret.
pub(crate) fn is_secret_key(key: &str) -> bool {
    let letters: String = key.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_ascii_lowercase();
    ENDS.iter().any(|end| letters.ends_with(end))
}

/// The ranges of `user:password` in `text`, for every `scheme://user:password@host`. The ranges do not overlap.
pub(crate) fn userinfo(text: &str) -> Vec<Range<usize>> {
    let mut found: Vec<Range<usize>> = Vec::new();
    for (at, mark) in text.match_indices("://") {
        let start = at + mark.len();
        // A `://` inside of a password does not begin another URL.
        if found.last().is_none_or(|before| before.end <= start) {
            found.extend(credentials(text.get(start..).unwrap_or_default()).map(|length| start..start + length));
        }
    }
    found
}

/// The length of the `user:password` at the start of `rest`, which follows a `://`.
fn credentials(rest: &str) -> Option<usize> {
    let authority = rest.split(['/', '?', '#', '"', '\'', '\n']).next()?;
    let user = if let Some((user, _)) = authority.rsplit_once('@') {
        user
    } else {
        // A password that is not percent-encoded may contain a character that ends the authority. Then the text after
        // the colon is not a port.
        let (_, port) = authority.rsplit_once(':').filter(|_| !authority.ends_with(']'))?;
        if !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        rest.split(|c: char| c.is_whitespace() || c == '"').next()?.rsplit_once('@')?.0
    };
    user.contains(':').then_some(user.len())
}

/// The ranges of `text` that may be secrets of URLs: [`userinfo`], a user of HTTP, which can be a token, and a query.
/// The ranges are sorted and do not overlap.
pub(super) fn url_secrets(text: &str) -> Vec<Range<usize>> {
    let mut all = userinfo(text);
    let mut start = 0;
    for word in text.split_inclusive(|c: char| c.is_whitespace() || c == '"' || c == '\'') {
        let url = word.trim_end_matches(|c: char| c.is_whitespace() || c == '"' || c == '\'');
        if let Some((scheme, rest)) = url.split_once("://") {
            let at = start + url.len() - rest.len();
            let user = rest.split(['/', '?', '#']).next().and_then(|authority| authority.rfind('@'));
            all.extend(user.filter(|_| !scheme.ends_with("ssh")).map(|length| at..at + length));
            all.extend(rest.find(['?', '#']).map(|mark| at + mark + 1..at + rest.len()));
        }
        start += word.len();
    }
    all.retain(|range| !range.is_empty());
    all.sort_by_key(|range| range.start);
    all.dedup_by(|next, kept| {
        let overlaps = next.start <= kept.end;
        if overlaps {
            kept.end = kept.end.max(next.end);
        }
        overlaps
    });
    all
}

/// Text of the inventory for a message: at most 80 characters, with hidden characters as escapes, and without the
/// secrets of a URL.
pub(in crate::inventory) fn shown(text: &str) -> String {
    let mut open = text.to_owned();
    for range in url_secrets(text).into_iter().rev() {
        open.replace_range(range, "***");
    }
    comment(&open).chars().take(80).collect()
}
