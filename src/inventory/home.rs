//! Paths in the home directory.

use std::path::{Path, PathBuf};

/// Replaces a leading `~` with the home directory, as a shell does.
#[must_use]
pub fn expand_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}
