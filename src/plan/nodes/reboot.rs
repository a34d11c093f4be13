//! The steps that reboot nodes: control planes one at a time, then workers in the waves of an upgrade. Pure.

use std::collections::BTreeSet;

use crate::action::{self, Action};
use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::state::is_marked;
use crate::cluster::state::network::effects::Effect;
use crate::core::PhaseId;
use crate::core::node_paths::{REBOOT_DUE, REBOOTING};
use crate::inventory::{HookTime, Inventory, Node};
use crate::plan::drain::turn::{Basis, EtcdWait, Hooks, Part, Release, Turn, etcd_members, ready_part, works_part};
use crate::plan::model::Step;
use crate::plan::steps::Steps;
use crate::plan::upgrade::steps::worker_waves;

const PHASE: PhaseId = PhaseId::Reboot;

/// The input for [`reboot_steps`].
#[derive(Debug)]
pub struct Reboots<'a> {
    /// The inventory, limited to the nodes that reboot.
    pub inv: &'a Inventory,
    pub facts: &'a Facts,
    /// The node objects of the facts.
    pub nodes: &'a NodeList,
    /// The control plane that answers for the cluster.
    pub api_host: &'a str,
    /// The content of the marks.
    pub mark: &'a str,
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
    let mut steps = Steps::default();
    for node in nodes.iter().filter(|node| !begun.contains(&node.name)) {
        for (what, path) in [("due", REBOOT_DUE), ("begun", REBOOTING)] {
            let mark = action::WriteFile { path: path.into(), content: reboots.mark.into(), mode: 0o600 };
            steps.add(PHASE, &node.name, what, Action::WriteFile(mark), "a run that continues reboots no host twice");
        }
    }
    let mut effects = crate::plan::effects_of_members(inv, facts);
    let is_interrupted = |node: &Node| reboots.nodes.named(&node.name).is_some_and(is_marked);
    let is_left = |node: &&Node| !rebooted.contains(&node.name) || is_interrupted(node);
    let mut waves: Vec<Vec<&Node>> =
        nodes.iter().filter(|n| !inv.may_skip(&n.name)).filter(is_left).map(|n| vec![n]).collect();
    waves.sort_by_key(|wave| !wave.iter().any(|node| is_interrupted(node)));
    for wave in worker_waves(inv, reboots.nodes) {
        waves.push(
            nodes.iter().filter(|n| inv.may_skip(&n.name) && wave.nodes.contains(&n.name)).filter(is_left).collect(),
        );
    }
    for (number, wave) in waves.iter().filter(|wave| !wave.is_empty()).enumerate() {
        steps.side_by_side(wave, |steps, node| reboot(reboots, node, effects.remove(&node.name), steps));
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

/// Adds the turn of a node. Only its checks and its uncordon are left when it has rebooted.
fn reboot(reboots: &Reboots<'_>, node: &Node, effects: Option<Vec<Effect>>, steps: &mut Steps) {
    let Reboots { inv, facts, api_host, timeout_s, .. } = *reboots;
    let other = inv.control_planes().into_iter().map(|plane| plane.name).find(|plane| *plane != node.name);
    let through = &other.filter(|_| node.name == api_host).unwrap_or_else(|| api_host.to_owned());
    let reboot = Part::new("reboot", Action::Reboot(action::Reboot { timeout_s }), "requested with this command");
    let etcd = || EtcdWait { what: format!("etcd-{}", node.name), members: etcd_members(inv, facts), host: through };
    let mut completions = vec![ready_part(inv, node, through)];
    completions.extend(effects.map(|effects| works_part(inv, effects)));
    let turn = Turn {
        cordon: Some("the node gets no new pods until it is back"),
        hooks: Some(Hooks { before: HookTime::BeforeReboot, after: HookTime::AfterReboot }),
        changes: (!reboots.rebooted.contains(&node.name)).then_some(reboot).into_iter().collect(),
        etcd: inv.etcd.is_ours().then(etcd),
        completions,
        release: Release::Finally,
        ..Turn::of(inv, node, PHASE, through, Basis::Request)
    };
    turn.plan(steps);
}
