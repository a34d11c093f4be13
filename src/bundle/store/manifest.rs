//! `bundle.json`, the manifest of a bundle. [`BundleManifest::to_canonical_json`] writes its only valid form.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::core::digest::Digest;
use crate::core::error::{Error, Result};
use crate::core::image::ImageName;
use crate::inventory::{Arch, SignatureScheme};

/// The version of `bundle.json` that this program writes, and the newest that it reads.
pub const BUNDLE_FORMAT: u32 = 1;

/// The content of `bundle.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BundleManifest {
    /// [`BUNDLE_FORMAT`] at the time of writing.
    pub format_version: u32,
    /// The Kubernetes version of the bundle, like "1.36.2".
    pub kubernetes: String,
    /// The digest of the lock that the bundle was built from.
    pub lock: Digest,
    /// The serial number of the lock. A newer bundle has a higher one. 0 in bundles of earlier versions.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub serial: u64,
    /// All artifacts, sorted by kind, name, version and architecture.
    pub artifacts: Vec<Artifact>,
    /// The charts and raw manifests to install on the cluster, with the images that they need.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addons: Vec<Addon>,
    /// The git repositories with their commits, sorted by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub git: Vec<LockedGit>,
    /// The versions of Kubernetes that an upgrade passes through, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<ChainStep>,
}

/// A chart or raw manifest of the inventory to install on the cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Addon {
    /// [`ArtifactKind::Chart`] or [`ArtifactKind::Manifest`].
    pub kind: ArtifactKind,
    /// The namespace of a release; empty for a manifest.
    pub namespace: String,
    /// The name of the release or manifest.
    pub name: String,
    /// The version of the chart; empty for a manifest.
    pub version: String,
    /// The digest of the chart or file.
    pub digest: Digest,
    /// The digest of the settings that determine the images below, such as the values and the Kubernetes version.
    pub inputs: Digest,
    /// The full names of the images it needed when it was locked, sorted.
    pub images: Vec<String>,
    /// The API versions that its objects define, in the format of helm's `--api-versions`: `group/version` and
    /// `group/version/kind`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apis: Vec<String>,
    /// The custom resources that a manifest has objects of, as `group/version/kind`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// What refers to each image, sorted. Bundles of earlier versions do not have it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named: Vec<NamedImage>,
}

/// A version of Kubernetes that an upgrade passes through. Its programs have names like `kubeadm-v1.35.6`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainStep {
    /// The version without a leading `v`.
    pub kubernetes: String,
    /// The full names of its images that the bundle's own version does not need.
    pub images: Vec<String>,
    /// Those of its other images.
    pub shared: Vec<String>,
}

/// A locked git repository.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedGit {
    /// Its name in the inventory.
    pub name: String,
    /// Its URL.
    pub url: String,
    /// The digest of its file in the bundle.
    pub sha256: Digest,
    /// The id of the commit or annotated tag, by the full name of each branch and tag.
    pub refs: BTreeMap<String, String>,
}

/// A reference to an image in a chart, manifest or inventory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NamedImage {
    /// Its full name. A dismissed string that is not a valid name is stored as it is written.
    pub image: String,
    /// The kind of the reference.
    pub by: NamedBy,
    /// The kind and name of the object with the reference, or a description of another origin.
    pub object: String,
    /// The path of the field in the object.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub field: String,
    /// The reason that the inventory gives for dismissing it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The kind of a reference to an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NamedBy {
    /// The image of a container in a pod or pod template.
    Container,
    /// The inventory's `images`.
    Inventory,
    /// A string outside of containers that looks like an image.
    Possible,
    /// An entry of `bundles/charts.toml`, for an image that an operator starts although no object names it.
    Table,
    /// Any of the above, dismissed by the inventory's `ignore_images`.
    Dismissed,
}

impl NamedBy {
    /// Whether a bundle must contain the image. Other images are included only when their registry has them.
    #[must_use]
    pub fn is_certain(self) -> bool {
        matches!(self, Self::Container | Self::Inventory)
    }
}

impl fmt::Display for NamedImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.object)?;
        if self.field.is_empty() { Ok(()) } else { write!(f, " at {}", self.field) }
    }
}

