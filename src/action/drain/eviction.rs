//! The loop that empties a node. Each round reads the cluster, and ends the pods that their budgets and floors allow.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::Utc;
use futures::future::join_all;
use tokio::time::Instant;

use super::applications::NodeTurn;
use super::availability;
use super::losses::LossCheck;
use super::reading::{Endangered, Setting};
use super::remaining::Remaining;
use super::requests::{MOST_PODS, Verb, end_pods};
use super::surge;
use crate::cluster::api::{Failure, Pod};
use crate::cluster::drain::disturbed::Record;
use crate::cluster::drain::floor::{Candidate, Decision, Way, decide};
use crate::cluster::drain::rules::Rules;
use crate::cluster::drain::targets::Targets;
use crate::cluster::kubeadm::CORDONED_BY;
use crate::core::StepNote;
use crate::core::error::{Error, Kind, Result};
use crate::core::wait::Wait;

/// The pause before another request for the same pod.
const RETRY: Duration = Duration::from_secs(3);

/// The settings of a drain step.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// How long the drain may make no progress.
    pub timeout_s: u64,
    pub grace_s: Option<u32>,
    /// Whether the pods that remain at the time limit are deleted.
    pub is_forced: bool,
    /// Whether the node stays in the cluster.
    pub returns: bool,
}

/// Evicts these pods of the node. `Some` is the error when pods remain: it says why each one does.
pub(super) async fn empty(
    turn: NodeTurn<'_>,
    pods: &[Pod],
    targets: &Targets,
    record: &Record,
    limits: Limits,
) -> Result<Option<Error>> {
    let leaving: BTreeSet<String> = pods.iter().map(|pod| pod.uid.clone()).collect();
    let announced = turn.ctx.turns().announced.clone();
    let is_down = limits.returns && targets.is_down(turn.node);
    let setting = Setting { turn, leaving, rules: Rules::of(&turn.ctx.inventory), targets, record, announced, is_down };

    let mut emptying = Emptying {
        setting: &setting,
        limits,
        begun: Instant::now(),
        wait: Wait::seconds(limits.timeout_s).noting(turn.notes),
        requests: BTreeMap::new(),
        accepted: BTreeSet::new(),
        unreleasable: BTreeMap::new(),
    };
    let blocked = emptying.run().await?;

    // After a lost connection the reservations stay, because a request may still arrive.
    if blocked.is_some() {
        let mut turns = turn.ctx.turns();
        turns.ledger.reserved.retain(|uid| !setting.leaving.contains(uid) || emptying.accepted.contains(uid));
    }
    Ok(blocked)
}

struct Emptying<'a> {
    setting: &'a Setting<'a>,
    limits: Limits,
    begun: Instant,
    /// Its limit measures the lack of progress.
    wait: Wait<'a>,
    /// By UID, the last request for a pod.
    requests: BTreeMap<String, Request>,
    /// The UIDs of the pods whose eviction the API has accepted.
    accepted: BTreeSet<String>,
    /// By UID, why the API refuses to release a pod from its ReplicaSet.
    unreleasable: BTreeMap<String, String>,
}

struct Request {
    sent: Instant,
    failure: Option<Failure>,
}

/// How a round has ended.
enum Round {
    Empty,
    /// The next round can request more at once.
    Busy,
    Waiting(Remaining),
    Endangered(Endangered),
}

