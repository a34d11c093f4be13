//! What an approver reads first: versions, skipped hosts, and what is disrupted in which order. Pure.

use std::collections::BTreeSet;

use super::groups::joining;
use super::phase_name::phase_name;
use crate::action::{Action, Disruption};
use crate::core::ranges::compress;
use crate::core::span::Span;
use crate::core::{Limit, spec};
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
    let line = |wave: &WaveEstimate| {
        let steps = if plan.steps.iter().any(|step| step.phase == wave.phase) { &plan.steps } else { &plan.later };
        let hosts = compress(wave.hosts.iter().map(String::as_str));
        format!("{} of {hosts}: {}", phase_name(steps, wave.phase), wave.duration)
    };

    let mut lines = Vec::new();
    for phase in waves.chunk_by(|wave, next| wave.phase == next.phase) {
        let (listed, others) = phase.split_at(if all || phase.len() <= LISTED { phase.len() } else { LISTED / 2 });
        lines.extend(listed.iter().map(line));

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

/// A sentence for each phase that disrupts something, in their order. The services of a host that joins do not count.
pub(super) fn disruptions(plan: &Plan) -> Vec<String> {
    let new = joining(plan.steps.iter().chain(&plan.later));
    let counts = |step: &&Step| match step.disruption {
        Disruption::None | Disruption::Quiet => false,
        Disruption::RestartsService | Disruption::MovesPods => !new.contains(step.host.as_str()),
        _ => true,
    };
    let sentence = |steps: &[Step]| {
        let (phase, strongest) = steps.iter().filter(counts).map(|step| (step.phase, step.disruption)).max()?;
        let hosts: BTreeSet<&str> = steps.iter().filter(counts).map(|step| step.host.as_str()).collect();
        let is_gate = |step: &&Step| matches!(step.action, Action::Gate(_) | Action::WaitGates(_));
        let waves: Vec<usize> = steps.iter().filter(is_gate).map(|step| step.nodes().len()).collect();
        let turns = steps.iter().filter(|step| step.id.contains("/wave-")).count();
        let how = match waves.iter().max() {
            _ if hosts.len() == 1 => String::new(),
            _ if spec(phase).concurrency == Limit::InOrder => ", one at a time".into(),
            Some(most) => format!(", in {} waves of at most {most}", waves.len()),
            None if turns > 0 => format!(", in {turns} waves"),
            None => String::new(),
        };
        Some(format!("{}: {}{how}: {}", phase_name(steps, phase), compress(hosts), strongest.words()))
    };
    [&plan.steps, &plan.later]
        .into_iter()
        .flat_map(|all| all.chunk_by(|a, b| a.phase == b.phase))
        .filter_map(sentence)
        .collect()
}
