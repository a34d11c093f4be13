//! The turn of a node: cordon, drain, hooks, changes, waits, hooks, uncordon. Pure.
//!
//! Upgrades, settings, packages, files, reboots and rotations describe their changes, and [`Turn::plan`] adds the rest.
//! The engine checks the quorum of etcd before each step that disturbs the node.

use crate::action::{self, Action, Disruption, Impact};
use crate::cluster::facts::Facts;
use crate::cluster::state::etcd::space::member_hosts;
use crate::cluster::state::network::effects::Effect;
use crate::core::PhaseId;
use crate::inventory::{EtcdMode, HookTime, Inventory, Node, Unfinished};
use crate::plan::desired::When;
use crate::plan::model::StepId;
use crate::plan::steps::Steps;

/// One step of a turn.
pub(in crate::plan) struct Part {
    what: String,
    action: Action,
    why: String,
    disruption: Disruption,
    condition: Condition,
    needs_drain: bool,
    /// The host of the step, when it is not the node.
    host: Option<String>,
    after: Vec<StepId>,
}

/// When a part becomes a step.
enum Condition {
    Own(When),
    /// As the waits of the turn.
    Restart,
    Drain,
}

impl Part {
    /// A part that becomes a step when the host differs from it.
    pub(in crate::plan) fn new(what: impl Into<String>, action: Action, why: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            why: why.into(),
            disruption: action.disruption(),
            condition: Condition::Own(When::Drift),
            needs_drain: action.impact() == Impact::Drained,
            host: None,
            after: Vec::new(),
            action,
        }
    }

    pub(in crate::plan) fn when(self, when: When) -> Self {
        Self { condition: Condition::Own(when), ..self }
    }

    /// The part follows every change of the turn that restarts something.
    pub(in crate::plan) fn with_restart(self) -> Self {
        Self { condition: Condition::Restart, ..self }
    }

    /// The part becomes a step when the node is drained.
    pub(in crate::plan) fn with_drain(self) -> Self {
        Self { condition: Condition::Drain, ..self }
    }

    /// With `true`, the node is drained for this change although its action alone does not need that.
    pub(in crate::plan) fn drained(self, is_needed: bool) -> Self {
        Self { needs_drain: self.needs_drain || is_needed, ..self }
    }

    pub(in crate::plan) fn disrupts(self, disruption: Disruption) -> Self {
        Self { disruption, ..self }
    }

    /// Adds dependencies besides the previous part.
    pub(in crate::plan) fn after(self, ids: &[StepId]) -> Self {
        Self { after: ids.to_vec(), ..self }
    }
}

/// What decides whether the cordon, the waits and the uncordon of a turn become steps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::plan) enum Basis {
    /// Its changes and the state of the node, so that an interrupted turn is completed.
    State,
    /// Only its changes, because an earlier turn of the same plan may change the state.
    Changes,
    /// Nothing: the user asked for the turn.
    Request,
}

/// The hooks of the site around the changes.
#[derive(Clone, Copy)]
pub(in crate::plan) struct Hooks {
    pub before: HookTime,
    pub after: HookTime,
}

/// The wait of a control plane for all members of etcd. It runs on `host`.
pub(in crate::plan) struct EtcdWait<'a> {
    pub what: String,
    pub members: Vec<String>,
    pub host: &'a str,
}

impl<'a> EtcdWait<'a> {
    /// The wait of a rotation, which restarts only members that are static pods.
    pub(in crate::plan) fn if_stacked(inv: &Inventory, what: String, host: &'a str) -> Option<Self> {
        (inv.etcd.mode == EtcdMode::Stacked).then(|| Self { what, members: planned_members(inv), host })
    }
}

/// Whether a turn uncordons its node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::plan) enum Release {
    Never,
    /// The mark of the change stays until the gate of the wave has passed.
    BeforeGate,
    Finally,
}

/// The description of a turn. The fields from `preparations` on are in the order of the steps.
pub(in crate::plan) struct Turn<'a> {
    pub inv: &'a Inventory,
    pub node: &'a Node,
    pub phase: PhaseId,
    /// The control plane through which provision reads and changes the node object.
    pub through: &'a str,
    pub basis: Basis,
    /// What happens while the node still has its pods.
    pub preparations: Vec<Part>,
    /// The reason of the cordon. With it, the node is drained for the changes that need that.
    pub cordon: Option<&'a str>,
    pub hooks: Option<Hooks>,
    pub changes: Vec<Part>,
    /// The name of the wait of a control plane for its components.
    pub healthy: Option<String>,
    pub etcd: Option<EtcdWait<'a>>,
    /// What follows when the node is healthy.
    pub completions: Vec<Part>,
    pub release: Release,
}

