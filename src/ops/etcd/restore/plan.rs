//! Plans the restore of one control plane from a backup.

use std::collections::{BTreeMap, BTreeSet};

use super::later::refuse_later_stage;
use super::newer_workers::{Kubelets, installed_kubelets, refuse_kubelets, unknown_kubelets, with_node_objects};
use super::pods::{refuse_running_pods, stopped_pods};
use crate::action::Action;
use crate::bundle::{ArtifactKind, BundleManifest};
use crate::cluster::facts::{Adoption, Facts, observe};
use crate::cluster::state::Membership;
use crate::core::error::Result;
use crate::core::version::Release;
use crate::core::{Digest, PhaseId};
use crate::host::Probe;
use crate::inventory::{Inventory, Node};
use crate::ops::Hosts;
use crate::ops::pending::upgrade_warning;
use crate::plan::{
    Desired, Observations, Plan, Restore, Step, after_clearing, assemble, desired, led_by, of_host, questions,
    restore_steps, without_control_planes,
};

/// The first release of etcd that increases the revision in a restore, which makes all clients list their objects again.
const BUMPS_REVISION_SINCE: Release = Release::new(3, 5, 10);

/// What to restore, and where.
#[derive(Debug, Clone, Copy)]
pub(in crate::ops::etcd) struct Restoration<'a> {
    /// The control plane that is restored first.
    pub chosen: &'a Node,
    /// The time of the data, RFC 3339 in UTC.
    pub taken_at: &'a str,
    /// The digest of the snapshot. `None` in a recovery, which copies it after the plan.
    pub snapshot: Option<&'a Digest>,
    /// The directory in which every control plane keeps its previous data.
    pub aside: &'a str,
    /// Whether the cluster gets only the objects of the snapshot, also when an upgrade is taken back.
    pub is_exact: bool,
    /// How many hosts are probed at the same time.
    pub concurrency: usize,
}

/// Plans the restore of one control plane. The later steps join the others, like those of `apply`.
///
/// Errors: the bundle lacks a part (`Invalid`), a host does not answer, or the later steps would be refused.
pub(in crate::ops::etcd) async fn restoration(
    inv: &Inventory,
    bundle: &BundleManifest,
    hosts: &Hosts,
    facts: &Facts,
    wish: Restoration<'_>,
) -> Result<Plan> {
    let (name, concurrency) = (wish.chosen.name.as_str(), wish.concurrency);
    let (bare, others): (Vec<Node>, Vec<Node>) =
        inv.nodes().into_iter().partition(|n| facts.membership(inv, n) == Membership::Absent);
    let names = |nodes: Vec<Node>| nodes.into_iter().map(|n| n.name).collect::<Vec<_>>();
    let remaining = names(others.into_iter().filter(|n| !n.role.is_control_plane()).collect());
    let later = facts_after_clearing(inv, facts, name, &remaining);

    let kubelets = installed_kubelets(hosts, &remaining, concurrency).await;
    refuse_kubelets(inv, facts, &kubelets)?;
    let target = inv.cluster.version.parsed()?;
    let newer: Kubelets = kubelets.clone().into_iter().filter(|(_, version)| *version > target).collect();

    // The temporary etcd that proves the snapshot needs the program of the drills.
    let mut with_etcd = inv.clone();
    with_etcd.backup.drill = Some(true);
    let own = desired(&with_etcd, bundle, &later)?;
    let later = if newer.is_empty() { later } else { with_node_objects(later, &kubelets) };
    let leading = desired(&led_by(inv, name), bundle, &later)?;
    let answers = observe(hosts, &without_api(&[&own[..], &leading].concat()), concurrency).await?;

    let prepares = |step: &Step| match step.phase {
        // The restored cluster starts the kube-proxy of the backup on all workers at once.
        PhaseId::Distribute | PhaseId::Images if newer.contains_key(&step.host) => true,
        PhaseId::UpgradeWorker => false,
        phase => phase < PhaseId::Init && (step.host == name || inv.etcd.runs_on(&step.host)),
    };
    let before = Plan::of("", assemble(&own, &answers)).only(|step| prepares(step) && step.phase != PhaseId::Etcd);
    // The restore stops the members, so their present state does not count.
    let etcd = assemble(&own, &Observations::new()).into_iter().filter(|step| step.phase == PhaseId::Etcd);
    let before = before.steps.into_iter().chain(etcd).collect();
    let init = of_host(assemble(&leading, &after_clearing(&answers)), name, |p| p == PhaseId::Init);

    let all = Plan::of(&inv.cluster.name, assemble(&leading, &answers)).without_pending(inv);
    refuse_later_stage(inv, bundle, facts, &all.steps)?;
    let is_later = |step: &Step| match step.phase {
        PhaseId::UpgradeWorker => true,
        PhaseId::Etcd => false,
        phase => phase > PhaseId::Init || step.host != name && !prepares(step),
    };

    let Restoration { chosen, taken_at, snapshot, aside, is_exact, .. } = wish;
    let (bare, remaining, newer) = (&names(bare), &remaining, &newer);
    let bumps_revision = bumps_revision(inv, bundle);
    let restore = Restore { inv, chosen, taken_at, snapshot, aside, bare, remaining, newer, is_exact, bumps_revision };
    refuse_running_pods(&restore, hosts, facts.rebuild(inv).is_some()).await?;

    let mut warnings = stopped_pods(&restore, hosts).await;
    warnings.extend(restore.return_of_workers());
    warnings.extend(unknown_kubelets(remaining, &kubelets));
    let older = kubelets.iter().filter(|(_, version)| **version < target && newer.is_empty());
    warnings.extend(upgrade_warning(inv, older.map(|(name, _)| name.as_str())));

    let steps = restore_steps(&restore, before, init);
    Ok(Plan { later: all.only(is_later).steps, warnings, ..Plan::of(&inv.cluster.name, steps) })
}

