//! The directory of the download cache.

use std::path::PathBuf;

/// The directory of the cache: `$PROVISION_CACHE`, or `~/.cache/provision` without it.
#[must_use]
pub fn cache_dir() -> PathBuf {
    std::env::var_os("PROVISION_CACHE")
        .map_or_else(|| std::env::home_dir().unwrap_or_default().join(".cache/provision"), PathBuf::from)
}
