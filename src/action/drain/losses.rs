//! Notices a second failure during a turn. A cordoned node whose host is unchanged then returns to service, because the
//! cluster needs its capacity.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::applications::NodeTurn;
use super::lost_nodes::{how_to_continue, lost_nodes, lost_words, pods_of};
use super::requests::{MOST_PODS, Verb, end_pods};
use crate::cluster::api::Pod;
use crate::cluster::drain::disturbed::Record;
use crate::cluster::drain::rules::is_exempt;
use crate::core::error::{Error, Kind, Result};

/// The pause between two checks. Kubernetes needs 40 to 50 s to declare a node lost.
const PAUSE: Duration = Duration::from_secs(5);

/// The repeated check of the rest of the cluster.
pub(super) struct LossCheck<'a> {
    turn: NodeTurn<'a>,
    due: Instant,
}

impl<'a> LossCheck<'a> {
    pub(super) fn of(turn: NodeTurn<'a>) -> Self {
        Self { turn, due: Instant::now() + PAUSE }
    }

    /// The error with which the turn is taken back. `None` before the next check is due, and when the API does not
    /// answer: the caller's own wait reports that.
    pub(super) async fn second_failure(&mut self, record: &Record) -> Result<Option<Error>> {
        if Instant::now() < self.due {
            return Ok(None);
        }

        let result = check(self.turn, record).await;
        self.due = Instant::now() + PAUSE;
        result.or_else(|error| if error.kind() == Kind::Failed { Ok(None) } else { Err(error) })
    }
}

impl NodeTurn<'_> {
    /// Runs a wait that changes nothing, unless a request to stop or a second failure takes the turn back first.
    pub(crate) async fn unless_taken_back<T>(
        self,
        record: &Record,
        wait: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let second_failure = async {
            let mut losses = LossCheck::of(self);
            loop {
                tokio::time::sleep_until(losses.due).await;
                if let Some(error) = losses.second_failure(record).await? {
                    return Err(error);
                }
            }
        };

        tokio::select! {
            biased;
            result = Box::pin(wait) => result,
            () = self.ctx.stop.cancelled() => Err(self.taken_back()),
            result = Box::pin(second_failure) => result,
        }
    }
}

async fn check(turn: NodeTurn<'_>, record: &Record) -> Result<Option<Error>> {
    let (node, lost) = (turn.node, lost_nodes(turn.ctx, turn.through, turn.node).await?);
    let entries = Vec::from_iter(record.0.iter().filter(|entry| !entry.is_daemon() && entry.ready > 0));
    let pods = pods_of(turn.ctx.api(turn.through)?, entries.iter().map(|entry| &entry.application).collect()).await?;

    let mut needs_node = None;
    for entry in entries {
        let own: Vec<&Pod> = pods.iter().filter(|pod| entry.has(pod, node)).collect();
        if own.is_empty() {
            continue;
        }
        let mut turns = turn.ctx.turns();
        turns.outages.observe(&entry.application, &own);

        // The plan has shown the downtime of an application that has no replica elsewhere.
        let is_expected = entry.ready <= entry.here
            || is_exempt(&turn.ctx.inventory, &entry.application)
            || turns.announced.waiting.contains(&entry.application.to_string());
        if !is_expected && !own.iter().any(|pod| pod.serves()) && own.iter().any(|pod| pod.is_unschedulable) {
            needs_node = Some(&entry.application);
        }
    }

    if lost.is_empty() {
        return Ok(needs_node.map(|application| {
            let message =
                format!("the drain of {node} is taken back: {application} has no ready pod, and no other node");
            Error::failed(message).hint("run the same command again when the application has its replicas")
        }));
    }

    replace_stranded(turn, record, &pods, &lost).await?;
    let error = Error::failed(format!("the drain of {node} is taken back: {}", lost_words(&lost)));
    Ok(Some(error.hint(how_to_continue(&lost))))
}

/// Evicts the successors that the scheduler has bound to a lost node. They have never started, and Kubernetes would replace
/// them only after five minutes.
async fn replace_stranded(turn: NodeTurn<'_>, record: &Record, pods: &[Pod], lost: &BTreeSet<String>) -> Result<()> {
    let is_stranded = |pod: &&Pod| {
        let has_moved = record.entry(&pod.application()).is_some_and(|entry| !entry.is_daemon());
        has_moved && lost.contains(&pod.node) && pod.controller.is_some() && !pod.has_started && !pod.is_deleted
    };

    for some in Vec::from_iter(pods.iter().filter(is_stranded)).chunks(MOST_PODS) {
        end_pods(turn, Verb::Evict, some, None).await?;
    }
    Ok(())
}
