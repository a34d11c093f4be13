//! The repository from which packages are locked.

/// The origin of a repository's packages, and the key that signed them.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub(super) repository: String,
    /// The URL that the packages' paths are relative to.
    pub(super) base: String,
    /// The URL of its metadata.
    pub(super) release: String,
    /// The fingerprint of the key that signed the metadata; `None` when the packages are signed instead.
    pub(super) key: Option<String>,
}
