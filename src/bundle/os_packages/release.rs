//! Parses the Release file of a deb repository, which lists the indices with their digests. Pure.

use std::collections::BTreeMap;

use super::catalog::Preference;
use super::stanza::Stanza;
use crate::core::Digest;
use crate::core::error::{Error, Result};

/// The largest number of files in a Release file. The largest real ones have several thousand.
const MAX_FILES: usize = 100_000;

/// The content of a Release file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleaseFile {
    /// The suite and the codename, when the file has them.
    pub suites: Vec<String>,
    /// The time of expiry, in seconds since 1970.
    pub valid_until: Option<i64>,
    /// Whether files are also available under the name of their digest, so that the repository can change during a
    /// download.
    pub by_hash: bool,
    /// Whether packages for all architectures have indices of their own.
    pub has_binary_all: bool,
    /// When the packages of this suite are used.
    pub preference: Preference,
    /// The digest and size in bytes of each file, by its path relative to the Release file.
    pub files: BTreeMap<String, (Digest, u64)>,
}

/// A form of an index that a Release file lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexFile {
    /// Its path, relative to the Release file.
    pub path: String,
    pub digest: Digest,
    /// The decompressed size in bytes, when the Release file has it.
    pub unpacked: Option<u64>,
}

/// Parses a Release file. Its MD5 and SHA1 digests are ignored.
///
/// Errors (`Invalid`): no list of SHA256 digests, an invalid line in it, an invalid date.
pub fn parse_release(what: &str, text: &str) -> Result<ReleaseFile> {
    let stanza = Stanza(text);
    let list = stanza.get("SHA256").ok_or_else(|| {
        Error::invalid(format!("{what} lists no SHA256 digests"))
            .hint("MD5 and SHA1 are not secure; ask the repository's owner to publish SHA256")
    })?;
    let mut files = BTreeMap::new();
    for line in list.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [digest, size, path] = words.as_slice() else {
            return Err(Error::invalid(format!("{what} has a broken line in its SHA256 list: `{line}`")));
        };
        let size = size.parse().map_err(|_| Error::invalid(format!("{what} has a broken size: `{line}`")))?;
        files.insert((*path).to_owned(), (digest.parse()?, size));
        if files.len() > MAX_FILES {
            return Err(Error::invalid(format!("{what} lists more than {MAX_FILES} files")));
        }
    }
    let valid_until = stanza.get("Valid-Until").map(|date| parse_date(what, &date)).transpose()?;
    let is_set = |name: &str| stanza.get(name).is_some_and(|v| v.eq_ignore_ascii_case("yes"));
    let preference = match (is_set("NotAutomatic"), is_set("ButAutomaticUpgrades")) {
        (false, _) => Preference::Automatic,
        (true, true) => Preference::ForUpdates,
        (true, false) => Preference::OnRequest,
    };
    // https://wiki.debian.org/DebianRepository/Format#No-Support-for-Architecture-all
    let has_binary_all = stanza.get("No-Support-for-Architecture-all").is_none()
        && stanza.get("Architectures").is_none_or(|all| all.split_whitespace().any(|arch| arch == "all"));
    let suites = ["Suite", "Codename"].iter().filter_map(|name| stanza.get(name)).filter(|v| !v.is_empty()).collect();
    Ok(ReleaseFile { suites, valid_until, by_hash: is_set("Acquire-By-Hash"), has_binary_all, preference, files })
}

fn parse_date(what: &str, text: &str) -> Result<i64> {
    // RFC 2822 does not have the zone name UTC, which Release files use.
    let date = text.trim().replace("UTC", "+0000").replace("GMT", "+0000");
    chrono::DateTime::parse_from_rfc2822(&date)
        .map(|d| d.timestamp())
        .map_err(|e| Error::invalid(format!("{what} has a date that cannot be read: `{text}`")).source(e))
}

