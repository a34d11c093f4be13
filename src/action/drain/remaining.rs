//! The pods that are still on a node after a round of its drain, and why.

use std::collections::BTreeSet;
use std::time::Duration;

use super::applications::NodeTurn;
use super::readiness::{Shortfall, declared_s};
use crate::cluster::api::{Application, Failure, Pod, excerpt};
use crate::cluster::drain::floor::{Candidate, Decision, Obstacle};
use crate::cluster::drain::rules::Rules;
use crate::core::error::Error;
use crate::core::refusal::{lines_up_to, listed, listed_up_to};

const FOR_JOBS: &str = "wait until these pods have finished, or delete them, then run the same command again";
const FOR_FLOOR: &str = "repair the application or give its new pod a node, then run the same command again; to accept its \
                         outage, delete the pod with kubectl, or add the application to upgrade.exempt";
const FOR_DENIAL: &str = "run more replicas or allow one disruption in the budget, then run the same command again; \
                          upgrade.drain.unfinished = \"force\" deletes such pods";
const FOR_CLOSED: &str = "ask the owner, and allow one disruption in the budget, then run the same command again; \
                          upgrade.drain.unfinished = \"force\" deletes such pods";
const FOR_TERMINATING: &str = "check the kubelet and the finalizers of these pods, then run the same command again; on a \
                               node that is NotReady, a drain does not wait for their end";
const FOR_OPERATOR: &str = "read the log of the operator that keeps the pod, then run the same command again; \
                            upgrade.drain.unfinished = \"force\" does not delete such a pod";

#[derive(Default)]
pub(super) struct Remaining {
    pods: Vec<String>,
    reasons: BTreeSet<String>,
    hints: BTreeSet<&'static str>,
    /// An application whose floor keeps a pod.
    at_floor: Option<Application>,
    /// The longest period that a pod declares which starts or terminates now.
    pub declared_s: u64,
    pub has_jobs: bool,
    /// Whether the drain waits for something else than the end of a Job.
    is_stalled: bool,
    pub waits_for_replicas: bool,
    /// Whether `force` may delete the pods: the API has answered, and no operator keeps one of them.
    pub may_force: bool,
}

impl Remaining {
    /// The API did not show the pods, which says nothing about them.
    pub(super) fn unknown(error: &Error) -> Self {
        Self { reasons: [excerpt(&error.in_short())].into(), is_stalled: true, ..Self::default() }
    }

    /// `grace_s` replaces the grace periods of the pods.
    pub(super) fn terminating(pods: &[&Pod], grace_s: Option<u32>) -> Self {
        let reason = (!pods.is_empty()).then(|| "evicted pods are terminating".to_owned());
        Self {
            pods: pods.iter().map(|pod| pod.full_name()).collect(),
            hints: reason.iter().map(|_| FOR_TERMINATING).collect(),
            reasons: reason.into_iter().collect(),
            declared_s: pods.iter().map(|pod| grace_s.map_or(pod.grace_s, u64::from)).max().unwrap_or(0),
            is_stalled: !pods.is_empty(),
            may_force: true,
            ..Self::default()
        }
    }

    /// `failure` is that of the last request for the pod.
    pub(super) fn add(
        &mut self,
        candidate: &Candidate<'_>,
        decision: &Decision,
        failure: Option<&Failure>,
        rules: &Rules<'_>,
    ) {
        let Candidate { pod, budget, replicas, .. } = candidate;
        let name = pod.full_name();
        let has_operator = budget.is_some_and(|budget| budget.is_declared) || rules.gives_to_operator(pod);
        self.may_force &= !has_operator;

        if let Some(replicas) = replicas {
            let min_ready_s = replicas.workload.map_or(0, |workload| workload.min_ready_s);
            self.declared_s = self.declared_s.max(declared_s(&replicas.pods, min_ready_s));
        }

        match decision {
            Decision::Wait(Obstacle::OtherPods) => {}
            Decision::Wait(Obstacle::Unfinished) => {
                self.has_jobs = true;
                self.reasons.insert(format!("{name} has not finished"));
                self.hints.insert(FOR_JOBS);
            }
            Decision::Wait(Obstacle::Floor { available, needed }) => self.add_floor(candidate, *available, *needed),
            Decision::Wait(Obstacle::Budget) | Decision::Evict | Decision::Release => {
                self.add_denial(candidate, failure);
                self.hints.insert(match budget {
                    _ if has_operator => FOR_OPERATOR,
                    Some(budget) if budget.is_closed_on_purpose() => FOR_CLOSED,
                    _ => FOR_DENIAL,
                });
            }
        }
        self.pods.push(name);
    }

    fn add_floor(&mut self, candidate: &Candidate<'_>, available: usize, needed: usize) {
        let application = candidate.pod.application();
        let mut others = candidate.replicas.iter().flat_map(|replicas| &replicas.pods);
        let problem = others.find_map(|other| Some(format!(" ({}: {})", other.full_name(), other.problem.as_ref()?)));

        let problem = problem.unwrap_or_default();
        self.reasons.insert(format!("{application} needs {needed} other ready pods, and has {available}{problem}"));
        self.hints.insert(FOR_FLOOR);
        self.at_floor.get_or_insert(application);
        (self.is_stalled, self.waits_for_replicas) = (true, true);
    }

    fn add_denial(&mut self, candidate: &Candidate<'_>, failure: Option<&Failure>) {
        let name = candidate.pod.full_name();
        self.reasons.insert(match (failure, candidate.budget) {
            (None | Some(Failure { code: Some(429), .. }), Some(budget)) if budget.allowed == 0 => budget.exhaustion(),
            (Some(failure), _) => format!("{name} stays: {}", excerpt(&failure.message)),
            (None, _) => format!("{name} is not evicted yet"),
        });

        self.is_stalled = true;
        self.waits_for_replicas |= candidate.budget.is_some();
        self.may_force &= failure.is_none_or(|failure| failure.code.is_some());
    }

    /// Whether nothing but Jobs and builds keeps the drain from ending.
    pub(super) fn has_only_jobs(&self) -> bool {
        self.has_jobs && !self.is_stalled
    }

    /// The reasons in one line.
    pub(super) fn summary(&self) -> String {
        listed_up_to(3, self.reasons.iter())
    }

    /// The error of a drain that has reached its time limit.
    pub(super) async fn error(self, turn: NodeTurn<'_>, elapsed: Duration) -> Error {
        let left =
            if self.pods.is_empty() { "its pods are".to_owned() } else { listed(self.pods.iter().map(String::as_str)) };
        let mut lines = vec![format!("{} is not empty after {} s: {left} left", turn.node, elapsed.as_secs())];
        lines.extend(lines_up_to(20, self.reasons));

        let mut retry = None;
        if let Some(application) = self.at_floor {
            let shortfall = Shortfall { application, ready: 0, needed: 0, waiting: Vec::new(), declared_s: 0 };
            let event = turn.last_event(&shortfall).await;
            retry = event.starts_with("FailedCreate").then(|| shortfall.how_to_retry());
            lines.push(format!("last event of {}: {event}", shortfall.application));
        }

        let hints = self.hints.into_iter().map(str::to_owned).chain(retry);
        hints.fold(Error::failed(lines.join("\n  ")), Error::hint)
    }
}