/// The ids that the gate after a turn depends on.
#[derive(Default)]
pub(in crate::plan) struct Planned {
    /// The changes that restart something.
    pub restarts: Vec<StepId>,
    /// The cordon and the uncordon.
    pub cordons: Vec<StepId>,
}

impl<'a> Turn<'a> {
    /// A turn without changes, in which a control plane waits until it is healthy.
    pub(in crate::plan) fn of(
        inv: &'a Inventory,
        node: &'a Node,
        phase: PhaseId,
        through: &'a str,
        basis: Basis,
    ) -> Self {
        Self {
            inv,
            node,
            phase,
            through,
            basis,
            preparations: Vec::new(),
            cordon: None,
            hooks: None,
            changes: Vec::new(),
            healthy: Some("healthy".into()),
            etcd: None,
            completions: Vec::new(),
            release: Release::Never,
        }
    }

    /// Adds the steps of the turn.
    pub(in crate::plan) fn plan(mut self, steps: &mut Steps) -> Planned {
        let (node, phase) = (self.node, self.phase);
        let id = |part: &Part| StepId::new(phase, &node.name, &part.what);
        let ids = |counts: fn(&Part) -> bool| self.changes.iter().filter(|part| counts(part)).map(id).collect();
        let drained: Vec<StepId> = ids(|part| part.needs_drain);
        let restarts: Vec<StepId> = ids(|part| part.disruption > Disruption::Quiet);

        let mut parts = std::mem::take(&mut self.preparations);
        let emptying = self.cordon_and_drain(&drained, &restarts);
        let mut cordons: Vec<StepId> = emptying.first().map(id).into_iter().collect();
        parts.extend(emptying);
        parts.append(&mut self.changes);
        parts.extend(self.waits());
        parts.append(&mut self.completions);
        if let Some(uncordon) = self.uncordon(&cordons) {
            cordons.push(id(&uncordon));
            parts.extend(self.hooks.iter().flat_map(|hooks| hook_parts(self.inv, node, hooks.after, &[id(&uncordon)])));
            parts.push(uncordon);
        }

        for part in parts {
            steps.add(phase, part.host.as_ref().unwrap_or(&node.name), &part.what, part.action, &part.why);
            steps.disrupts(part.disruption);
            steps.after(part.after);
            steps.when(match part.condition {
                Condition::Own(when) => when,
                Condition::Restart if self.basis == Basis::State => When::DriftOrWith(restarts.clone()),
                Condition::Restart => When::AlwaysWith(restarts.clone()),
                // Pods may have moved to this node since the plan was made.
                Condition::Drain => When::AlwaysWith(drained.clone()),
            });
        }
        Planned { restarts, cordons }
    }

    /// The cordon, the drain, and the hooks before the changes. None of them when no change needs a drain.
    fn cordon_and_drain(&self, drained: &[StepId], restarts: &[StepId]) -> Vec<Part> {
        let Some(why) = self.cordon.filter(|_| !drained.is_empty()) else { return Vec::new() };
        let (node, through) = (self.node.name.clone(), self.through.to_owned());
        let cordon = action::Cordon { node: node.clone(), version: self.inv.version_name(), through: through.clone() };
        let cordon = Part::new("cordon", Action::Cordon(cordon), why);
        let cordon = match self.basis {
            Basis::State => cordon.when(When::OnlyWith([drained, restarts].concat())),
            Basis::Changes | Basis::Request => cordon.with_drain(),
        };
        let policy = &self.inv.upgrade.drain;
        let unfinished = match policy.unfinished {
            // No later plan would show that the node has missed the change.
            Unfinished::Skip if self.basis == Basis::Request => Unfinished::default(),
            other => other,
        };
        let drain = action::Drain { node, through, timeout_s: policy.timeout_s, grace_s: policy.grace_s, unfinished };
        let why = "its pods are evicted as their disruption budgets allow";
        let mut parts = vec![cordon, Part::new("drain", Action::Drain(drain), why).with_drain()];
        parts.extend(self.hooks.iter().flat_map(|hooks| hook_parts(self.inv, self.node, hooks.before, drained)));
        parts
    }

