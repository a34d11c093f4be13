//! Creates the local repository that a node installs packages from: its index, its Release file or repomd.xml, and the
//! configuration for apt or dnf. Pure; the same packages give the same bytes.
//!
//! The repository is not signed. Its bytes come from a verified bundle. The index contains the digest of each package,
//! and the Release file contains that of the index, and apt and dnf check both. Only root can write below
//! /var/lib/provision. A signature by a key that is distributed with the repository would add no protection. Therefore
//! apt trusts only this path (`Trusted: yes` in a separate source).

use super::pool::{LocalPackage, pool_path};
use super::stanza::render;
use crate::core::Digest;
use crate::inventory::{Arch, PackageKind};

/// The directory on a node for packages of one type.
#[must_use]
pub fn repository_dir(kind: PackageKind) -> String {
    format!("/var/lib/provision/repo/{}", kind.as_str())
}

/// The path of the index, relative to [`repository_dir`].
#[must_use]
pub fn index_path(kind: PackageKind) -> &'static str {
    match kind {
        PackageKind::Deb => "Packages",
        PackageKind::Rpm => "repodata/primary.xml",
    }
}

/// Creates the index of these packages.
#[must_use]
pub fn local_index(kind: PackageKind, arch: Arch, packages: &[LocalPackage<'_>]) -> String {
    let mut sorted: Vec<&LocalPackage<'_>> = packages.iter().collect();
    sorted.sort_by_key(|p| (p.name, p.version));
    match kind {
        PackageKind::Deb => sorted.iter().map(|p| deb_stanza(p, arch)).collect::<Vec<_>>().join("\n"),
        PackageKind::Rpm => super::rpm_local::primary(arch, &sorted),
    }
}

fn deb_stanza(package: &LocalPackage<'_>, arch: Arch) -> String {
    let mut fields = package.control.clone();
    fields.insert("Filename".into(), pool_path(PackageKind::Deb, package.name, package.version, arch));
    fields.insert("Size".into(), package.size.to_string());
    fields.insert("SHA256".into(), package.sha256.hex().to_owned());
    render(&fields, &["Package", "Version", "Architecture"])
}

/// The file that contains the digest of the index, with its path relative to [`repository_dir`]. `size` is the size of
/// the index in bytes.
#[must_use]
pub fn local_release(kind: PackageKind, arch: Arch, index: &Digest, size: u64) -> (&'static str, String) {
    match kind {
        // apt requires a date. It is constant, so that the same packages give the same bytes. The file does not expire.
        PackageKind::Deb => (
            "Release",
            format!(
                "Origin: provision\nLabel: provision\nSuite: local\nArchitectures: {}\nDate: Thu, 01 Jan 1970 00:00:00 UTC\nSHA256:\n {} {size} Packages\n",
                arch.as_str(),
                index.hex()
            ),
        ),
        PackageKind::Rpm => ("repodata/repomd.xml", super::rpm_local::repomd(index, size)),
    }
}

/// The file that configures the repository in apt or dnf, with its path.
#[must_use]
pub fn local_source(kind: PackageKind) -> (&'static str, String) {
    let dir = repository_dir(kind);
    match kind {
        PackageKind::Deb => (
            "/etc/apt/sources.list.d/provision.sources",
            format!(
                "# Packages that came with the bundle. Trusted, because root alone writes there, and every digest was checked.\n\
                 Types: deb\nURIs: file:{dir}\nSuites: ./\nTrusted: yes\n"
            ),
        ),
        PackageKind::Rpm => (
            "/etc/yum.repos.d/provision.repo",
            format!(
                "# Packages that came with the bundle. Not signed: root alone writes there, and every digest was checked.\n\
                 [provision]\nname=provision\nbaseurl=file://{dir}\nenabled=0\ngpgcheck=0\nrepo_gpgcheck=0\nmetadata_expire=1\n"
            ),
        ),
    }
}
