//! The fate of each evicted pod in a plan, what is lost, and what is waited for. Pure.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::model::{Cause, Forecast, Outcome, PodFate, Risk, WorstCase};
use super::scope::Scope;
use crate::cluster::api::{Application, Pod};
use crate::cluster::drain::fate::{Fates, Loss};
use crate::inventory::{Drain, Fate, Unfinished};

/// A pod that declares no more than these seconds is not named as the worst case.
const ORDINARY_S: u64 = 300;

/// What the plan says about a pod besides its fate.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Remark {
    Refused(Loss),
    Accepted(Loss),
    Awaited,
}

/// Adds the fates of the pods and their risks. `waiting` has the full names of the pods whose successors find no node.
pub(super) fn evaluate(
    fates: &Fates<'_>,
    scope: &Scope,
    evicted: &[&Pod],
    waiting: &HashSet<String>,
    forecast: &mut Forecast,
) {
    let mut counts: BTreeMap<(Fate, Application), usize> = BTreeMap::new();
    let mut remarks: BTreeMap<(Remark, Application), BTreeSet<String>> = BTreeMap::new();

    for pod in evicted {
        let outlook = fates.outlook(pod, false);
        let waits = outlook.fate == Fate::Moves && !waiting.is_empty() && waiting.contains(&pod.full_name());
        let fate = if waits { Fate::Returns } else { outlook.fate };
        *counts.entry((fate, pod.application())).or_default() += 1;

        add_periods(&fates.rules.inv.upgrade.drain, pod, fate, forecast);

        let refused = outlook.refused.into_iter().map(Remark::Refused);
        let accepted = outlook.accepted.into_iter().map(Remark::Accepted);
        for remark in refused.chain(accepted).chain((fate == Fate::Finishes).then_some(Remark::Awaited)) {
            remarks.entry((remark, pod.application())).or_default().insert(pod.node.clone());
        }
    }

    for ((fate, application), pods) in counts {
        forecast.fates.push(PodFate { application: application.to_string(), fate, pods });
    }
    for ((remark, application), nodes) in remarks {
        forecast.risks.push(match remark {
            Remark::Refused(loss) if nodes.is_subset(&scope.optional) => skipped(&loss, &application, nodes),
            Remark::Refused(loss) => refused(&loss, &application, nodes),
            Remark::Accepted(loss) => accepted(&loss, &application, nodes),
            Remark::Awaited => awaited(&fates.rules.inv.upgrade.drain, &application, nodes),
        });
    }
}

/// Adds how long a drain is expected to wait for the pod, and how long it may wait without any fault.
fn add_periods(policy: &Drain, pod: &Pod, fate: Fate, forecast: &mut Forecast) {
    let (expected_s, declared_s) = match fate {
        Fate::Finishes => (policy.finish_limit_s().min(pod.deadline_s.unwrap_or(u64::MAX)), policy.finish_limit_s()),
        _ => (pod.delay_s, policy.grace_s.map_or(pod.grace_s, u64::from).saturating_add(pod.start_s)),
    };

    for (by_node, seconds) in [(&mut forecast.expected_s, expected_s), (&mut forecast.declared_s, declared_s)] {
        let longest_s = by_node.entry(pod.node.clone()).or_default();
        *longest_s = seconds.max(*longest_s);
    }

    let longest_s = forecast.worst_case.as_ref().map_or(ORDINARY_S, |worst| worst.seconds);
    if fate != Fate::Finishes && declared_s > longest_s {
        forecast.worst_case = Some(WorstCase { pod: pod.full_name(), node: pod.node.clone(), seconds: declared_s });
    }
}

fn refused(loss: &Loss, application: &Application, nodes: BTreeSet<String>) -> Risk {
    let (outcome, cause) = match loss {
        Loss::NoController => (Outcome::StaysDown, Cause::NoController),
        Loss::NotRestarted => (Outcome::StaysDown, Cause::NotRestarted),
        Loss::Declared => (Outcome::MayStayDown, Cause::NotRestarted),
        Loss::DeletedClaim(_) | Loss::HostPath(_) | Loss::LocalData => (Outcome::LosesData, Cause::LocalData),
    };
    let remedy = loss.remedy().to_owned();
    Risk {
        application: application.to_string(),
        nodes,
        outcome,
        cause,
        reason: loss.to_string(),
        remedy,
        refused: true,
    }
}

fn skipped(loss: &Loss, application: &Application, nodes: BTreeSet<String>) -> Risk {
    let reason = format!("{loss}, so the node is skipped");
    Risk { outcome: Outcome::BlocksDrain, reason, refused: false, ..refused(loss, application, nodes) }
}

fn accepted(loss: &Loss, application: &Application, nodes: BTreeSet<String>) -> Risk {
    let remedy = "the inventory allows this loss, so save what you need first".to_owned();
    Risk { remedy, refused: false, ..refused(loss, application, nodes) }
}

fn awaited(policy: &Drain, application: &Application, nodes: BTreeSet<String>) -> Risk {
    let then = match policy.unfinished {
        Unfinished::Pause => "the run stops",
        Unfinished::Skip => "the node is skipped",
        Unfinished::Force => "the pod is deleted",
    };

    Risk {
        application: application.to_string(),
        nodes,
        outcome: Outcome::Awaited,
        cause: Cause::Job,
        reason: format!("it has {} s to finish after the cordon, and then {then}", policy.finish_limit_s()),
        remedy: "wait until it ends, raise upgrade.drain.finish_s, or add [[upgrade.pods]] with fate = \"lost\""
            .to_owned(),
        refused: false,
    }
}
