//! A package in the local repository of a node.

use std::collections::BTreeMap;

use crate::core::Digest;
use crate::inventory::{Arch, PackageKind};

/// A package in the local repository.
#[derive(Debug, Clone)]
pub struct LocalPackage<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its version, with an epoch when it has one.
    pub version: &'a str,
    /// Its digest.
    pub sha256: &'a Digest,
    /// Its size in bytes.
    pub size: u64,
    /// The fields for apt or dnf.
    pub control: &'a BTreeMap<String, String>,
}

/// The path of a package, relative to `repository_dir`.
#[must_use]
pub fn pool_path(kind: PackageKind, name: &str, version: &str, arch: Arch) -> String {
    // Many tools cannot handle a colon in a file name.
    let plain = |text: &str| -> String {
        text.chars().map(|c| if c.is_ascii_alphanumeric() || "+-.~_".contains(c) { c } else { '_' }).collect()
    };
    format!("pool/{}_{}_{}.{}", plain(name), plain(version), arch.as_str(), kind.as_str())
}
