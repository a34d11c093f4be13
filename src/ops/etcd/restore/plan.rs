//! Plans the restore of one control plane from a backup.

use std::collections::{BTreeMap, BTreeSet};

use super::later::{refuse_kubelets, refuse_later_stage};
use super::pods::stopped_pods;
use crate::action::Action;
use crate::bundle::BundleManifest;
use crate::cluster::facts::{Adoption, Facts, observe};
use crate::cluster::state::Membership;
use crate::core::error::Result;
use crate::core::{Digest, PhaseId};
use crate::host::Probe;
use crate::inventory::{Inventory, Node};
use crate::ops::Hosts;
use crate::plan::{
    Desired, Observations, Plan, Restore, Step, after_clearing, assemble, desired, led_by, of_host, questions,
    restore_steps, without_control_planes,
};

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
    let mut later = without_control_planes(inv, facts);
    // The workers are members again when the API answers.
    later
        .hosts
        .iter_mut()
        .filter(|(name, _)| remaining.contains(name))
        .for_each(|(_, host)| host.state.node = Some(true));
    // The members of an etcd on its own hosts start together, like new ones.
    later.hosts.values_mut().filter_map(|host| host.etcd.as_mut()).for_each(|etcd| etcd.formed = false);
    // A restore installs the control planes and etcd, whatever they were. The adoption of the workers continues afterwards.
    for host in later.hosts.values_mut() {
        if std::mem::take(&mut host.adoption) == Adoption::Reviewed && host.state.kubelet_conf {
            (host.state.claim, host.state.joined) = (Some(inv.cluster.name.clone()), true);
        }
        host.etcd.iter_mut().for_each(|etcd| etcd.site = None);
    }
    // An interrupted restore may have replaced the key for tokens on only some control planes.
    let token_key = later.hosts.get(name).and_then(|host| host.keys.service_accounts.clone());
    for host in later.hosts.values_mut().filter(|host| host.keys.service_accounts.is_some()) {
        host.keys.service_accounts.clone_from(&token_key);
    }
    // The temporary etcd that proves the snapshot needs the program of the drills.
    let mut with_etcd = inv.clone();
    with_etcd.backup.drill = Some(true);
    let (own, leading) = (desired(&with_etcd, bundle, &later)?, desired(&led_by(inv, name), bundle, &later)?);
    let answers = observe(hosts, &without_api(&[&own[..], &leading].concat()), concurrency).await?;
    let prepares = |step: &Step| step.phase < PhaseId::Init && (step.host == name || inv.etcd.runs_on(&step.host));
    let before = Plan::of("", assemble(&own, &answers)).only(|step| prepares(step) && step.phase != PhaseId::Etcd);
    // The restore stops the members, so their present state does not count.
    let etcd = assemble(&own, &Observations::new()).into_iter().filter(|step| step.phase == PhaseId::Etcd);
    let before = before.steps.into_iter().chain(etcd).collect();
    let init = of_host(assemble(&leading, &after_clearing(&answers)), name, |p| p == PhaseId::Init);
    let Restoration { chosen, taken_at, snapshot, aside, .. } = wish;
    let restore = Restore { inv, chosen, taken_at, snapshot, aside, bare: &names(bare), remaining: &remaining };
    let all = Plan::of(&inv.cluster.name, assemble(&leading, &answers));
    refuse_later_stage(inv, bundle, facts, &all.steps)?;
    refuse_kubelets(inv, hosts, &remaining, concurrency).await?;

    let warnings = stopped_pods(&restore, hosts).await;
    let later = all
        .only(|step| step.phase > PhaseId::Init || step.host != name && !prepares(step) && step.phase != PhaseId::Etcd)
        .steps;
    Ok(Plan { later, warnings, ..Plan::of(&inv.cluster.name, restore_steps(&restore, before, init)) })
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
