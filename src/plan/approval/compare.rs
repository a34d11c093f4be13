//! How a saved plan differs from the plan that the same command creates now. Each function names the differences. Pure.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::discriminant;

use super::coverage::Coverage;
use super::prepared::{remainder, without_numbers};
use super::varying::{Occasion, stable};
use crate::action::{Action, Disruption};
use crate::core::{Digest, Drift, PhaseId};
use crate::plan::model::{Plan, Step, Versions};
use crate::plan::output::description::Description;

/// The differences that are known before a host is contacted.
#[must_use]
pub fn other_inputs(saved: &Plan, now: &Plan) -> Vec<String> {
    let (Some(then), Some(subject)) = (&saved.subject, &now.subject) else { return vec!["provision itself".into()] };
    let program = |plan: &Plan| (plan.format_version, plan.inputs.tool.clone());
    // A signature that was added since makes no difference.
    let still_signs = |name: &String| subject.bundle_signers.iter().flatten().any(|signer| signer == name);
    let is_same_bundle = saved.inputs.bundle == now.inputs.bundle;
    let all = [
        (saved.cluster != now.cluster, format!("the cluster (the plan is for {})", saved.cluster)),
        (
            (&then.command, &then.arguments) != (&subject.command, &subject.arguments),
            format!("the command (the plan is for `{}`)", then.command_line()),
        ),
        (program(saved) != program(now) || then.build != subject.build, "provision itself".into()),
        (saved.inputs.inventory != now.inputs.inventory, "the inventory or one of its files".into()),
        (!is_same_bundle, "the bundle".into()),
        (is_same_bundle && !then.bundle_signers.iter().flatten().all(still_signs), "the signers of the bundle".into()),
    ];
    all.into_iter().filter_map(|(differs, what)| differs.then_some(what)).collect()
}

/// The hosts that are other machines now. With `same_ca`, another CA counts too: a change that has begun may create or
/// replace it.
#[must_use]
pub fn other_hosts(saved: &Plan, now: &Plan, same_ca: bool) -> Vec<String> {
    let (Some(then), Some(now)) = (&saved.subject, &now.subject) else { return vec!["the hosts".into()] };
    let unknown = Digest::of(b"");
    let is_other = |name: &&String| match (then.hosts.get(*name), now.hosts.get(*name)) {
        (Some(a), Some(b)) => {
            a.address != b.address
                || a.machine.as_ref().zip(b.machine.as_ref()).is_some_and(|(a, b)| a != b || *a == unknown)
        }
        _ => true,
    };
    let names: BTreeSet<&String> = then.hosts.keys().chain(now.hosts.keys()).collect();
    let hosts = names.into_iter().filter(is_other).map(|name| format!("the machine of host {name}"));
    hosts.chain((same_ca && then.ca != now.ca).then(|| "the cluster's CA".into())).collect()
}

/// The workers that have stopped since a plan was saved, and without which its command may continue.
#[derive(Debug, Default)]
pub struct Loss {
    /// Their names.
    pub hosts: BTreeSet<String>,
    /// The warnings that a plan has because of skipped hosts.
    pub warnings: Vec<String>,
}

/// The differences in the state of the hosts, and in all that approvers read, before the first step.
#[must_use]
pub fn other_content(saved: &Plan, now: &Plan, loss: &Loss) -> Vec<String> {
    if !now.skipped.iter().filter(|(name, _)| !loss.hosts.contains(*name)).eq(&saved.skipped) {
        return vec!["the skipped hosts".into()];
    }
    let (a, b) = (&saved.inputs.hosts, &now.inputs.hosts);
    let names: BTreeSet<&String> = a.keys().chain(b.keys()).collect();
    let hosts: Vec<String> =
        names.into_iter().filter(|n| a.get(*n) != b.get(*n)).map(|n| format!("host {n}")).collect();
    // The digest of a host covers its steps, and some of them name the lost workers.
    if !hosts.is_empty() && loss.hosts.is_empty() {
        return hosts;
    }

    let remainder = remainder(saved, now);
    let saved = remainder.as_ref().unwrap_or(saved);
    let all = [
        (!same_steps(saved, now, loss), "the steps"),
        (!same_warnings(saved, now, loss), "the warnings"),
        (!loss.drift_of_others(saved).eq(loss.drift_of_others(now)), "the differences that no step changes"),
        (!same_versions(saved, now, loss), "the versions of Kubernetes"),
    ];
    all.into_iter().filter(|(differs, _)| *differs).map(|(_, what)| what.into()).collect()
}

impl Loss {
    fn drift_of_others<'a>(&'a self, plan: &'a Plan) -> impl Iterator<Item = &'a Drift> {
        plan.drift.iter().filter(|drift| !self.hosts.contains(&drift.host))
    }

    fn has_all(&self, names: &[&str]) -> bool {
        !names.is_empty() && names.iter().all(|name| self.hosts.contains(*name))
    }
}

