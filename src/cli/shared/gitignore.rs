//! Keeps the secrets beside an inventory out of git.

use std::io::ErrorKind;
use std::path::Path;

use crate::bundle::Writing as _;
use crate::core::error::Result;
use crate::core::output::{PUBLIC, replace};
use crate::core::{limits, text};

/// The secrets and the large files that commands and the manual put beside an inventory.
const IGNORED: [&str; 12] = [
    "/encryption.yaml*",
    "/*.key",
    "*.secret.yaml",
    "/kubeconfig",
    "*.kubeconfig",
    "/kubectl",
    "/backups/",
    "/bundle/",
    "/bundle-*/",
    "/*.tar",
    ".partial-*",
    ".*.provision-partial/",
];

/// Adds the patterns that the `.gitignore` of `dir` lacks, and one for its directory `copies`. A file in UTF-16, which git
/// cannot read, becomes UTF-8.
pub(in crate::cli) fn ignore_secrets(dir: &Path, copies: Option<&str>) -> Result<()> {
    let path = dir.join(".gitignore");
    let mut bytes = match limits::read(&path, limits::TEXT_FILE) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => text::as_utf8(read.writing(&path, None)?),
    };
    let before = String::from_utf8_lossy(&bytes).into_owned();
    if !before.is_empty() && !before.ends_with('\n') {
        bytes.push(b'\n');
    }

    // `?` also matches a character that has a meaning in a pattern.
    let of_copies = copies.map(|name| format!("/{}/", name.replace(['\\', '[', '\n'], "?")));
    let patterns = IGNORED.into_iter().chain(of_copies.as_deref());
    let missing = patterns.filter(|pattern| !before.lines().any(|line| line == *pattern));
    bytes.extend(missing.flat_map(|pattern| format!("{pattern}\n").into_bytes()));
    replace(&path, &bytes, PUBLIC).writing(&path, None)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use ignore::gitignore::Gitignore;

    use super::*;

    #[test]
    fn secrets_of_the_manual_and_copies_of_nodes_are_ignored_and_the_inventory_is_not() {
        let dir = tempfile::tempdir().unwrap();
        ignore_secrets(dir.path(), Some("prod [1]-files")).unwrap();
        let (rules, _) = Gitignore::new(dir.path().join(".gitignore"));
        let is_ignored = |name: &str| rules.matched_path_or_any_parents(name, false).is_ignore();

        for name in
            ["velero.secret.yaml", "team/developer-1.kubeconfig", "prod [1]-files/encryption.yaml", "backup.key"]
        {
            assert!(is_ignored(name), "{name}");
        }
        assert!(!["inventory.toml", "bundle.lock.toml", "release.pub"].into_iter().any(is_ignored));
    }
}
