//! The data of `bundle inspect`. Programs read its JSON: within one format, fields are added and never changed.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::delta::DeltaContents;
use crate::bundle::documents::licences::{Labels, LicenceBasis, licence};
use crate::bundle::scan::is_of_scan;
use crate::bundle::store::manifest::{Artifact, ArtifactKind, BundleManifest, Verified};
use crate::core::Digest;
use crate::inventory::Arch;

/// The version of the JSON that `bundle inspect --format json` writes.
pub const INSPECT_FORMAT: u32 = 1;

/// The contents of a bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Contents {
    /// [`INSPECT_FORMAT`] at the time of writing.
    pub format_version: u32,
    /// The Kubernetes version the bundle is for.
    pub kubernetes: String,
    /// The digest of `bundle.json`.
    pub bundle: Digest,
    /// The digest of the lock it was built from.
    pub lock: Digest,
    /// The sums of all artifacts.
    pub totals: Totals,
    /// The sums of each kind, in the order of the manifest.
    pub by_kind: Vec<Group>,
    /// The sums of each architecture.
    pub by_arch: Vec<Group>,
    /// Every artifact, in the order of the manifest.
    pub artifacts: Vec<Entry>,
    /// For a delta, its own blobs. The other fields describe the merged bundle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delta: Option<DeltaContents>,
}

/// Sums. Sizes are in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// The number of artifacts.
    pub artifacts: usize,
    /// The number of different blobs.
    pub blobs: usize,
    /// The sum of the artifacts' sizes.
    pub size: u64,
    /// The sum of the different blobs' sizes, which is the space on disk: a shared blob is stored once.
    pub stored: u64,
}

/// The sums of a group of artifacts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Group {
    /// The name of the kind or architecture.
    pub name: String,
    /// The sums; `stored` counts a shared blob once for each group.
    #[serde(flatten)]
    pub totals: Totals,
}

/// One artifact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// Its kind.
    pub kind: ArtifactKind,
    /// Its name; for an image the full name with tag.
    pub name: String,
    /// Its version.
    pub version: String,
    /// Its architecture; `None` when it fits all architectures.
    pub arch: Option<Arch>,
    /// Its digest.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
    /// The URL or path that it came from.
    pub source: String,
    /// An SPDX licence expression, or `NOASSERTION`.
    pub licence: String,
    /// The source of the licence.
    pub licence_basis: LicenceBasis,
    /// The text of the image's label, when it is not an SPDX expression.
    pub licence_said: Option<String>,
    /// How it was verified upstream, as in `bundle.json`.
    pub verified: Verified,
    /// The same as text for people.
    pub verified_how: String,
    /// The number of files in an archive.
    pub members: usize,
}

/// Collects the contents of a bundle.
#[must_use]
pub fn contents(manifest: &BundleManifest, labels: &Labels) -> Contents {
    let entry = |a: &Artifact| {
        let licence = licence(a, labels);
        Entry {
            kind: a.kind,
            name: a.name.clone(),
            version: a.version.clone(),
            arch: a.arch,
            digest: a.digest.clone(),
            size: a.size,
            source: a.source.clone(),
            licence: licence.or_no_assertion().to_owned(),
            licence_basis: licence.basis,
            licence_said: licence.said,
            verified_how: if is_of_scan(a) { "added by the scan".into() } else { how(&a.verified) },
            verified: a.verified.clone(),
            members: a.members.len(),
        }
    };
    Contents {
        format_version: INSPECT_FORMAT,
        delta: None,
        kubernetes: manifest.kubernetes.clone(),
        bundle: Digest::of(manifest.to_canonical_json().as_bytes()),
        lock: manifest.lock.clone(),
        totals: totals(&manifest.artifacts.iter().collect::<Vec<_>>()),
        by_kind: groups(manifest, |a| (a.kind as usize, kind_name(a.kind))),
        by_arch: groups(manifest, |a| (a.arch.map_or(usize::MAX, |arch| arch as usize), a.arch_name().to_owned())),
        artifacts: manifest.artifacts.iter().map(entry).collect(),
    }
}

/// How an artifact was verified, as text for people.
fn how(verified: &Verified) -> String {
    match verified {
        Verified::ChecksumFile { .. } => "upstream checksum".into(),
        Verified::RegistryDigest => "registry digest".into(),
        Verified::SignedRepository { .. } => "signed repository".into(),
        Verified::SignedPackage { .. } => "signed package".into(),
        Verified::UpstreamSignature { scheme, .. } => format!("upstream signature ({})", scheme.as_str()),
        Verified::LockOnly => "lock alone".into(),
    }
}

/// The name of a kind: `binary`, `archive`, `image` ...
pub(super) fn kind_name(kind: ArtifactKind) -> String {
    format!("{kind:?}").to_lowercase()
}

fn groups(manifest: &BundleManifest, of: impl Fn(&Artifact) -> (usize, String)) -> Vec<Group> {
    let mut groups: BTreeMap<(usize, String), Vec<&Artifact>> = BTreeMap::new();
    for artifact in &manifest.artifacts {
        groups.entry(of(artifact)).or_default().push(artifact);
    }
    groups.into_iter().map(|((_, name), members)| Group { name, totals: totals(&members) }).collect()
}

fn totals(artifacts: &[&Artifact]) -> Totals {
    let mut seen = BTreeSet::new();
    let mut totals = Totals { artifacts: artifacts.len(), ..Totals::default() };
    for artifact in artifacts {
        totals.size = totals.size.saturating_add(artifact.size);
        for blob in &artifact.blobs {
            if seen.insert(&blob.digest) {
                totals.stored = totals.stored.saturating_add(blob.size);
            }
        }
    }
    totals.blobs = seen.len();
    totals
}

/// A size for people: `512 B`, `1.5 MB`.
pub(crate) fn human(bytes: u64) -> String {
    let units = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    let mut unit = 0;
    let mut scale = 1_u64;
    while unit + 1 < units.len() && bytes / scale >= 1000 {
        scale *= 1000;
        unit += 1;
    }
    if unit == 0 {
        return format!("{bytes} B");
    }
    // The second digit after the point is cut off and not rounded, so a size is never shown larger than it is.
    format!("{}.{} {}", bytes / scale, bytes % scale / (scale / 10), units[unit])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle::sample::manifest;

    #[test]
    fn blob_shared_by_two_artifacts_is_counted_once() {
        let mut manifest = manifest();
        let shared = manifest.artifacts[2].blobs[0].clone();
        manifest.artifacts[0].blobs.push(shared);
        manifest.artifacts[1].arch = Some(Arch::Arm64);
        let c = contents(&manifest, &Labels::new());
        assert_eq!(c.totals, Totals { artifacts: 7, blobs: 7, size: 7000, stored: 7000 });
        let kinds: Vec<(&str, u64)> = c.by_kind.iter().map(|g| (g.name.as_str(), g.totals.stored)).collect();
        assert_eq!(kinds[..3], [("binary", 2000), ("archive", 1000), ("image", 1000)]);
        let arches: Vec<(&str, usize)> = c.by_arch.iter().map(|g| (g.name.as_str(), g.totals.artifacts)).collect();
        assert_eq!(arches, [("amd64", 4), ("arm64", 1), ("any", 2)]);
    }

    #[test]
    fn byte_sizes_are_formatted_with_decimal_units() {
        for (bytes, text) in [
            (0, "0 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (1_999_999, "1.9 MB"),
            (999_999_999, "999.9 MB"),
            (1 << 60, "1.1 EB"),
            (u64::MAX, "18.4 EB"),
        ] {
            assert_eq!(human(bytes), text);
        }
    }
}