/// The kind of an artifact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ArtifactKind {
    /// A single executable, like kubeadm.
    Binary,
    /// A tar archive (gzip) of executables, like containerd's release.
    Archive,
    /// A container image.
    Image,
    /// A Helm chart.
    Chart,
    /// A file of Kubernetes objects.
    Manifest,
    /// A package of the operating system (deb, rpm), or an index of such packages.
    Package,
    /// A git repository.
    Git,
    /// Any other file.
    File,
    /// A signature by an upstream project: of a file, with the name of that file, or of an image, with the name that
    /// cosign uses.
    Signature,
    /// An OCI artifact that is no image, like a model. A registry serves it, and no node imports it.
    #[serde(rename = "artifact")]
    Oci,
}

impl ArtifactKind {
    /// Whether it comes from a registry, and keeps its name and its manifest.
    #[must_use]
    pub fn is_of_registry(self) -> bool {
        matches!(self, Self::Image | Self::Oci)
    }
}

/// One artifact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Artifact {
    /// Its kind.
    pub kind: ArtifactKind,
    /// Its name, like `kubeadm`, `containerd` or `cni-plugins`; for an image the full name with tag
    /// (`registry.k8s.io/pause:3.10`).
    pub name: String,
    /// Its version without a leading `v`; for an image its tag.
    pub version: String,
    /// Its architecture; `None` for artifacts that fit all architectures, like charts and manifests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arch: Option<Arch>,
    /// The digest of the file; for an image that of its manifest for one architecture.
    pub digest: Digest,
    /// The size of the file in bytes; for an image the sum of its blobs.
    pub size: u64,
    /// The URL or path that it came from.
    pub source: String,
    /// How it was verified against its upstream.
    pub verified: Verified,
    /// The digest of its OCI manifest in `index.json`. For an image it is equal to `digest`.
    pub manifest: Digest,
    /// All its blobs: the file itself, or an image's manifest, config and layers, and the index when the image's name
    /// contains its digest.
    pub blobs: Vec<BlobRef>,
    /// The regular files inside an archive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Member>,
}

impl Artifact {
    /// Whether it comes from a file beside the inventory.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.source.starts_with(PATH)
    }

    /// The digest in an image's name: that of its manifest, or of an index that lists the manifest.
    #[must_use]
    pub fn pinned(&self) -> Option<Digest> {
        ImageName::of(&self.name).pinned().filter(|_| self.kind == ArtifactKind::Image)
    }

    /// The index whose digest is in the image's name. The bundle has it in addition to the manifest.
    #[must_use]
    pub fn index(&self) -> Option<&BlobRef> {
        let pinned = self.pinned().filter(|p| *p != self.digest)?;
        self.blobs.iter().find(|b| b.digest == pinned)
    }

    /// The blobs that a container runtime imports: all except the index, which only a registry needs.
    pub fn imported(&self) -> impl Iterator<Item = &BlobRef> {
        let index = self.index();
        self.blobs.iter().filter(move |b| Some(*b) != index)
    }

    /// Its architecture as text; `any` when it fits all.
    #[must_use]
    pub fn arch_name(&self) -> &'static str {
        arch_name(self.arch)
    }
}

/// An architecture as text; `any` for `None`.
pub(in crate::bundle) fn arch_name(arch: Option<Arch>) -> &'static str {
    arch.map_or("any", Arch::as_str)
}

/// A blob in `blobs/sha256/`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BlobRef {
    /// Its digest.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
    /// Its OCI media type.
    pub media_type: String,
}

/// A regular file inside an archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// Its path inside the archive, without a leading `./`.
    pub path: String,
    /// Its digest.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
    /// Its file mode, like 0o755.
    pub mode: u32,
}

/// How an artifact was verified against its upstream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "by", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Verified {
    /// By a checksum file that upstream publishes.
    ChecksumFile {
        /// Its URL.
        url: String,
    },
    /// By the digest in the manifest that the registry returned.
    RegistryDigest,
    /// By the signed metadata of a package repository. The signature was verified when the package was locked.
    SignedRepository {
        /// The fingerprint of the key that signed the metadata.
        key: String,
        /// The URL of the signed metadata.
        release: String,
    },
    /// By the signature inside an rpm package. It was verified when the package was locked.
    SignedPackage {
        /// The fingerprint of the key that signed the package.
        key: String,
        /// The URL of the repository's metadata, which are not signed.
        release: String,
    },
    /// By a signature of the upstream project, which the bundle contains. It was verified when the artifact was locked.
    UpstreamSignature {
        /// Its format.
        scheme: SignatureScheme,
        /// The key that created it, as in the lock.
        key: String,
        /// The signed digest: that of the artifact, or of the index that lists an image's manifest.
        signed: Digest,
        /// The digest of the artifact that contains the signature.
        signature: Digest,
    },
    /// By nothing: upstream publishes neither a checksum nor a signature. Only the lock pins it.
    LockOnly,
}

