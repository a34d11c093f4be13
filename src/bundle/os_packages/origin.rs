//! The repository from which packages are locked.

use crate::oci::http::Web;

/// The origin of a repository's packages, and the key that signed them.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub(super) repository: String,
    /// The URL that the packages' paths are relative to.
    pub(super) base: String,
    /// The directory of a flat repository's index. apt does not use it, but some indices have paths that start there.
    pub(super) other_base: Option<String>,
    /// The URL of its metadata.
    pub(super) release: String,
    /// The fingerprint of the key that signed the metadata; `None` when the packages are signed instead.
    pub(super) key: Option<String>,
}

impl Origin {
    /// The URL of a package with this path in the index.
    pub(super) async fn url_of(&self, web: &Web<'_>, path: &str) -> String {
        let url = format!("{}/{path}", self.base);
        match &self.other_base {
            Some(other) if web.file(&url).is_missing().await => format!("{other}/{path}"),
            _ => url,
        }
    }
}
