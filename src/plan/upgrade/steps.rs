//! The steps of an upgrade: a snapshot of etcd, the control planes one at a time, the workers in waves. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::between::between_steps;
use super::node::Upgrade;
pub(crate) use super::node::kubeadm_will_upgrade;
use super::{Location, Presence, Wave, Worker, waves};
use crate::action::{self, Action};
use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::kubeadm::NodeObject;
use crate::cluster::state::{Membership, is_marked, plain_version};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::{Host, Inventory, Node, RACK_LABEL, ZONE_LABEL};
use crate::plan::desired::{Desired, When};
use crate::plan::input::Input;
use crate::plan::model::StepId;
use crate::plan::nodes::absent::{hold, is_down, roll_out};
use crate::plan::steps::Steps;

/// The names of the members that are not completely upgraded to the version of the inventory.
pub(crate) fn upgrading(inv: &Inventory, facts: &Facts, nodes: &NodeList) -> BTreeSet<String> {
    let wanted = inv.version_name();
    let members: Vec<Node> =
        inv.nodes().into_iter().filter(|n| facts.membership(inv, n) == Membership::Member).collect();
    let upgrade = |name: &str| facts.hosts.get(name).map(|h| &h.upgrade);
    let behind = |node: &Node| {
        let object = nodes.named(&node.name);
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
pub(crate) fn in_pools<'a>(inv: &'a Inventory, nodes: &'a NodeList) -> Vec<Worker<'a>> {
    let objects: HashMap<&str, &NodeObject> = nodes.iter().map(|o| (o.name.as_str(), o)).collect();
    let presence = |o: &NodeObject| match (o.ready && !o.unschedulable, is_marked(o)) {
        (serves, _) if inv.skips(&o.name) || inv.is_outside(&o.name) => {
            Presence::Skipped { serves: serves && !is_down(inv, o) }
        }
        (true, _) => Presence::Serves,
        (false, true) => Presence::Begun,
        (false, false) => Presence::Away,
    };
    let workers = inv.hosts.iter().filter(|host| host.role.is_worker());
    workers
        .filter_map(|w| {
            let (object, pool) = (objects.get(w.name.as_str())?, w.pool.as_deref());
            let (location, limit) = (location(inv, w, object), Some(inv.max_unavailable(pool)));
            Some(Worker { name: &w.name, pool, location, presence: presence(object), limit })
        })
        .collect()
}

/// The zone and the rack of the inventory, or else those that the site has written into the labels of the node.
fn location<'a>(inv: &'a Inventory, host: &'a Host, object: &'a NodeObject) -> Location<'a> {
    let pool = host.pool.as_ref().and_then(|name| inv.pools.get(name));
    let shared = || pool.into_iter().chain([&inv.defaults]);
    let label = |name: &str| host.labels.get(name).or(object.labels.get(name));

    let zone = host.zone.as_ref().or(shared().find_map(|settings| settings.zone.as_ref())).or(label(ZONE_LABEL));
    let rack = host.rack.as_ref().or(shared().find_map(|settings| settings.rack.as_ref())).or(label(RACK_LABEL));
    Location { zone: zone.map(String::as_str), rack: rack.map(String::as_str) }
}

/// The waves of the workers that are in the cluster.
pub(crate) fn worker_waves(inv: &Inventory, nodes: &NodeList) -> Vec<Wave> {
    waves(&in_pools(inv, nodes), &inv.upgrade)
}

/// The steps of all members that are behind, in order. Every later step of the plan comes after the last one.
pub(crate) fn upgrade_steps(input: &Input<'_>, api_host: &str, barrier: &[StepId]) -> Result<Vec<Desired>> {
    let in_turn: BTreeSet<&String> = input.upgrading.union(&input.new_runtime).chain(input.updates.keys()).collect();
    let (inv, upgrade, mut steps) = (input.inv, Upgrade::new(input, api_host), Steps::following(barrier));
    if in_turn.is_empty() {
        upgrade.addons(&mut steps)?;
        return Ok(steps.into_desired());
    }
    let planes: Vec<&Node> =
        input.planes.iter().filter(|n| input.facts.membership(inv, n) == Membership::Member).collect();
    let behind: Vec<&Node> = planes.iter().copied().filter(|n| upgrade.wants_kubeadm(&n.name)).collect();
    let upgrades: Vec<StepId> =
        behind.iter().map(|n| StepId::new(PhaseId::UpgradeControlPlane, &n.name, "kubeadm-upgrade")).collect();
    between_steps(input, api_host, &behind, &upgrades, &mut steps);
    if inv.etcd.is_ours() {
        let path = format!("/var/lib/provision/snapshots/before-{}.db", upgrade.version);
        let why = "the data of etcd can be restored from this snapshot";
        steps.add(PhaseId::Snapshot, api_host, "etcd", Action::EtcdSnapshot(action::EtcdSnapshot { path }), why);
        steps.when(When::OnlyWith(upgrades.clone()));
    }
    hold(input, api_host, &upgrades, &mut steps);
    // All API servers are upgraded before the first kubelet, because a kubelet may use any API server and must not be
    // newer than it.
    for node in behind {
        upgrade.control_plane(node, planes.first() == Some(&node))?.plan(&mut steps);
    }
    // kubeadm does not upgrade the addons while an API server has another version.
    upgrade.addons(&mut steps)?;
    // When kubeadm has upgraded them, it has not waited for their pods.
    if let Some(roll_out) = roll_out(input).filter(|_| !upgrades.is_empty()) {
        let why = "a node sends requests to evicted pods while its kube-proxy is replaced";
        steps.add(PhaseId::UpgradeControlPlane, api_host, "kube-proxy", roll_out, why);
        steps.when(When::DriftOrWith(upgrades));
    }
    for node in begun_first(input.nodes, planes.iter().copied().filter(|n| in_turn.contains(&n.name))) {
        upgrade.control_plane_node(node)?.plan(&mut steps);
    }
    let workers = inv.workers();
    let due: BTreeMap<&String, &Node> =
        workers.iter().filter(|w| in_turn.contains(&w.name)).map(|w| (&w.name, w)).collect();
    for (number, wave) in worker_waves(inv, input.nodes).into_iter().enumerate() {
        let nodes: Vec<&Node> = wave.nodes.iter().filter_map(|name| due.get(name).copied()).collect();
        if nodes.is_empty() {
            continue;
        }
        let (previous, mut cordons) = (steps.previous.clone(), Vec::new());
        let turns: Vec<_> = nodes.iter().map(|node| upgrade.worker(node, &previous)).collect::<Result<_>>()?;
        steps.side_by_side(turns, |steps, turn| cordons.extend(turn.plan(steps).cordons));
        upgrade.gate(number, &wave, &nodes, &mut steps);
        steps.after(previous);
        steps.when(When::DriftOrWith(cordons));
    }
    Ok(steps.into_desired())
}

/// A control plane that an interrupted run has cordoned must return before another one is cordoned.
fn begun_first<'a>(nodes: &NodeList, planes: impl Iterator<Item = &'a Node>) -> Vec<&'a Node> {
    let mut planes: Vec<&Node> = planes.collect();
    planes.sort_by_key(|plane| !nodes.named(&plane.name).is_some_and(is_marked));
    planes
}
