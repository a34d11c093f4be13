//! The directory on the operator's machine for journals and locks.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use chrono::{DateTime, SecondsFormat, Utc};

use super::error::{Context as _, Error, Result};

/// The environment variable that sets this directory.
pub const STATE_VARIABLE: &str = "PROVISION_STATE";

/// `$PROVISION_STATE`, or `~/.local/state/provision`.
///
/// Errors: neither `PROVISION_STATE` nor `HOME` is set.
pub fn state_dir() -> Result<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|v| !v.is_empty()).map(PathBuf::from);
    set(STATE_VARIABLE).or_else(|| set("HOME").map(|home| home.join(".local/state/provision"))).ok_or_else(|| {
        Error::failed("failed to find a directory for journals and locks: HOME is not set")
            .hint(format!("set {STATE_VARIABLE} to a directory that you may write to"))
    })
}

/// Creates a directory and its parents with mode 0700.
pub(crate) fn private_dir(path: &Path) -> Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .context(|| format!("failed to create {}", path.display()))
        .map_err(|e| e.hint(format!("set {STATE_VARIABLE} to a directory that you may write to")))
}

/// Returns `name` when it is valid as one component of a path.
///
/// Errors (`Invalid`): it is not.
pub(crate) fn path_part(name: &str) -> Result<&str> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if !name.is_empty() && !name.starts_with('.') && name.chars().all(plain) {
        Ok(name)
    } else {
        Err(Error::invalid(format!("`{name}` cannot be part of a file name")))
    }
}

/// Formats a time as RFC 3339 in UTC with milliseconds.
pub(crate) fn timestamp(at: DateTime<Utc>) -> String {
    at.to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// The names of the user and the machine that run this program, as far as they are known. With sudo, the user is the one
/// who logged in.
pub(crate) fn user_and_host() -> (String, String) {
    let user = user_name().unwrap_or_else(|| format!("uid {}", rustix::process::getuid().as_raw()));
    let user = match variable("SUDO_USER") {
        Some(person) if person != user => format!("{person} as {user}"),
        _ => user,
    };
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    (user, host.map_or_else(|| "unknown".to_owned(), |h| h.trim().to_owned()))
}

/// The name of the user that runs this program. A user of a directory service is not in `/etc/passwd`.
pub(crate) fn user_name() -> Option<String> {
    let accounts = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    account(&accounts, rustix::process::getuid().as_raw()).or_else(|| variable("USER")).or_else(|| variable("LOGNAME"))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The name of a user id in the text of `/etc/passwd`.
fn account(accounts: &str, uid: u32) -> Option<String> {
    let id = uid.to_string();
    let line = accounts.lines().find(|line| line.split(':').nth(2) == Some(&id))?;
    line.split(':').next().filter(|name| !name.is_empty()).map(str::to_owned)
}

/// A new id of an operation: the current time and the id of this process, like `20260102T030405Z-4711`.
#[must_use]
pub fn new_operation_id() -> String {
    format!("{}-{}", Utc::now().format("%Y%m%dT%H%M%SZ"), std::process::id())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_id_is_resolved_to_its_account_name() {
        let accounts = "root:x:0:0:root:/root:/bin/bash\nann:x:1000:1000::/home/ann:/bin/sh\n";
        assert_eq!(account(accounts, 1000).as_deref(), Some("ann"));
        assert_eq!(account(accounts, 100), None);
    }

    #[test]
    fn name_that_could_escape_its_directory_is_refused() {
        for bad in ["", ".", "..", "a/b", "../x", ".hidden", "a b", "a\0"] {
            assert!(path_part(bad).is_err(), "{bad:?}");
        }
        assert_eq!(path_part("prod-1.eu").ok(), Some("prod-1.eu"));
    }
}