impl BundleManifest {
    /// Parses a `bundle.json`; `shown` names it in errors.
    ///
    /// Errors (`Invalid`): invalid JSON, a newer format, a form that is not the canonical one, sizes with a sum of more
    /// than 2^60 bytes.
    pub fn from_json(text: &str, shown: &str) -> Result<Self, Error> {
        crate::core::limits::check_json(text.as_bytes()).map_err(|e| Error::beyond(shown, e))?;
        let manifest: Self =
            serde_json::from_str(text).map_err(|e| Error::invalid(format!("{shown} is broken")).source(e))?;
        if manifest.format_version > BUNDLE_FORMAT {
            return Err(Error::invalid(format!("{shown} has format {}", manifest.format_version))
                .hint("a newer provision created it: use that version"));
        }
        if manifest.to_canonical_json() != text {
            return Err(Error::invalid(format!("{shown} is not in its canonical form: it was edited"))
                .hint("copy the bundle again from its medium"));
        }
        let sizes = manifest.artifacts.iter().flat_map(|a| {
            let (blobs, members) = (a.blobs.iter().map(|b| b.size), a.members.iter().map(|m| m.size));
            blobs.chain(members).chain([a.size])
        });
        // With this limit, later sums of these sizes cannot overflow.
        let total = sizes.fold(0_u64, u64::saturating_add);
        if total > 1 << 60 {
            return Err(Error::invalid(format!("{shown} has sizes that are larger than any disk")));
        }
        Ok(manifest)
    }

    /// The canonical form: keys in the order of the types, an indent of two spaces, a final newline, artifacts sorted.
    #[must_use]
    pub fn to_canonical_json(&self) -> String {
        let mut sorted = self.clone();
        sorted
            .artifacts
            .sort_by(|a, b| (a.kind, &a.name, &a.version, a.arch).cmp(&(b.kind, &b.name, &b.version, b.arch)));
        sorted.addons.sort();
        // The serialization of plain structs cannot fail.
        let mut text = serde_json::to_string_pretty(&sorted).unwrap_or_default();
        text.push('\n');
        text
    }

    /// The digest of `bundle.json`.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest::of(self.to_canonical_json().as_bytes())
    }

    /// Finds an artifact by kind, name and architecture. An artifact without an architecture fits all of them.
    #[must_use]
    pub fn find(&self, kind: ArtifactKind, name: &str, arch: Arch) -> Option<&Artifact> {
        self.artifacts.iter().find(|a| a.kind == kind && a.name == name && a.arch.is_none_or(|a| a == arch))
    }
}

/// The prefix of a local path in the `source` of a part.
pub(in crate::bundle) const PATH: &str = "path:";

/// Whether a bundle or lock has no serial number.
pub(in crate::bundle) fn is_zero(serial: &u64) -> bool {
    *serial == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle::sample::manifest;

    /// Earlier versions stored an architecture for charts. Such a bundle is read unchanged, so its signature stays
    /// valid.
    #[test]
    fn older_manifest_with_chart_architecture_keeps_its_digest() -> Result<(), Error> {
        let mut old = manifest();
        assert!(!old.to_canonical_json().contains("\"arch\": null"));
        assert_eq!(BundleManifest::from_json(&old.to_canonical_json(), "new")?.digest(), old.digest());
        old.artifacts.iter_mut().for_each(|a| a.arch = Some(Arch::Amd64));
        let read = BundleManifest::from_json(&old.to_canonical_json(), "old")?;
        assert_eq!(read.digest(), old.digest());
        assert!(read.find(ArtifactKind::Chart, "ingress", Arch::Arm64).is_none());
        assert!(manifest().find(ArtifactKind::Chart, "ingress", Arch::Arm64).is_some());
        assert!(manifest().find(ArtifactKind::Binary, "kubeadm", Arch::Arm64).is_none());
        Ok(())
    }
}
