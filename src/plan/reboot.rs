//! The steps that reboot nodes: control planes one at a time, then workers in the waves of an upgrade. Pure.

use std::collections::BTreeSet;

use super::model::Step;
use super::site_steps::hook_actions;
use super::steps::Steps;
use super::upgrade::steps::worker_waves;
use crate::action::{self, Action};
use crate::cluster::facts::Facts;
use crate::cluster::state::effects::Effect;
use crate::cluster::state::is_marked;
use crate::core::PhaseId;
use crate::core::node_paths::{REBOOT_DUE, REBOOTING};
use crate::inventory::{HookTime, Inventory, Node};

const PHASE: PhaseId = PhaseId::Reboot;

/// The input for [`reboot_steps`].
#[derive(Debug)]
pub struct Reboots<'a> {
    /// The inventory, limited to the nodes that reboot.
    pub inv: &'a Inventory,
    pub facts: &'a Facts,
    /// The control plane that answers for the cluster.
    pub api_host: &'a str,
    /// The nodes that an interrupted run has marked.
    pub begun: &'a BTreeSet<String>,
    /// Those of them that have rebooted since.
    pub rebooted: &'a BTreeSet<String>,
    /// How long a host may take to answer again, in seconds.
    pub timeout_s: u64,
}

/// The steps. The last ones, one for each node, remove the marks.
#[must_use]
pub fn reboot_steps(reboots: &Reboots<'_>) -> Vec<Step> {
    let Reboots { inv, facts, begun, rebooted, api_host, .. } = *reboots;
    let nodes: Vec<Node> = inv.nodes().into_iter().filter(|node| !inv.is_outside(&node.name)).collect();
    let mut steps = Steps::new(inv);
    for node in nodes.iter().filter(|node| !begun.contains(&node.name)) {
        for (what, path) in [("due", REBOOT_DUE), ("begun", REBOOTING)] {
            let mark = action::WriteFile { path: path.into(), content: "node reboot\n".into(), mode: 0o600 };
            steps.add(PHASE, &node.name, what, Action::WriteFile(mark), "a run that continues reboots no host twice");
        }
    }
    let mut effects = super::effects_of_members(inv, facts);
    let is_interrupted = |node: &Node| facts.node(&node.name).is_some_and(is_marked);
    let is_left = |node: &&Node| !rebooted.contains(&node.name) || is_interrupted(node);
    let mut waves: Vec<Vec<&Node>> =
        nodes.iter().filter(|n| !inv.may_skip(&n.name)).filter(is_left).map(|n| vec![n]).collect();
    waves.sort_by_key(|wave| !wave.iter().any(|node| is_interrupted(node)));
    for wave in worker_waves(inv, facts) {
        waves.push(
            nodes.iter().filter(|n| inv.may_skip(&n.name) && wave.nodes.contains(&n.name)).filter(is_left).collect(),
        );
    }
    for (number, wave) in waves.iter().filter(|wave| !wave.is_empty()).enumerate() {
        let (before, mut ends) = (steps.previous.clone(), Vec::new());
        for node in wave {
            steps.previous.clone_from(&before);
            steps.reboot(reboots, node, effects.remove(&node.name));
            ends.append(&mut steps.previous);
        }
        steps.previous = ends;
        let gates = action::WaitGates::of(wave.iter().map(|node| node.name.clone()).collect(), &inv.upgrade);
        let why = "all must be healthy before the next nodes reboot";
        steps.add(PHASE, api_host, &format!("gate-{}", number + 1), Action::WaitGates(gates), why);
    }
    for node in &nodes {
        let mark = Action::RemoveFile(action::RemoveFile { path: REBOOTING.into() });
        steps.add(PHASE, &node.name, "ended", mark, "all hosts have rebooted");
    }
    steps.all
}

impl Steps<'_> {
    fn reboot(&mut self, reboots: &Reboots<'_>, node: &Node, effects: Option<Vec<Effect>>) {
        let (inv, name) = (self.inv, &node.name);
        let other = inv.control_planes().into_iter().map(|plane| plane.name).find(|plane| plane != name);
        let through = other.filter(|_| name == reboots.api_host).unwrap_or_else(|| reboots.api_host.to_owned());
        let hooks = |steps: &mut Self, when| {
            hook_actions(inv, node, when)
                .into_iter()
                .for_each(|(what, hook, why)| steps.add(PHASE, name, &what, hook, &why));
        };
        if !reboots.rebooted.contains(name) {
            let cordon = action::Cordon { node: name.clone(), version: inv.version_name(), through: through.clone() };
            self.add(PHASE, name, "cordon", Action::Cordon(cordon), "the node gets no new pods until it is back");
            let crate::inventory::Drain { timeout_s, grace_s, .. } = inv.upgrade.drain;
            // A node whose drain is skipped would count as rebooted.
            let unfinished = Some(inv.upgrade.drain.unfinished).filter(|u| *u != crate::inventory::Unfinished::Skip);
            let (node, through, unfinished) = (name.clone(), through.clone(), unfinished.unwrap_or_default());
            let drain = Action::Drain(action::Drain { node, through, timeout_s, grace_s, unfinished });
            self.add(PHASE, name, "drain", drain, "its pods are evicted as their disruption budgets allow");
            hooks(self, HookTime::BeforeReboot);
            let reboot = Action::Reboot(action::Reboot { timeout_s: reboots.timeout_s });
            self.add(PHASE, name, "reboot", reboot, "requested with this command");
        }
        if node.role.is_control_plane() {
            self.healthy(PHASE, node, "healthy");
        }
        let timeout_s = inv.upgrade.gate_timeout_s;
        if inv.etcd.is_ours() && !inv.may_skip(name) {
            let members = reboots.facts.etcd.iter().flatten().map(|member| member.name.clone()).collect();
            let wait = Action::WaitEtcdMembers(action::WaitEtcdMembers { members, timeout_s });
            self.add(
                PHASE,
                &through,
                &format!("etcd-{name}"),
                wait,
                "all members of etcd must be healthy before the next reboot",
            );
        }
        let ready = action::WaitNodeReady { node: name.clone(), timeout_s, through: Some(through.clone()) };
        self.add(PHASE, name, "ready", Action::WaitNodeReady(ready), "the node must be back");
        // The node object may still be that of before the reboot.
        if let Some(effects) = effects {
            self.add(
                PHASE,
                name,
                "node",
                Action::CheckNode(action::CheckNode { effects, timeout_s }),
                "the node must work",
            );
        }
        hooks(self, HookTime::AfterReboot);
        let uncordon = Action::Uncordon(action::Uncordon { node: name.clone(), through, ends: true });
        self.add(PHASE, name, "uncordon", uncordon, "the node is healthy; a cordon that provision did not set stays");
    }
}
