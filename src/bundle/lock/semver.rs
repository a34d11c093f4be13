//! Versions with the precedence of Semantic Versioning (<https://semver.org/#spec-item-11>). Pure.

use crate::core::version::Release;

/// A version without its build metadata, which has no effect on the order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::bundle) struct SemVer {
    pub(in crate::bundle) release: Release,
    /// A final release comes after its prereleases.
    pub(in crate::bundle) is_final: bool,
    prerelease: Vec<Identifier>,
}

/// Numbers come before words.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identifier {
    Number(u64),
    Word(String),
}

impl SemVer {
    /// Parses `1.2.3`, `v1.2.3-rc.1` and `1.2.3+up2.4`; `None` for any other form.
    pub(in crate::bundle) fn parse(text: &str) -> Option<Self> {
        let has_known_characters = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-+".contains(c));
        let version = text.strip_prefix('v').unwrap_or(text).split('+').next().filter(|_| has_known_characters)?;
        let (numbers, prerelease) = version.split_once('-').map_or((version, None), |(own, rest)| (own, Some(rest)));
        if !numbers.chars().all(|c| c.is_ascii_digit() || c == '.') {
            return None;
        }

        let identifier =
            |part: &str| part.parse().map_or_else(|_| Identifier::Word(part.to_owned()), Identifier::Number);
        Some(Self {
            release: numbers.parse().ok()?,
            is_final: prerelease.is_none(),
            prerelease: prerelease.iter().flat_map(|parts| parts.split('.')).map(identifier).collect(),
        })
    }
}
