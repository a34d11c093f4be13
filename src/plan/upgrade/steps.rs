//! The steps of an upgrade: a snapshot of etcd, the control planes one at a time, the workers in waves. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::between::between_steps;
use super::turn::Maker;
pub(crate) use super::turn::kubeadm_will_upgrade;
use super::{Presence, Wave, Worker, waves};
use crate::action::{self, Action};
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::NodeObject;
use crate::cluster::state::{Membership, is_marked, plain_version};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::{Inventory, Node};
use crate::plan::absent::hold;
use crate::plan::desired::{Desired, HostSteps, When};
use crate::plan::input::Input;
use crate::plan::model::StepId;

/// The names of the members that are not completely upgraded to the version of the inventory.
pub(crate) fn upgrading(inv: &Inventory, facts: &Facts) -> BTreeSet<String> {
    let wanted = inv.version_name();
    let members: Vec<Node> =
        inv.nodes().into_iter().filter(|n| facts.membership(inv, n) == Membership::Member).collect();
    let upgrade = |name: &str| facts.hosts.get(name).map(|h| &h.upgrade);
    let behind = |node: &Node| {
        let object = facts.nodes.iter().flatten().find(|o| o.name == node.name);
        object.is_some_and(|o| plain_version(&o.kubelet_version) != wanted || is_marked(o))
            || (node.role.is_control_plane()
                && upgrade(&node.name).is_some_and(|u| u.components.values().any(|v| *v != wanted)))
    };
    let mut all: BTreeSet<String> = members.iter().filter(|n| behind(n)).map(|n| n.name.clone()).collect();
    // The first control plane upgrades the configuration of the cluster, so it is behind when that configuration is.
    let configured = facts.api_host.as_deref().and_then(upgrade).and_then(|u| u.configured.as_ref());
    if configured.is_some_and(|v| *v != wanted)
        && let Some(first) = members.iter().find(|n| n.role.is_control_plane())
    {
        all.insert(first.name.clone());
    }
    all
}

/// The workers that are in the cluster, each with whether it serves.
pub(crate) fn in_pools<'a>(inv: &'a Inventory, facts: &Facts) -> Vec<Worker<'a>> {
    let objects: HashMap<&str, &NodeObject> = facts.nodes.iter().flatten().map(|o| (o.name.as_str(), o)).collect();
    let presence = |o: &NodeObject| match (o.ready && !o.unschedulable, is_marked(o)) {
        (serves, _) if inv.skips(&o.name) || inv.is_outside(&o.name) => Presence::Skipped { serves },
        (true, _) => Presence::Serves,
        (false, true) => Presence::Begun,
        (false, false) => Presence::Away,
    };
    let workers = inv.hosts.iter().filter(|host| host.role.is_worker());
    workers
        .filter_map(|w| {
            let (object, pool) = (objects.get(w.name.as_str())?, w.pool.as_deref());
            Some(Worker { name: &w.name, pool, presence: presence(object), limit: Some(inv.max_unavailable(pool)) })
        })
        .collect()
}

/// The waves of the workers that are in the cluster.
pub(crate) fn worker_waves(inv: &Inventory, facts: &Facts) -> Vec<Wave> {
    waves(&in_pools(inv, facts), &inv.upgrade)
}

/// The steps of all members that are behind, in order. Every later step of the plan comes after the last one.
pub(crate) fn upgrade_steps(input: &Input<'_>, api_host: &str, barrier: &[StepId]) -> Result<Vec<Desired>> {
    let in_turn: BTreeSet<&String> = input.upgrading.union(&input.new_runtime).chain(input.updates.keys()).collect();
    let inv = input.inv;
    let maker = Maker::new(input, api_host);
    if in_turn.is_empty() {
        return maker.addons(barrier);
    }
    let planes: Vec<Node> =
        inv.control_planes().into_iter().filter(|n| input.facts.membership(inv, n) == Membership::Member).collect();
    let first = planes.first().map(|n| n.name.clone()).unwrap_or_default();
    let mut all = Vec::new();
    let mut previous: Vec<StepId> = barrier.to_vec();
    let behind: Vec<&Node> = planes.iter().filter(|n| maker.wants_kubeadm(&n.name)).collect();
    let between = between_steps(input, api_host, &behind, &previous);
    previous = between.last().map(|s| vec![s.id.clone()]).unwrap_or(previous);
    all.extend(between);
    if inv.etcd.is_ours() {
        let mut snapshot = HostSteps::new(api_host);
        let path = format!("/var/lib/provision/snapshots/before-{}.db", maker.version);
        let why = "the data of etcd can be restored from this snapshot";
        let id = snapshot.add(PhaseId::Snapshot, "etcd", Action::EtcdSnapshot(action::EtcdSnapshot { path }), why);
        snapshot.after(previous.iter().cloned());
        let uses = behind.iter().map(|n| StepId::new(PhaseId::UpgradeControlPlane, &n.name, "kubeadm-upgrade"));
        snapshot.when(When::OnlyWith(uses.collect()));
        all.extend(snapshot.into_steps());
        previous = vec![id];
    }
    if let Some(hold) = hold(input, api_host, &behind, &previous) {
        previous = vec![hold.id.clone()];
        all.push(hold);
    }
    // All API servers are upgraded before the first kubelet, because a kubelet may use any API server and must not be
    // newer than it.
    for node in &behind {
        let steps = maker.control_plane(node, node.name == first, &previous)?;
        previous = steps.last().map(|s| vec![s.id.clone()]).unwrap_or(previous);
        all.extend(steps);
    }
    // kubeadm does not upgrade the addons while an API server has another version.
    let addons = maker.addons(&previous)?;
    previous = addons.last().map(|s| vec![s.id.clone()]).unwrap_or(previous);
    all.extend(addons);
    for node in begun_first(input.facts, planes.iter().filter(|n| in_turn.contains(&n.name))) {
        let steps = maker.control_plane_node(node, &previous)?;
        previous = steps.last().map(|s| vec![s.id.clone()]).unwrap_or(previous);
        all.extend(steps);
    }
    let workers = inv.workers();
    let by_name: BTreeMap<&str, &Node> = workers.iter().map(|w| (w.name.as_str(), w)).collect();
    for (number, wave) in worker_waves(inv, input.facts).into_iter().enumerate() {
        let nodes: Vec<&Node> = wave
            .nodes
            .iter()
            .filter(|n| in_turn.contains(n))
            .filter_map(|n| by_name.get(n.as_str()).copied())
            .collect();
        if nodes.is_empty() {
            continue;
        }
        let mut lasts = Vec::new();
        let mut begins = Vec::new();
        for node in &nodes {
            let steps = maker.worker(node, &previous)?;
            lasts.extend(steps.last().map(|s| s.id.clone()));
            begins.extend(
                steps.iter().filter(|s| s.id.what() == "cordon" || s.id.what() == "uncordon").map(|s| s.id.clone()),
            );
            all.extend(steps);
        }
        let (mut gate, id) = maker.gate(number, &wave, &nodes);
        gate.after(lasts.into_iter().chain(previous.iter().cloned()));
        gate.when(When::DriftOrWith(begins));
        all.extend(gate.into_steps());
        previous = vec![id];
    }
    Ok(all)
}

/// A control plane that an interrupted run has cordoned must return before another one is cordoned.
fn begun_first<'a>(facts: &Facts, planes: impl Iterator<Item = &'a Node>) -> Vec<&'a Node> {
    let mut planes: Vec<&Node> = planes.collect();
    planes.sort_by_key(|plane| !facts.nodes.iter().flatten().any(|o| o.name == plane.name && is_marked(o)));
    planes
}