impl Emptying<'_> {
    async fn run(&mut self) -> Result<Option<Error>> {
        let turn = self.setting.turn;
        let (mut verb, mut losses) = (Verb::Evict, LossCheck::of(turn));

        loop {
            if turn.ctx.stop.is_cancelled() {
                return Ok(Some(turn.taken_back()));
            }
            if let Some(error) = losses.second_failure(self.setting.record).await? {
                return Ok(Some(error));
            }

            let remaining = match self.round(verb).await {
                Ok(Round::Empty) => return Ok(None),
                Ok(Round::Busy) => continue,
                Ok(Round::Waiting(remaining)) => remaining,
                Ok(Round::Endangered(Endangered { pod, loss })) => {
                    let message = format!("{} is not empty: {pod} is not evicted, because {loss}", turn.node);
                    return Ok(Some(Error::failed(message).hint(loss.remedy())));
                }
                Err(error) if error.kind() == Kind::Failed => Remaining::unknown(&error),
                Err(error) => return Err(error),
            };

            if self.is_over(&remaining).await? {
                if verb == Verb::Delete || !self.limits.is_forced || !remaining.may_force {
                    return Ok(Some(remaining.error(turn, self.begun.elapsed()).await));
                }
                verb = Verb::Delete;
                self.wait.reach("forced".to_owned());
                self.requests.clear();
                continue;
            }

            let limit = if remaining.has_only_jobs() { self.finish_limit() } else { self.wait.limit() };
            self.wait.pause(limit, remaining.summary()).await;
        }
    }

    fn finish_limit(&self) -> Duration {
        Duration::from_secs(self.setting.turn.ctx.inventory.upgrade.drain.finish_limit_s())
    }

    async fn is_over(&mut self, remaining: &Remaining) -> Result<bool> {
        let NodeTurn { ctx, through, node, .. } = self.setting.turn;
        let evictions_of_run = ctx.turns().evictions;
        self.wait.reach(format!("{evictions_of_run} evictions"));
        self.wait.allow(remaining.declared_s);

        // A replica may wait for another node of the wave, which returns only after its whole turn.
        if remaining.waits_for_replicas && self.wait.is_over() {
            let others = match availability::list(ctx, through, node).await {
                Err(error) if error.kind() == Kind::Failed => Vec::new(),
                other => other?,
            };
            let mut others = others.iter().filter(|other| other.name != node && !ctx.inventory.skips(&other.name));
            if others.any(|other| other.marks.contains_key(CORDONED_BY)) {
                self.wait.allow(ctx.inventory.upgrade.gate_timeout_s.saturating_mul(2));
            }
        }

        let jobs_have_time = remaining.has_jobs && self.begun.elapsed() < self.finish_limit();
        Ok(!jobs_have_time && (remaining.has_only_jobs() || self.wait.is_over()))
    }

    async fn round(&mut self, verb: Verb) -> Result<Round> {
        let setting = self.setting;
        let reading = setting.read().await?;
        let terminating = setting.terminating(&reading);
        let mut candidates = match setting.candidates(&reading) {
            Ok(candidates) => candidates,
            Err(endangered) => return Ok(Round::Endangered(endangered)),
        };
        if candidates.is_empty() && terminating.is_empty() {
            return Ok(Round::Empty);
        }

        for candidate in candidates.iter_mut().filter(|one| self.unreleasable.contains_key(&one.pod.uid)) {
            candidate.way = Way::Evicted;
        }

        self.note_progress(&candidates, &terminating);
        let decisions = match verb {
            Verb::Evict => decide(&candidates, &mut setting.turn.ctx.turns().ledger, Utc::now()),
            Verb::Delete => vec![Decision::Evict; candidates.len()],
        };

        let is_busy = self.carry_out(verb, &candidates, &decisions).await?;
        self.observe(&candidates);
        if is_busy {
            return Ok(Round::Busy);
        }

        let mut remaining = Remaining::terminating(&terminating, self.limits.grace_s);
        for (candidate, decision) in candidates.iter().zip(&decisions) {
            let failure = self.requests.get(&candidate.pod.uid).and_then(|request| request.failure.as_ref());
            remaining.add(candidate, decision, failure, &setting.rules);
        }
        Ok(Round::Waiting(remaining))
    }

    /// Progress is a pod that has left or is leaving, and a replica that has got a node or has become ready.
    fn note_progress(&mut self, candidates: &[Candidate<'_>], terminating: &[&Pod]) {
        let staying = candidates.len();
        self.wait.reach(format!("{staying} stay, {} terminate", terminating.len()));

        for replicas in candidates.iter().filter_map(|candidate| candidate.replicas.as_ref()) {
            let bound = replicas.pods.iter().filter(|pod| !pod.node.is_empty() && !pod.is_deleted).count();
            let ready = replicas.pods.iter().filter(|pod| pod.serves()).count();

            // An autoscaler must not prolong the wait for ever.
            let most = replicas.before.map_or(0, |entry| entry.ready).saturating_add(1);
            self.wait.reach(format!(
                "{staying} stay, {} {} {}",
                replicas.application,
                bound.min(most),
                ready.min(most)
            ));
        }
    }

    /// Sends the requests that are due. Returns whether the API has accepted one for the first time.
    async fn carry_out(&mut self, verb: Verb, candidates: &[Candidate<'_>], decisions: &[Decision]) -> Result<bool> {
        let turn = self.setting.turn;
        let to_end = self.due(candidates, decisions, &Decision::Evict);
        let to_release = self.due(candidates, decisions, &Decision::Release);

        let mut releases = Vec::new();
        for pod in &to_release {
            releases.push(surge::release(turn, pod));
        }
        // A released pod is the last to leave, so the start of its successor does not wait for the evictions.
        let (ended, released) = tokio::join!(end_pods(turn, verb, &to_end, self.limits.grace_s), join_all(releases));

        let mut is_busy = false;
        for (pod, failure) in to_end.iter().zip(ended?) {
            if failure.is_none() && self.accepted.insert(pod.uid.clone()) {
                self.report_pause(pod, candidates);
                let mut turns = turn.ctx.turns();
                turns.evictions += 1;
                turns.outages.evicted(pod);
                is_busy = true;
            }
            self.requests.insert(pod.uid.clone(), Request { sent: Instant::now(), failure });
        }

        for (pod, result) in to_release.iter().zip(released) {
            match result {
                Ok(()) => is_busy |= self.wait.reach(format!("released {}", pod.uid)),
                Err(error) if surge::refusal(&error).is_some() => {
                    self.unreleasable.extend(surge::refusal(&error).map(|why| (pod.uid.clone(), why)));
                    is_busy = true;
                }
                Err(error) if error.kind() == Kind::Failed => {
                    let failure = Some(Failure { code: None, message: error.in_short() });
                    self.requests.insert(pod.uid.clone(), Request { sent: Instant::now(), failure });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(is_busy)
    }

    /// Reports an evicted pod whose successor could not be ready first.
    fn report_pause(&self, pod: &Pod, candidates: &[Candidate<'_>]) {
        let yields = candidates.iter().any(|one| one.pod.uid == pod.uid && one.yields_to_standby(Utc::now()));
        let waits = yields.then_some("that pod runs and waits, and their strategy allows this");

        if let Some(why) = self.unreleasable.get(&pod.uid).map(String::as_str).or(waits) {
            let text = format!("Warning: {} is evicted before another pod is ready: {why}", pod.full_name());
            (self.setting.turn.notes)(StepNote::Text(text));
        }
    }

    /// The pods with this decision whose last request is long enough ago. Those without a request come first.
    fn due<'r>(&self, candidates: &[Candidate<'r>], decisions: &[Decision], wanted: &Decision) -> Vec<&'r Pod> {
        let last_sent = |pod: &Pod| self.requests.get(&pod.uid).map(|request| request.sent);
        let decided = candidates.iter().zip(decisions).filter(|(_, decision)| *decision == wanted);

        let mut pods: Vec<&Pod> = decided.map(|(candidate, _)| candidate.pod).collect();
        pods.retain(|pod| last_sent(pod).is_none_or(|sent| sent.elapsed() >= RETRY));
        pods.sort_by_key(|pod| last_sent(pod));
        pods.truncate(MOST_PODS);
        pods
    }

    fn observe(&self, candidates: &[Candidate<'_>]) {
        let mut turns = self.setting.turn.ctx.turns();
        for replicas in candidates.iter().filter_map(|candidate| candidate.replicas.as_ref()) {
            let is_wanted = replicas.workload.is_none_or(|workload| workload.replicas > 0);
            if is_wanted && replicas.before.is_some_and(|entry| entry.ready > 0) {
                turns.outages.observe(&replicas.application, &replicas.pods);
            }
        }
    }
}
