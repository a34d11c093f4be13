//! Verifies that a bundle is undamaged, and that it contains what an inventory needs.

use std::collections::BTreeMap;

use futures::StreamExt as _;

use super::manifest::{Artifact, ArtifactKind, BundleManifest};
use super::reader::Bundle;
use super::references::reached;
use crate::bundle::documents::files::document_problems;
use crate::bundle::form::promised;
use crate::bundle::lock::requirements::wanted;
use crate::bundle::os_packages::missing_packages;
use crate::core::blob::Blob;
use crate::core::error::{Context as _, Error, Result};
use crate::core::hash::hash_blob;
use crate::core::{Digest, Event, Sink};
use crate::inventory::{Arch, EtcdMode, Inventory, RegistryMode};

impl Bundle {
    /// Hashes all blobs on all processors, and checks `index.json`, the bills of materials and the provenance. The
    /// error lists all problems, and for a split bundle the damaged volumes. The blobs that a delta omits may be missing.
    pub async fn verify(&self, sink: &dyn Sink) -> Result<()> {
        let found = reached(self);
        let mut problems = found.problems;
        let mut wanted: BTreeMap<Digest, Option<u64>> = found.blobs;
        wanted
            .retain(|digest, size| self.omitted(digest).is_none_or(|omitted| size.is_some_and(|size| size != omitted)));
        // Blobs without a reference are hashed too: a blob's content must always match its name.
        for digest in self.contents.files.keys().filter_map(|name| promised(name)) {
            wanted.entry(digest).or_insert(None);
        }
        let total: u64 = wanted.keys().filter_map(|d| self.contents.blob(d)).map(Blob::size).sum();
        let step = "verify/-/blobs".to_owned();
        sink.event(&Event::StepStarted {
            step: step.clone(),
            host: "-".into(),
            title: format!("hash {} blobs again", wanted.len()),
        });
        let begun = std::time::Instant::now();
        let parallel = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
        let checks = wanted.iter().map(|(digest, size)| check(self.contents.blob(digest), digest, *size));
        let mut done = 0;
        let mut results = futures::stream::iter(checks).buffer_unordered(parallel);
        while let Some(result) = results.next().await {
            match result {
                Ok(size) => done += size,
                Err(problem) => problems.push(problem),
            }
            sink.event(&Event::Progress { step: step.clone(), done, total });
        }
        let whole = problems.is_empty() && self.delta.is_none();
        problems.extend(document_problems(self, whole).await);
        problems.sort();
        problems.dedup();
        let outcome = if problems.is_empty() {
            crate::core::Outcome::Unchanged
        } else {
            crate::core::Outcome::Failed { error: format!("{} problems", problems.len()) }
        };
        sink.event(&Event::StepEnded { step, host: "-".into(), outcome, seconds: begun.elapsed().as_secs_f64() });
        if problems.is_empty() {
            return Ok(());
        }
        let error =
            Error::invalid(format!("the bundle {} is damaged:\n  {}", self.place().display(), problems.join("\n  ")))
                .hint("copy it again from its medium, or build it again");
        match self.contents.volumes.clone() {
            Some(set) => {
                let blamed = tokio::task::spawn_blocking(move || set.blame(error)).await;
                Err(blamed.context(|| "failed to hash the volumes".into())?)
            }
            None => Err(error),
        }
    }
}

async fn check(blob: Option<&Blob>, digest: &Digest, size: Option<u64>) -> std::result::Result<u64, String> {
    let blob = blob.ok_or_else(|| format!("{digest} is missing"))?;
    if size.is_some_and(|s| s != blob.size()) {
        return Err(format!("{digest} has {} bytes, {} expected ({blob})", blob.size(), size.unwrap_or_default()));
    }
    let found = hash_blob(blob).await.map_err(|e| {
        let cause = std::error::Error::source(&e).map(|s| format!(": {s}")).unwrap_or_default();
        format!("{e}{cause}")
    })?;
    if found == *digest { Ok(blob.size()) } else { Err(format!("{digest} hashes to {found} ({blob})")) }
}

/// Returns a description when an archive of etcd 3.6 or later lacks etcdutl, which is needed to check and restore
/// snapshots. The etcdctl of these versions cannot do it.
fn lacks_etcdutl(archive: &Artifact) -> Option<String> {
    if archive.name != "etcd" || archive.members.iter().any(|m| m.path.rsplit('/').next() == Some("etcdutl")) {
        return None;
    }
    let mut numbers = archive.version.split('.').map(|n| n.parse::<u32>().unwrap_or(0));
    let (major, minor) = (numbers.next()?, numbers.next()?);
    ((major, minor) >= (3, 6)).then(|| {
        let (version, arch) = (&archive.version, archive.arch_name());
        format!("etcdutl in the archive of etcd {version} for {arch}: its etcdctl cannot check or restore snapshots")
    })
}

/// What a node of this architecture needs for an image and the bundle does not have; `None` when the image is complete.
///
/// The container runtime finds an imported image by its name. From a registry, a node requests the digest in the name.
/// When that is the digest of an index, the bundle needs the index too.
pub(in crate::bundle) fn lacks_image(
    inv: &Inventory,
    manifest: &BundleManifest,
    name: &str,
    arch: Arch,
) -> Option<String> {
    let found = manifest.find(ArtifactKind::Image, name, arch);
    let Some(found) = found else {
        // A pod may mount an artifact.
        return (!has_artifact(manifest, name)).then(|| format!("image {name} for {}", arch.as_str()));
    };
    let pinned = found.pinned().filter(|p| *p != found.digest && found.index().is_none())?;
    (inv.registry.mode != RegistryMode::Preload).then(|| {
        let by = "which nodes request from the registry";
        format!("the index {pinned} of image {name} for {}, {by}", arch.as_str())
    })
}

