//! The lock file: the digest of everything that a bundle will contain. It is TOML, sorted and deterministic, and
//! belongs in git.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::{Datelike as _, NaiveDate};
use serde::{Deserialize, Serialize};

use crate::bundle::os_packages::LockedPackage;
pub(in crate::bundle) use crate::bundle::store::manifest::PATH;
use crate::bundle::store::manifest::{ArtifactKind, ChainStep, LockedGit, NamedImage, arch_name, is_zero};
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::image::ImageName;
use crate::core::limits;
use crate::inventory::{Arch, SignatureScheme};

/// The version of the lock format.
pub const LOCK_FORMAT: u32 = 1;

/// The `source` for a local path.
pub(in crate::bundle) fn path_source(path: &Path) -> String {
    format!("{PATH}{}", path.display())
}

/// A lock file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    /// [`LOCK_FORMAT`] at the time of writing.
    pub format_version: u32,
    /// The Kubernetes version without a leading `v`.
    pub kubernetes: String,
    /// The serial number: see [`Lock::number`]. 0 in locks of earlier versions.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub serial: u64,
    /// The name of the cluster that it was created for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The digest of the settings from which all packages were resolved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package_inputs: Option<Digest>,
    /// Files.
    #[serde(rename = "file", default)]
    pub files: Vec<LockedFile>,
    /// Images.
    #[serde(rename = "image", default)]
    pub images: Vec<LockedImage>,
    /// Releases of charts.
    #[serde(rename = "chart", default, skip_serializing_if = "Vec::is_empty")]
    pub charts: Vec<LockedChart>,
    /// Raw manifests.
    #[serde(rename = "manifest", default, skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<LockedManifest>,
    /// git repositories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub git: Vec<LockedGit>,
    /// Packages of the operating system.
    #[serde(rename = "package", default, skip_serializing_if = "Vec::is_empty")]
    pub packages: Vec<LockedPackage>,
    /// Signatures by the upstream projects of files and images. They were verified when they were locked.
    #[serde(rename = "signature", default, skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<LockedSignature>,
    /// The versions of Kubernetes that an upgrade passes through, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<ChainStep>,
}

/// A locked signature by an upstream project.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedSignature {
    /// The name of the file, or the full name of the image.
    pub name: String,
    /// The architecture of the file; `None` for an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arch: Option<Arch>,
    /// Its format.
    pub scheme: SignatureScheme,
    /// The key that created it: the digest of a cosign key, the id of a minisign key, the fingerprint of an OpenPGP
    /// key.
    pub key: String,
    /// The digest of what is signed: of the file, or of the image's index or manifest.
    pub signed: Digest,
    /// The digest of the signature's file, or of the manifest that contains a cosign signature.
    pub sha256: Digest,
    /// The URL of the signature.
    pub url: String,
    /// For the keyless signature of a file: the Sigstore bundle. It may come from several requests, whose answers vary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<String>,
}

/// A locked chart of one release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedChart {
    /// The name of the release.
    pub name: String,
    /// The namespace of the release.
    pub namespace: String,
    /// The name of the chart.
    pub chart: String,
    /// The version of the chart.
    pub version: String,
    /// The digest of the packaged chart.
    pub sha256: Digest,
    /// The URL of the packaged chart, `oci://REGISTRY/PATH/NAME`, or `path:` and a path relative to the inventory.
    pub source: String,
    /// The digest of the chart's OCI manifest, when the chart comes from a registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<Digest>,
    /// The URL of the repository's index. Locks of earlier versions have it only when the index contains the chart's
    /// digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index_url: Option<String>,
    /// Whether the index has no digest of the chart. Then only this lock pins the chart.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub index_without_digest: bool,
    /// The digest of the settings that determine the images, such as the values and the Kubernetes version.
    pub inputs: Digest,
    /// The full names of the images in the rendered chart.
    pub images: Vec<String>,
    /// The API versions that its objects define.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apis: Vec<String>,
    /// What refers to each image. Locks of earlier versions do not have it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named: Vec<NamedImage>,
}

/// A locked file of Kubernetes objects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedManifest {
    /// Its name in the inventory.
    pub name: String,
    /// Its digest.
    pub sha256: Digest,
    /// Its URL, or `path:` and a path relative to the inventory.
    pub source: String,
    /// The digest of the inventory's settings that determine the images.
    pub inputs: Digest,
    /// The full names of the images in the file.
    pub images: Vec<String>,
    /// The API versions that its objects define.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apis: Vec<String>,
    /// The custom resources that a manifest has objects of, as `group/version/kind`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// What refers to each image. Locks of earlier versions do not have it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named: Vec<NamedImage>,
}

/// A locked file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedFile {
    /// Binary or archive.
    pub kind: ArtifactKind,
    /// Its name, like `kubeadm` or `containerd`.
    pub name: String,
    /// Its version without a leading `v`.
    pub version: String,
    /// Its architecture.
    pub arch: Arch,
    /// Its digest.
    pub sha256: Digest,
    /// The URL of the file.
    pub url: String,
    /// The URL of its checksum; `None` when upstream publishes none and only this lock pins the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum_url: Option<String>,
}

/// A locked image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedImage {
    /// Its full name with tag or digest.
    pub name: String,
    /// The digest that the registry returned for the tag when it was locked: of an index or of a manifest.
    pub digest: Digest,
    /// The size of the index in bytes, when the name contains the digest of the index. The bundle then includes the
    /// index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index_size: Option<u64>,
    /// For the image of an archive: `path:` and its path, relative to the inventory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The digest of the manifest for each architecture. An OCI artifact has one, for `any`.
    pub manifests: BTreeMap<String, Digest>,
}