/// A step as approvers read it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Shown<'a> {
    phase: PhaseId,
    host: &'a str,
    action: Digest,
    disruption: Disruption,
    reason: Option<&'a str>,
    diff: Option<&'a str>,
}

impl<'a> Shown<'a> {
    fn of(step: &'a Step, occasion: Occasion) -> Self {
        // The reason of such a step may name a lost worker.
        let has_reason = occasion == Occasion::Always || step.action.is_change() && !depends_on_workers(&step.action);
        Self {
            phase: step.phase,
            host: &step.host,
            action: stable(&Description::of(&step.action), &[occasion]),
            disruption: step.disruption,
            reason: has_reason.then_some(step.reason.as_str()),
            diff: step.diff.as_deref(),
        }
    }
}

fn same_steps(saved: &Plan, now: &Plan, loss: &Loss) -> bool {
    let stages = [(&saved.steps, &now.steps), (&saved.later, &now.later)];
    if !loss.hosts.is_empty() {
        let coverage = Coverage::of(saved);
        return stages.into_iter().all(|(saved, now)| same_for_the_others(saved, now, loss, &coverage));
    }
    let is_same = |(a, b): (&Step, &Step)| {
        a.id == b.id && a.needs == b.needs && Shown::of(a, Occasion::Always) == Shown::of(b, Occasion::Always)
    };
    stages.into_iter().all(|(saved, now)| saved.len() == now.len() && saved.iter().zip(now).all(is_same))
}

/// Whether the hosts that remain have the saved steps. The waves are formed again without the lost workers, so the ids
/// and the order do not count.
fn same_for_the_others(saved: &[Step], now: &[Step], loss: &Loss, coverage: &Coverage<'_>) -> bool {
    let remaining = saved.iter().filter(|step| !loss.has_all(&step.nodes()));
    let before: BTreeMap<Shown<'_>, &Step> = remaining.map(|step| (Shown::of(step, Occasion::Loss), step)).collect();
    let after: BTreeMap<Shown<'_>, &Step> = now.iter().map(|step| (Shown::of(step, Occasion::Loss), step)).collect();
    let kinds: HashSet<_> = now.iter().map(|step| (step.phase, discriminant(&step.action))).collect();
    let may_go =
        |step: &Step| depends_on_workers(&step.action) && !kinds.contains(&(step.phase, discriminant(&step.action)));
    let may_come =
        |step: &Step| (!step.action.is_change() || depends_on_workers(&step.action)) && coverage.allows(step);
    before.iter().all(|(shown, step)| after.contains_key(shown) || may_go(step))
        && after.iter().all(|(shown, step)| before.contains_key(shown) || may_come(step))
}

/// Whether a plan has this action depending on which workers answer.
fn depends_on_workers(action: &Action) -> bool {
    matches!(
        action,
        Action::ApproveServing(_)
            | Action::Gate(_)
            | Action::HoldNodes(_)
            | Action::Prune(_)
            | Action::RestartOlderPods(_)
            | Action::RollOut(_)
            | Action::SignKubeletCertificates(_)
            | Action::SpreadDns(_)
            | Action::TestPodNetwork(_)
            | Action::WaitGates(_)
            | Action::WaitNodeReady(_)
    )
}

/// After a loss, a warning may be gone, and a new one must be about the lost workers.
fn same_warnings(saved: &Plan, now: &Plan, loss: &Loss) -> bool {
    let (before, after) = (warnings(saved), warnings(now));
    if loss.hosts.is_empty() {
        return before == after;
    }
    let is_of_lost = |warning: &str| warning.split_once(": ").is_some_and(|(host, _)| loss.hosts.contains(host));
    after.iter().all(|warning| before.contains(warning) || loss.warnings.contains(warning) || is_of_lost(warning))
}

/// A lost worker does not count among the nodes of its version.
fn same_versions(saved: &Plan, now: &Plan, loss: &Loss) -> bool {
    let (Some(before), Some(after)) = (&saved.kubernetes, &now.kubernetes) else {
        return saved.kubernetes == now.kubernetes;
    };
    let nodes = |of: &Versions| of.running.values().fold(0_usize, |sum, count| sum.saturating_add(*count));
    before.wanted == after.wanted
        && after.running.iter().all(|(version, count)| before.running.get(version).is_some_and(|own| own >= count))
        && nodes(before) <= nodes(after) + loss.hosts.len()
}

/// The warnings, with those about a host in the form `HOST: TEXT` without their numbers: these are measured, like the
/// offset of a clock or the free space, and differ in every run.
fn warnings(plan: &Plan) -> Vec<String> {
    let is_host = |name: &str| plan.subject.as_ref().is_some_and(|subject| subject.hosts.contains_key(name));
    let stable = |warning: &String| match warning.split_once(": ") {
        Some((host, text)) if is_host(host) => format!("{host}: {}", without_numbers(text)),
        _ => warning.clone(),
    };
    plan.warnings.iter().map(stable).collect()
}
