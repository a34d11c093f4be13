//! An upgrade through several minor versions: its stages, and the state of the cluster after each. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::Running;
use super::between::{api_servers, version};
use super::refusals::running;
use crate::bundle::{ArtifactKind, BundleManifest};
use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::kubeadm::UPGRADING_TO;
use crate::cluster::state::{Membership, is_marked};
use crate::core::PhaseId;
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::core::kubernetes::{REPLAYS_OLD_LOG, panics_on_log_of};
use crate::core::version::{KubeVersion, Release};
use crate::inventory::{EtcdMode, Inventory};
use crate::plan::model::Step;
use crate::plan::parts::Parts;

/// The first minor version whose kubeadm accepts kubelets that are three minor versions older, and not only one:
/// `MaximumAllowedMinorVersionKubeletSkew` in cmd/kubeadm/app/phases/upgrade/policy.go of kubernetes/kubernetes.
const WIDE_SKEW_SINCE: u32 = 29;
/// The first minor version whose kubelet has the only version of the CRI that containerd 2 has.
const CRI_V1_SINCE: u32 = 23;

/// The inventory of a stage, limited to the control planes and to the workers that would be too old for the next version.
/// `None` when the cluster has passed that stage, or does not exist.
///
/// Errors (`Refused`): the stage is not possible with this bundle, or within `--limit`.
pub fn stage(mut step: Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<Option<Inventory>> {
    let target: KubeVersion = step.cluster.version.parsed()?;
    let nodes = facts.nodes.require()?;
    if api_servers(&step, facts, nodes).last().is_none_or(|newest| *newest > target) {
        return Ok(None);
    }
    let skew = if target.minor + 1 >= WIDE_SKEW_SINCE { 3 } else { 1 };
    let objects: BTreeMap<&String, _> = nodes.iter().map(|node| (&node.name, node)).collect();
    let is_due = |name: &String| {
        let Some(node) = objects.get(name) else { return false };
        let is_begun = node.marks.get(UPGRADING_TO) == Some(&step.version_name());
        is_begun || version(&node.kubelet_version).is_some_and(|own| own.minor.saturating_add(skew) <= target.minor)
    };
    let workers: BTreeSet<&String> = step.hosts.iter().filter(|h| h.role.is_worker()).map(|h| &h.name).collect();
    let is_worker = |name: &String| workers.contains(name);
    let names = step.hosts.iter().map(|host| host.name.to_string());
    let chosen: BTreeSet<String> = names.filter(|n| !step.is_outside(n) && (!is_worker(n) || is_due(n))).collect();
    let mut behind = super::steps::upgrading(&step, facts, nodes);
    behind.retain(|name| !step.skips(name) && (!is_worker(name) || is_due(name)));
    let state = facts.api_host.as_ref().and_then(|name| facts.hosts.get(name)).map(|host| &host.upgrade);
    let has_old_proxy = state.and_then(|s| version(s.proxy.as_ref()?)).is_some_and(|proxy| proxy < target);
    // A node with the mark of the next version has passed this one.
    behind
        .retain(|name| objects.get(name).and_then(|n| version(n.marks.get(UPGRADING_TO)?)).is_none_or(|v| v <= target));
    if behind.is_empty() && (!has_old_proxy || step.kubeadm.skips_kube_proxy()) {
        return Ok(None);
    }
    if let Some(name) = behind.iter().find(|name| !chosen.contains(*name)) {
        return Err(Error::refused(format!("the upgrade through {target} must change {name}; nothing was changed"))
            .hint("add it to --limit, or run the command without --limit"));
    }
    let containerd = step.cluster.arch.first().and_then(|arch| bundle.find(ArtifactKind::Archive, "containerd", *arch));
    let containerd = containerd.and_then(|archive| archive.version.parse::<Release>().ok());
    if let Some(release) = containerd.filter(|release| release.major() >= 2 && target.minor < CRI_V1_SINCE) {
        let message = format!("the kubelet {target} does not work with the bundle's containerd {release}");
        return Err(Error::refused(format!("{message}; nothing was changed"))
            .hint(format!("upgrade to 1.{CRI_V1_SINCE} with a bundle of its own first")));
    }
    step.selection.limit_to(chosen);
    Ok(Some(step))
}

/// Errors (`Refused`): the etcd of the last stage would not start after the others.
pub fn refuse_old_log(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<()> {
    let Running { etcd, next_etcd, .. } = running(inv, &bundle.at(&inv.cluster.version), facts)?;
    let Some((first, last)) = etcd.into_values().min().zip(next_etcd) else { return Ok(()) };
    if !panics_on_log_of(first, last) {
        return Ok(());
    }

    let key = if inv.etcd.mode == EtcdMode::Stacked { "etcd.image_tag" } else { "etcd.version" };
    Err(Error::refused(format!("etcd {last} does not start with the log of the running {first}; nothing was changed"))
        .hint("upgrade to 1.36 with a bundle of its own, and let the cluster run for a day before the next upgrade")
        .hint(format!("that next bundle needs no pause with etcd {REPLAYS_OLD_LOG} or later in {key}")))
}

/// Whether a step of the plan for a stage runs in it. Settings, joins and charts wait for the last version.
#[must_use]
pub fn is_in_stage(inv: &Inventory, nodes: &NodeList, step: &Step) -> bool {
    let joins = inv.may_skip(&step.host) && nodes.named(&step.host).is_none();
    step.phase <= PhaseId::UpgradeWorker && !joins
}

/// The facts that the cluster will have after a stage.
///
/// Errors (`Invalid`): the bundle lacks an image of the stage.
pub fn after(stage: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<Facts> {
    let mut objects = facts.nodes.require()?.clone();
    let (mut then, name) = (facts.clone(), stage.version_name());
    let images = Parts::new(stage, &bundle.at(&stage.cluster.version)).cluster_images()?;
    for node in stage.nodes().iter().filter(|node| facts.membership(stage, node) == Membership::Member) {
        let Some(state) = then.hosts.get_mut(&node.name).map(|host| &mut host.upgrade) else { continue };
        if stage.is_outside(&node.name) {
            continue;
        }
        let own = [&mut state.configured, &mut state.proxy].into_iter().flatten();
        own.chain(state.components.values_mut()).for_each(|version| version.clone_from(&name));
        state.mark = Some(name.clone());
        for (tag, new) in [(&mut state.etcd, &images.etcd_tag), (&mut state.coredns, &images.coredns_tag)] {
            *tag = tag.take().map(|old| new.clone().unwrap_or(old));
        }
        for object in objects.iter_mut().filter(|object| object.name == node.name) {
            if is_marked(object) {
                (object.ready, object.unschedulable, object.marks) = (true, false, Default::default());
            }
            object.kubelet_version.clone_from(&name);
        }
    }
    Ok(Facts { nodes: Reading::Known(objects), ..then })
}