impl LockedImage {
    /// Whether it is an image or an OCI artifact.
    #[must_use]
    pub fn kind(&self) -> ArtifactKind {
        if self.manifests.contains_key(arch_name(None)) { ArtifactKind::Oci } else { ArtifactKind::Image }
    }

    /// The digest of the index, when the name contains it. It is returned for locks of earlier versions too, which have
    /// no `index_size`.
    #[must_use]
    pub fn pinned_index(&self) -> Option<Digest> {
        let pinned = ImageName::of(&self.name).pinned()?;
        self.manifests.values().all(|m| *m != pinned).then_some(pinned)
    }
}

impl Lock {
    /// A lock of these files and images alone.
    pub(in crate::bundle) fn of(kubernetes: &str, files: Vec<LockedFile>, images: Vec<LockedImage>) -> Self {
        let (charts, manifests, git, packages, signatures, chain) = Default::default();
        let (format_version, kubernetes) = (LOCK_FORMAT, kubernetes.trim_start_matches('v').to_owned());
        Self {
            format_version,
            kubernetes,
            serial: 0,
            cluster: None,
            package_inputs: None,
            files,
            images,
            charts,
            manifests,
            git,
            packages,
            signatures,
            chain,
        }
    }

    /// Sets the serial number: that of `old` when nothing else differs, and otherwise a higher one. It starts with the
    /// date, like 2027013100, so it also increases when the old lock is lost.
    pub fn number(&mut self, old: Option<&Self>, today: NaiveDate) {
        let last = old.map_or(0, |old| old.serial);
        self.serial = last;
        if last != 0 && old == Some(&*self) {
            return;
        }
        let date = u64::try_from(today.year()).unwrap_or(0) * 10_000 + u64::from(today.month() * 100 + today.day());
        self.serial = last.saturating_add(1).max(date * 100);
    }

    /// The text of the lock file, sorted.
    pub fn to_toml(&self) -> Result<String> {
        let mut sorted = self.clone();
        sorted.sort();
        let body = toml::to_string(&sorted).context(|| "failed to write the lock".into())?;
        Ok(format!(
            "# Created by `provision bundle lock`. Keep it in git; `provision bundle build` builds the bundle from it.\n{body}"
        ))
    }

    /// Sorts all parts in the order of the lock file.
    pub(in crate::bundle) fn sort(&mut self) {
        self.files.sort_by(|a, b| (a.kind, &a.name, a.arch).cmp(&(b.kind, &b.name, b.arch)));
        self.images.sort_by(|a, b| a.name.cmp(&b.name));
        self.charts.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
        self.manifests.sort_by(|a, b| a.name.cmp(&b.name));
        self.packages.sort_by(|a, b| (a.kind, &a.os, &a.name, a.arch).cmp(&(b.kind, &b.os, &b.name, b.arch)));
        self.git.sort();
        self.signatures.sort();
    }

    /// The digest of the lock, which is also in the `bundle.json` of a bundle built from it.
    pub fn digest(&self) -> Result<Digest> {
        Ok(Digest::of(self.to_toml()?.as_bytes()))
    }

    /// Reads a lock file.
    pub fn load(path: &Path) -> Result<Self> {
        let text = limits::read(path, limits::LOCK).and_then(crate::core::text::decode).map_err(|e| {
            Error::invalid(format!("failed to read the lock {}", path.display()))
                .source(e)
                .hint("create one with `provision bundle lock`")
        })?;
        Self::from_toml(&text, &path.display().to_string())
    }

    /// Parses the text of a lock; `shown` names the lock in errors.
    pub fn from_toml(text: &str, shown: &str) -> Result<Self> {
        let broken = || Error::invalid(format!("the lock {shown} is broken"));
        limits::check_toml(text).map_err(|e| broken().source(e))?;
        let lock: Self = toml::from_str(text).map_err(|e| {
            // The error quotes a line, which can be the whole file.
            if text.lines().any(|line| line.len() > 4096) { broken().source(e.message()) } else { broken().source(e) }
        })?;
        if lock.format_version > LOCK_FORMAT {
            return Err(Error::invalid(format!("the lock {shown} has format {}", lock.format_version))
                .hint("a newer provision created it: use that version"));
        }
        Ok(lock)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(kubernetes: &str) -> Lock {
        let text = format!("format_version = 1\nkubernetes = \"{kubernetes}\"\n");
        Lock::from_toml(&text, "lock").unwrap_or_else(|e| panic!("{e}"))
    }

    #[test]
    fn lock_serial_number_increases_with_each_change() {
        let day = |day| NaiveDate::from_ymd_opt(2027, 1, day).unwrap_or_default();
        let numbered = |kubernetes: &str, old: Option<&Lock>, today| {
            let mut new = lock(kubernetes);
            new.number(old, today);
            new
        };
        let first = numbered("1.36.2", None, day(31));
        assert_eq!(first.serial, 2_027_013_100);
        assert_eq!(numbered("1.36.2", Some(&first), day(31)).serial, first.serial);
        assert_eq!(numbered("1.36.3", Some(&first), day(31)).serial, first.serial + 1);
        // The clock of the machine is behind.
        assert_eq!(numbered("1.36.3", Some(&first), day(1)).serial, first.serial + 1);
        // A lock of an earlier version has no number.
        assert_eq!(numbered("1.36.2", Some(&lock("1.36.2")), day(31)).serial, first.serial);
    }
}