fn has_artifact(manifest: &BundleManifest, name: &str) -> bool {
    manifest.artifacts.iter().any(|artifact| artifact.kind == ArtifactKind::Oci && artifact.name == name)
}

/// Lists the images of kubeadm's patches that the bundle does not contain. They are not part of [`closure`], because a
/// running cluster may have them from elsewhere.
#[must_use]
pub fn missing_patch_images(inv: &Inventory, manifest: &BundleManifest) -> Vec<String> {
    let lacks = |image: String| inv.cluster.arch.iter().find_map(|arch| lacks_image(inv, manifest, &image, *arch));
    inv.kubeadm.patch_images().filter_map(lacks).collect()
}

/// Lists what the inventory needs and the bundle does not contain; empty when the bundle is sufficient. Pure.
#[must_use]
pub fn closure(inv: &Inventory, manifest: &BundleManifest) -> Vec<String> {
    let mut missing = Vec::new();
    let version = inv.cluster.version.trim_start_matches('v');
    if manifest.kubernetes != version {
        missing.push(format!("Kubernetes {version} (the bundle is for {})", manifest.kubernetes));
    }
    let wanted = match wanted(inv) {
        Ok(wanted) => wanted,
        Err(error) => return vec![error.to_string()],
    };
    for file in wanted.files {
        match manifest.find(file.kind, &file.name, file.arch) {
            // A bundle outlives the release that has built it, and nodes may run the program of that one.
            Some(_) if file.name == "provision" => {}
            Some(found) if found.version == file.version || file.earlier.contains(&found.version) => {
                missing.extend(lacks_etcdutl(found))
            }
            Some(found) => missing.push(format!(
                "{} {} for {} (it has {})",
                file.name,
                file.version,
                file.arch.as_str(),
                found.version
            )),
            None => missing.push(format!("{} {} for {}", file.name, file.version, file.arch.as_str())),
        }
    }
    let listed: Vec<String> = inv.images.all().chain(crate::bundle::lock::requirements::own_images(inv)).collect();
    let is_only_of_patch =
        |image: &String| !listed.contains(image) && inv.kubeadm.patch_images().any(|own| own == *image);
    let mut named = vec!["kube-apiserver", "kube-controller-manager", "kube-scheduler", "pause"];
    if inv.etcd.mode == EtcdMode::Stacked {
        named.push("etcd");
    }
    for (phase, name) in [("addon/kube-proxy", "kube-proxy"), ("addon/coredns", "coredns")] {
        if !inv.kubeadm.skip_phases.iter().any(|p| p == phase || p == "addon") {
            named.push(name);
        }
    }
    for arch in &inv.cluster.arch {
        let lacks = |image: &str| lacks_image(inv, manifest, image, *arch);
        let has_former = |image: &str| {
            crate::bundle::lock::requirements::former_default(inv, image).is_some_and(|old| lacks(old).is_none())
        };
        let needed = wanted.images.iter().filter(|image| !is_only_of_patch(image));
        missing.extend(needed.filter(|image| !has_former(image)).filter_map(|image| lacks(image)));
        let images: Vec<&str> = manifest
            .artifacts
            .iter()
            .filter(|a| a.kind == ArtifactKind::Image && a.arch == Some(*arch))
            .map(|a| a.name.as_str())
            .collect();
        for name in &named {
            let tag = |i: &&str| i.rsplit('/').next().is_some_and(|l| l.starts_with(&format!("{name}:")));
            if !images.iter().any(tag) {
                missing.push(format!("image {name} for {}", arch.as_str()));
            }
        }
    }
    missing.extend(
        inv.images.all_artifacts().filter(|name| !has_artifact(manifest, name)).map(|name| format!("artifact {name}")),
    );
    missing.extend(missing_packages(inv, manifest));
    missing.extend(crate::bundle::image_archive::missing_archives(inv, manifest));
    missing.extend(crate::bundle::git::missing_git(inv, manifest));
    missing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle::{Member, Verified};

    #[test]
    fn etcd_archive_since_3_6_without_etcdutl_is_reported() {
        let digest = Digest::of(b"etcd");
        let archive = |version: &str, members: &[&str]| Artifact {
            kind: ArtifactKind::Archive,
            name: "etcd".into(),
            version: version.into(),
            arch: Some(crate::inventory::Arch::Amd64),
            digest: digest.clone(),
            size: 1,
            source: String::new(),
            verified: Verified::LockOnly,
            manifest: digest.clone(),
            blobs: Vec::new(),
            members: members
                .iter()
                .map(|m| Member { path: format!("etcd-v{version}/{m}"), digest: digest.clone(), size: 1, mode: 0o755 })
                .collect(),
        };
        for old in ["3.4.37", "3.5.21"] {
            assert_eq!(lacks_etcdutl(&archive(old, &["etcd", "etcdctl"])), None);
        }
        for new in ["3.6.0-rc.1", "3.6.8", "4.0.0"] {
            let said = lacks_etcdutl(&archive(new, &["etcd", "etcdctl"])).unwrap_or_default();
            assert!(said.starts_with(&format!("etcdutl in the archive of etcd {new} for amd64")), "{said}");
            assert_eq!(lacks_etcdutl(&archive(new, &["etcd", "etcdctl", "etcdutl"])), None);
        }
    }
}