fn bumps_revision(inv: &Inventory, bundle: &BundleManifest) -> bool {
    let archive = inv.cluster.arch.first().and_then(|arch| bundle.find(ArtifactKind::Archive, "etcd", *arch));
    archive.and_then(|archive| archive.version.parse::<Release>().ok()).is_some_and(|etcd| etcd >= BUMPS_REVISION_SINCE)
}

/// The facts from which the control plane `chosen` is installed. The workers in `remaining` still run.
fn facts_after_clearing(inv: &Inventory, facts: &Facts, chosen: &str, remaining: &[String]) -> Facts {
    let mut later = without_control_planes(inv, facts);
    // The workers are members again when the API answers.
    for (_, host) in later.hosts.iter_mut().filter(|(name, _)| remaining.contains(name)) {
        host.state.node = Some(true);
    }

    // The members of an etcd on its own hosts start together with new data, so they may have any version now.
    for etcd in later.hosts.values_mut().filter_map(|host| host.etcd.as_mut()) {
        (etcd.formed, etcd.version) = (false, None);
    }

    // A restore installs the control planes and etcd, whatever they were. The adoption of the workers continues afterwards.
    for host in later.hosts.values_mut() {
        if std::mem::take(&mut host.adoption) == Adoption::Reviewed && host.state.kubelet_conf {
            (host.state.claim, host.state.joined) = (Some(inv.cluster.name.clone()), true);
        }
        host.etcd.iter_mut().for_each(|etcd| etcd.site = None);
    }

    // An interrupted restore may have replaced the key for tokens on only some control planes.
    let token_key = later.hosts.get(chosen).and_then(|host| host.keys.service_accounts.clone());
    for host in later.hosts.values_mut().filter(|host| host.keys.service_accounts.is_some()) {
        host.keys.service_accounts.clone_from(&token_key);
    }
    later
}

/// The probes that do not use the API. Each of the others would wait for its time limit, and say nothing about the data of
/// the backup.
fn without_api(wanted: &[Desired]) -> BTreeMap<String, Vec<Probe>> {
    let is_local = |d: &&Desired| {
        d.phase < PhaseId::Dns || d.phase == PhaseId::JoinWorker && !matches!(d.action, Action::KubeadmJoin(_))
    };
    let local = questions(&wanted.iter().filter(is_local).cloned().collect::<Vec<_>>());
    let mut all = questions(wanted);
    for (host, probes) in &mut all {
        let local: BTreeSet<&Probe> = local.get(host).into_iter().flatten().collect();
        probes.retain(|probe| matches!(probe, Probe::File(_) | Probe::Content(_)) || local.contains(probe));
    }
    all
}
