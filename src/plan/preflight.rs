//! The preflight checks that depend on what a plan installs and sets. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::assemble::Observations;
use super::model::Step;
use super::system::sysctls::sysctls;
use crate::action::Action;
use crate::bundle::{ArtifactKind, BundleManifest};
use crate::cluster::facts::{Facts, Finding, Report, Severity, containerd_dir, lacks_space};
use crate::core::Digest;
use crate::core::node_paths::STATE_DIR;
use crate::host::{Answer, Probe};
use crate::inventory::{Check, Inventory};

/// containerd keeps each layer as it is and unpacked, which is at least about twice as large.
const IMAGE_FACTOR: u64 = 3;

/// Reports the file systems that are too small for what these steps write.
#[must_use]
pub fn space_findings(inv: &Inventory, bundle: &BundleManifest, facts: &Facts, steps: &[Step]) -> Vec<Finding> {
    let mut sizes: BTreeMap<&Digest, u64> = BTreeMap::new();
    let mut unpacked: BTreeMap<&Digest, u64> = BTreeMap::new();
    for artifact in &bundle.artifacts {
        sizes.insert(&artifact.digest, artifact.size);
        sizes.extend(artifact.blobs.iter().map(|blob| (&blob.digest, blob.size)));
        sizes.extend(artifact.members.iter().map(|member| (&member.digest, member.size)));
        unpacked.insert(&artifact.digest, artifact.members.iter().map(|m| m.size).fold(0, u64::saturating_add));
    }
    let size = |digest: &Digest| sizes.get(digest).copied().unwrap_or(0);
    let mut by_host: BTreeMap<&str, Vec<&Action>> = BTreeMap::new();
    steps.iter().for_each(|step| by_host.entry(&step.host).or_default().push(&step.action));
    let mut all = Vec::new();
    for node in inv.machines() {
        let (mut writes, mut layers, mut temporary) = (Vec::new(), BTreeSet::new(), 0);
        for action in by_host.get(node.name.as_str()).into_iter().flatten() {
            match action {
                Action::PutBlob(blob) => writes.push((STATE_DIR, blob.size)),
                Action::InstallBlob(file) => writes.push((directory(&file.path), size(&file.digest))),
                Action::UnpackBlob(archive) => {
                    writes.extend(archive.members.iter().map(|file| (directory(&file.path), size(&file.digest))));
                    // The tar and its files exist in the store until these are installed.
                    temporary = unpacked.get(&archive.digest).map_or(0, |size| size.saturating_mul(2)).max(temporary);
                }
                Action::ImportImage(image) => layers.extend(&image.blobs),
                _ => {}
            }
        }
        writes.extend((temporary > 0).then_some((STATE_DIR, temporary)));
        writes.extend(layers.into_iter().map(|layer| (containerd_dir(inv), size(layer).saturating_mul(IMAGE_FACTOR))));
        all.extend(lacks_space(inv, facts, &node, &writes));
    }
    all
}

fn directory(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(dir, _)| dir)
}

/// Reports the files that set a sysctl of a node to another value at boot.
#[must_use]
pub fn sysctl_findings(inv: &Inventory, facts: &Facts) -> Vec<Finding> {
    let mut report = Report::new(inv, Check::Sysctl);
    for node in inv.nodes() {
        let Some(host) = facts.hosts.get(&node.name) else { continue };
        for ours in sysctls(inv, &node, host, true) {
            let Some((file, value)) = host.site.later_sysctls.get(&ours.key) else { continue };
            if !value.split(' ').eq(ours.value.split_whitespace()) {
                let remedy = format!(
                    "remove the key from {file}: the node sets it again before the kubelet starts, but `sysctl --system` \
                     undoes that"
                );
                let message = format!("{file} sets {} to {value}, and the node needs {}", ours.key, ours.value);
                report.on(&node.name).warning(message, remedy);
            }
        }
    }
    report.into_findings()
}

/// Reports the sysctls of `tuning` that a host does not have. A module or a package of the plan may add one, but no interface.
#[must_use]
pub fn missing_sysctls(inv: &Inventory, facts: &Facts, steps: &[Step], answers: &Observations) -> Vec<Finding> {
    let may_add = |step: &&Step| matches!(step.action, Action::LoadModule(_) | Action::InstallPackages(_));
    let changing: BTreeSet<&str> = steps.iter().filter(may_add).map(|step| step.host.as_str()).collect();
    let mut report = Report::new(inv, Check::Sysctl);
    for node in inv.nodes() {
        let Some((host, answers)) = facts.hosts.get(&node.name).zip(answers.get(&node.name)) else { continue };
        for key in inv.tuning(node.pool.as_deref()).sysctls.into_keys() {
            let is_of_interface = matches!(key.split('.').collect::<Vec<_>>()[..], ["net", _, "conf" | "neigh", ..]);
            let is_absent = answers.get(&Probe::Sysctl(key.clone())) == Some(&Answer::Absent);
            if is_absent && (is_of_interface || !changing.contains(node.name.as_str())) {
                let remedy = if is_of_interface {
                    format!(
                        "name one of its interfaces ({}), with a slash for a dot in the name",
                        host.interfaces.join(", ")
                    )
                } else {
                    "correct the key in `tuning`, or add its module to `kernel_modules`".into()
                };
                report.on(&node.name).error(format!("its kernel has no setting {key}"), remedy);
            }
        }
    }
    report.into_findings()
}

/// Reports the images of patches that the bundle lacks. A control plane that runs may have got them in another way.
#[must_use]
pub fn image_findings(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Vec<Finding> {
    let mut report = Report::new(inv, Check::Images);
    for node in inv.control_planes() {
        let Some((host, arch)) = facts.hosts.get(&node.name).and_then(|host| Some((host, host.arch()?))) else {
            continue;
        };
        for image in inv.kubeadm.patch_images().filter(|image| bundle.find(ArtifactKind::Image, image, arch).is_none())
        {
            report.on(&node.name).add(
                if host.state.joined { Severity::Warning } else { Severity::Error },
                format!("the bundle lacks the image {image}, which a patch of kubeadm adds"),
                "run `provision bundle lock --keep` and `provision bundle build` with this inventory, or list the image in \
                 `ignore_images` of the patch",
            );
        }
    }
    report.into_findings()
}