impl ReleaseFile {
    /// Refuses the Release file of another suite. One key signs several suites, and a mirror could return any of them.
    /// The rule is that of apt: the suite `NAME/updates` may be called `NAME`. The path of a flat repository is not a
    /// suite. A file without a suite, like that of `apt-ftparchive release`, is accepted. See `CheckDist` in
    /// <https://salsa.debian.org/apt-team/apt/-/blob/main/apt-pkg/metaindex.cc>.
    pub fn refuse_other_suite(&self, what: &str, suite: &str) -> Result<()> {
        let short = suite.rsplit_once('/').map_or(suite, |(name, _)| name);
        if self.suites.is_empty() || suite.ends_with('/') || self.suites.iter().any(|s| s == suite || s == short) {
            return Ok(());
        }
        let found = self.suites.join(" and ");
        Err(Error::invalid(format!("{what} names {found}, the inventory specifies the suite {suite}"))
            .hint("use another mirror, or set suite to the name that the Release file has"))
    }

    /// Refuses a Release file that has expired at `now` (seconds since 1970).
    pub fn refuse_expired(&self, what: &str, now: i64) -> Result<()> {
        match self.valid_until {
            Some(until) if until < now => {
                let day = chrono::DateTime::from_timestamp(until, 0).map(|t| t.format("%Y-%m-%d").to_string());
                Err(Error::invalid(format!("{what} expired on {}", day.unwrap_or_default())).hint(
                    "use another mirror: this one may be out of date, or an attacker replays old metadata; for an archive that is no longer updated, run `provision bundle lock --allow-expired`",
                ))
            }
            _ => Ok(()),
        }
    }

    /// The forms of an index, the smallest first. Empty when the file does not list it.
    #[must_use]
    pub fn forms(&self, index: &str) -> Vec<IndexFile> {
        let unpacked = self.files.get(index).map(|(_, size)| *size);
        let listed = |path: String| Some(IndexFile { digest: self.files.get(&path)?.0.clone(), path, unpacked });
        [".xz", ".zst", ".gz", ""].iter().filter_map(|end| listed(format!("{index}{end}"))).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn apt_release_file_is_parsed_and_refused_when_expired() -> Result<()> {
        let hex = "0".repeat(64);
        let text = format!(
            "Suite: stable\nValid-Until: Sat, 18 May 2024 20:12:34 UTC\nAcquire-By-Hash: yes\nMD5Sum:\n 00 1 main/x\nSHA256:\n {hex} 12 main/binary-amd64/Packages\n {hex}  3 main/binary-amd64/Packages.gz\n"
        );
        let release = parse_release("r", &text)?;
        assert!(release.by_hash && release.files.len() == 2);
        assert_eq!(release.valid_until, Some(1_716_063_154));
        assert!(release.refuse_expired("r", 1_716_063_155).is_err() && release.refuse_expired("r", 0).is_ok());
        let forms: Vec<_> =
            release.forms("main/binary-amd64/Packages").into_iter().map(|f| (f.path, f.unpacked)).collect();
        assert_eq!(forms, [".gz", ""].map(|end| (format!("main/binary-amd64/Packages{end}"), Some(12))));
        assert_eq!(release.forms("main/binary-arm64/Packages"), []);
        Ok(())
    }

    #[test]
    fn apt_release_file_of_another_suite_is_refused() -> Result<()> {
        let hex = "0".repeat(64);
        let fits = |names: &str, suite: &str| {
            let release = parse_release("r", &format!("{names}SHA256:\n {hex} 1 Packages\n"))?;
            Ok::<_, Error>(release.refuse_other_suite("r", suite).is_ok())
        };
        let debian = "Suite: oldstable\nCodename: buster\n";
        for suite in ["oldstable", "buster", "buster/updates", "./", "debian/"] {
            assert!(fits(debian, suite)?, "{suite}");
        }
        for suite in ["stable", "bullseye", "buster-updates", "updates/buster", ""] {
            assert!(!fits(debian, suite)?, "{suite}");
        }
        assert!(fits("", "stable")? && fits("Suite:\n", "")? && fits("", "./")?);
        Ok(())
    }

    proptest! {
        #[test]
        fn apt_release_parser_does_not_panic_on_arbitrary_text(text in "(\\PC|\n){0,300}", list in "[0-9a-f ]{0,80}") {
            let _ = parse_release("r", &text);
            let _ = parse_release("r", &format!("SHA256:\n {list}\nValid-Until: {text}\n"));
        }
    }
}
