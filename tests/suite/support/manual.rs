//! The generated pages of the manual.

use std::path::{Path, PathBuf};

/// The directory of the pages.
pub fn book() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/src")
}

/// Compares a page with what it should be, or writes it with UPDATE_PAGES=1.
pub fn same(path: &Path, wanted: &str) {
    if std::env::var_os("UPDATE_PAGES").is_some() {
        std::fs::write(path, wanted).unwrap();
    }
    let found = std::fs::read_to_string(path).unwrap_or_default();
    assert!(found == wanted, "{} is out of date; UPDATE_PAGES=1 rewrites it", path.display());
}
