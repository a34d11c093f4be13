//! What an approver reads first: versions, skipped hosts, and what is disrupted in which order. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::groups::joining;
use super::phase_name::phase_name;
use crate::action::{Action, Disruption, Drain, Evacuate, ForgetNode, LeaveEtcd};
use crate::core::ranges::compress;
use crate::core::span::Span;
use crate::core::{Limit, PhaseId, spec};
use crate::inventory::skipped_lines;
use crate::plan::model::{Plan, Step, Versions};
use crate::plan::timing::model::WaveEstimate;

/// The heading of the plan with its versions and its skipped hosts, as lines with a name and a value.
pub(in crate::plan) fn facts(plan: &Plan) -> Vec<(&'static str, String)> {
    let mut all = plan.heading();
    all.extend(plan.kubernetes.as_ref().map(|of| ("Kubernetes", versions(of))));
    all.extend(plan.estimate.as_ref().map(|estimate| ("Time", estimate.summary())));
    let worst_case = plan.forecast.as_ref().and_then(|forecast| forecast.worst_case.as_ref());
    all.extend(worst_case.map(|worst_case| ("Worst case", worst_case.to_string())));
    all.extend(skipped_lines(&plan.skipped).into_iter().map(|line| ("Skipped", line)));
    all
}

/// A line with the estimate of each turn or wave. Unless `all` are wanted, a phase of many has one line.
pub(super) fn wave_times(plan: &Plan, all: bool) -> Vec<String> {
    const LISTED: usize = 8;
    let waves = plan.estimate.as_ref().map_or(&[][..], |estimate| &estimate.waves);
    let mut had_turn = BTreeSet::new();
    let mut line = |wave: &WaveEstimate| {
        let steps = if plan.steps.iter().any(|step| step.phase == wave.phase) { &plan.steps } else { &plan.later };
        let hosts = compress(wave.hosts.iter().map(String::as_str));
        let again = if had_turn.insert((wave.phase, hosts.clone())) { "" } else { " again" };
        format!("{} of {hosts}{again}: {}", phase_name(steps, wave.phase), wave.duration)
    };

    let mut lines = Vec::new();
    for phase in waves.chunk_by(|wave, next| wave.phase == next.phase) {
        let (listed, others) = phase.split_at(if all || phase.len() <= LISTED { phase.len() } else { LISTED / 2 });
        lines.extend(listed.iter().map(&mut line));

        let rest: Span = others.iter().map(|wave| wave.duration).sum();
        lines.extend((!others.is_empty()).then(|| format!("{} more (-v shows each): {rest}", others.len())));
    }
    lines
}

fn versions(Versions { running, wanted }: &Versions) -> String {
    if running.keys().all(|version| version == wanted) {
        return wanted.clone();
    }
    let from: Vec<String> = running.iter().map(|(version, nodes)| format!("{version} on {nodes} nodes")).collect();
    format!("{wanted}, from {}", from.join(" and "))
}

/// A sentence for each disruption of a phase, in their order. A host is named with its strongest one. The services of a
/// host that joins do not count.
pub(super) fn disruptions(plan: &Plan) -> Vec<String> {
    let new = joining(plan.steps.iter().chain(&plan.later));
    let counts = |step: &&Step| match step.disruption {
        Disruption::None | Disruption::Quiet => false,
        Disruption::RestartsService | Disruption::MovesPods => !new.contains(step.host.as_str()),
        _ => true,
    };

    let mut sentences = Vec::new();
    for steps in plan.stages().into_iter().flat_map(|(stage, _)| stage.chunk_by(|a, b| a.phase == b.phase)) {
        let mut strongest: BTreeMap<&str, Disruption> = BTreeMap::new();
        for step in steps.iter().filter(counts) {
            let known = strongest.entry(disrupted(step)).or_insert(step.disruption);
            *known = step.disruption.max(*known);
        }

        let mut named = BTreeSet::new();
        for step in steps.iter().filter(counts) {
            if strongest[disrupted(step)] == step.disruption && named.insert(step.disruption) {
                let hosts = strongest.iter().filter(|(_, own)| **own == step.disruption).map(|(host, _)| *host);
                let hosts: Vec<&str> = hosts.collect();
                let how = if hosts.len() == 1 { String::new() } else { manner(steps, step.phase) };
                let phase = phase_name(steps, step.phase);
                sentences.push(format!("{phase}: {}{how}: {}", compress(hosts), step.disruption.words()));
            }
        }
    }
    sentences
}

/// What a step disrupts. A control plane that only sends the requests is not disrupted.
fn disrupted(step: &Step) -> &str {
    match &step.action {
        Action::Drain(Drain { node, .. })
        | Action::Evacuate(Evacuate { node, .. })
        | Action::LeaveEtcd(LeaveEtcd { node, .. })
        | Action::ForgetNode(ForgetNode { node }) => node,
        Action::ForgetLostNodes(_) => "lost nodes",
        Action::SpreadDns(_) => "CoreDNS",
        Action::UninstallRelease(_) => "the cluster",
        _ => &step.host,
    }
}

/// How several hosts take their turns in the steps of a phase.
fn manner(steps: &[Step], phase: PhaseId) -> String {
    let is_gate = |step: &&Step| matches!(step.action, Action::Gate(_) | Action::WaitGates(_));
    let waves: Vec<usize> = steps.iter().filter(is_gate).map(|step| step.nodes().len()).collect();
    let turns = steps.iter().filter(|step| step.id.contains("/wave-")).count();
    match waves.iter().max() {
        _ if spec(phase).concurrency == Limit::InOrder => ", one at a time".into(),
        Some(most) => format!(", in {} waves of at most {most}", waves.len()),
        None if turns > 0 => format!(", in {turns} waves"),
        None => String::new(),
    }
}