    fn waits(&mut self) -> Vec<Part> {
        if !self.node.role.is_control_plane() {
            return Vec::new();
        }
        let healthy = self.healthy.take().map(|what| healthy_part(self.inv, self.node, what));
        let etcd = self.etcd.take().map(|EtcdWait { what, members, host }| Part {
            host: Some(host.to_owned()),
            ..etcd_part(self.inv, what, members)
        });
        healthy.into_iter().chain(etcd).map(Part::with_restart).collect()
    }

    fn uncordon(&self, cordon: &[StepId]) -> Option<Part> {
        let ends = match self.release {
            Release::Never => return None,
            Release::BeforeGate => false,
            Release::Finally => true,
        };
        let uncordon = action::Uncordon { node: self.node.name.clone(), through: self.through.to_owned(), ends };
        let why = "the node is healthy; a cordon that provision did not set stays";
        let uncordon = Part::new("uncordon", Action::Uncordon(uncordon), why);
        Some(match self.basis {
            Basis::State => uncordon.when(When::DriftOrWith(cordon.to_vec())),
            Basis::Changes | Basis::Request => uncordon.with_drain(),
        })
    }
}

/// How long a control plane and etcd may take to be healthy again, in seconds.
fn recovery_s(inv: &Inventory) -> u64 {
    inv.upgrade.gate_timeout_s.max(inv.verify.timeout_s)
}

/// The wait for the components of a control plane.
pub(in crate::plan) fn healthy_part(inv: &Inventory, node: &Node, what: impl Into<String>) -> Part {
    let wait = Action::WaitControlPlane(action::WaitControlPlane::of(node, recovery_s(inv)));
    Part::new(what, wait, "the control plane must be healthy before the next one changes")
}

/// The wait for these members of etcd.
pub(in crate::plan) fn etcd_part(inv: &Inventory, what: impl Into<String>, members: Vec<String>) -> Part {
    let wait = Action::WaitEtcdMembers(action::WaitEtcdMembers { members, timeout_s: recovery_s(inv) });
    Part::new(what, wait, "all etcd members must be healthy before the next one restarts")
}

/// The wait until a node is Ready.
pub(in crate::plan) fn ready_part(inv: &Inventory, node: &Node, through: &str) -> Part {
    let (node, through) = (node.name.clone(), Some(through.to_owned()));
    let wait = action::WaitNodeReady { node, timeout_s: inv.upgrade.gate_timeout_s, through };
    Part::new("ready", Action::WaitNodeReady(wait), "the node must be back")
}

/// The check of the network and the runtime of a node. After a reboot, its node object may still be the earlier one.
pub(in crate::plan) fn works_part(inv: &Inventory, effects: Vec<Effect>) -> Part {
    let check = action::CheckNode { effects, timeout_s: inv.upgrade.gate_timeout_s };
    Part::new("node", Action::CheckNode(check), "the node must work")
}

/// The hooks of a node at this time, each with its name in an id and its reason.
pub(in crate::plan) fn hook_actions(inv: &Inventory, node: &Node, when: HookTime) -> Vec<(String, Action, String)> {
    let of = |hook: &crate::inventory::Hook| {
        let run = action::RunHook {
            name: hook.name.clone(),
            command: hook.command.clone(),
            timeout_s: hook.timeout_s,
            kubernetes: None,
        };
        let command = hook.command.split_whitespace().collect::<Vec<_>>().join(" ");
        (format!("hook-{}", hook.name), Action::RunHook(run), format!("[[hooks]] has the command: {command}"))
    };
    inv.hooks_of(node, when).map(of).collect()
}

/// The hooks of a node at this time. They run with one of the steps `with`.
pub(in crate::plan) fn hook_parts(inv: &Inventory, node: &Node, time: HookTime, with: &[StepId]) -> Vec<Part> {
    let part = |(what, hook, why): (String, Action, String)| Part::new(what, hook, why);
    hook_actions(inv, node, time).into_iter().map(|hook| part(hook).when(When::AlwaysWith(with.to_vec()))).collect()
}

/// The members of etcd that the inventory has.
pub(in crate::plan) fn planned_members(inv: &Inventory) -> Vec<String> {
    member_hosts(inv).into_iter().map(|node| node.name).collect()
}

/// The members that etcd lists, and those of the inventory when it does not answer.
pub(in crate::plan) fn etcd_members(inv: &Inventory, facts: &Facts) -> Vec<String> {
    facts.etcd_member_names(inv)
}
