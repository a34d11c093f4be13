//! Divides a plan into segments. Between two of them, no host is out of service. Pure.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use crate::action::{Action, Disruption};
use crate::core::{Limit, PhaseId, Turns, spec};
use crate::plan::model::Step;

/// Consecutive steps of a plan: the turn of one host, the turns of a wave with their gate, or the steps between turns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    /// The places of its steps in the plan.
    pub steps: Range<usize>,
    /// The phase of its first step.
    pub phase: PhaseId,
    /// The hosts that have their turn in it.
    pub hosts: BTreeSet<String>,
    /// Whether a run may end before it. Other segments disturb nothing, and prepare or complete their neighbours.
    pub may_wait: bool,
}

impl Segment {
    #[must_use]
    pub fn is_turn(&self) -> bool {
        !self.hosts.is_empty()
    }

    fn of(all: &[Step], steps: Range<usize>) -> Self {
        let own = &all[steps.clone()];
        let hosts: BTreeSet<String> =
            own.iter().filter(|step| is_of_turn(step)).map(|step| step.host.clone()).collect();
        let may_wait = !hosts.is_empty() || own.iter().any(disturbs_cluster);

        Self { phase: all[steps.start].phase, steps, hosts, may_wait }
    }
}

/// The segments of these steps, in their order. Each step is in exactly one.
#[must_use]
pub fn segments(steps: &[Step]) -> Vec<Segment> {
    let starts = starts(steps);
    let ends = starts.iter().skip(1).copied().chain([steps.len()]);

    let mut all: Vec<Segment> = Vec::new();
    for (&start, end) in starts.iter().zip(ends) {
        let segment = Segment::of(steps, start..end);
        match all.last_mut() {
            Some(last) if !last.may_wait && !segment.may_wait && last.phase == segment.phase => last.steps.end = end,
            _ => all.push(segment),
        }
    }
    all
}

/// The places of the steps that begin a group of phases, or that change another host after a wave has ended.
fn starts(steps: &[Step]) -> Vec<usize> {
    let mut starts = Vec::new();
    let mut current_group = None;
    let mut current_ids: HashSet<&str> = HashSet::new();
    let mut changed_host = None;

    for (place, step) in steps.iter().enumerate() {
        // A check belongs to the changes before it, whichever host runs it.
        let is_change = step.action.is_change() && !matches!(step.action, Action::Gate(_));
        let changes_next_host = is_change && changed_host.is_some_and(|host| host != &step.host);
        let waits = spec(step.phase).concurrency == Limit::InOrder
            || step.needs.iter().any(|need| current_ids.contains(need.as_str()));

        if current_group != Some(group(step.phase)) || has_turns(step.phase) && changes_next_host && waits {
            starts.push(place);
            current_group = Some(group(step.phase));
            current_ids.clear();
            changed_host = None;
        }

        current_ids.insert(&step.id);
        if is_change {
            changed_host = Some(&step.host);
        }
    }
    starts
}

/// The first of the phases through which hosts pass side by side.
fn group(phase: PhaseId) -> PhaseId {
    match phase {
        _ if phase <= PhaseId::Images => PhaseId::Preflight,
        _ if (PhaseId::Restore..=PhaseId::Label).contains(&phase) => PhaseId::Restore,
        _ => phase,
    }
}

fn has_turns(phase: PhaseId) -> bool {
    matches!(phase.turns(), Turns::Checked | Turns::OwnChecks)
}

/// Of an interrupted turn, only the uncordon may be left.
fn is_of_turn(step: &Step) -> bool {
    step.disturbs_in_turn() || matches!(step.action, Action::Uncordon(_))
}

fn disturbs_cluster(step: &Step) -> bool {
    match step.phase {
        PhaseId::Addons => step.action.is_change(),
        PhaseId::Verify | PhaseId::Protect | PhaseId::Prune => false,
        phase => phase > PhaseId::Images && step.disruption > Disruption::Quiet,
    }
}
