//! Cordons, drains and uncordons nodes.

use std::time::Duration;

use tokio::time::Instant;

use super::applications::NodeTurn;
use super::availability;
use super::marks::{self, Marks};
use crate::action::execute::api::Wait;
use crate::action::execute::cluster::kubectl;
use crate::action::execute::context::Context;
use crate::action::{Drain, Evacuate, Notes, network};
use crate::cluster::api::{Pod, pods_of_node};
use crate::cluster::drain::disturbed::Record;
use crate::cluster::drain::forecast::exhausted_budgets;
use crate::cluster::state::control_plane::static_pods::{static_pods_probes, unsettled};
use crate::core::StepNote;
use crate::core::error::{Error, FailedCommand, Kind, Result};
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::inventory::{LostPods, Unfinished};

/// How long the only API server must have run before a drain, in seconds.
const WATCHES_RESUME_S: u64 = 90;
/// How kubectl reports a request that the API did not answer.
const NO_ANSWER: [&str; 6] =
    [": EOF", "connection refused", "connection reset", "handshake timeout", "connection lost", "request timed out"];
/// The pause before the drain after such a request.
const AGAIN: Duration = Duration::from_secs(3);
/// The time that kubectl may take in addition to the timeout of its drain.
const SLACK: Duration = Duration::from_secs(60);

/// Cordons a node and marks it as being upgraded. If someone else cordoned the node, it
/// stays cordoned after the upgrade.
pub(crate) async fn cordon(ctx: &Context, through: &str, node: &str, version: &str) -> Result<()> {
    marks::edit(ctx, through, node, &format!("cordon {node} for {version}"), &|marks| marks.cordon(version)).await
}

/// Uncordons the node if `provision` cordoned it. With `ends`, its turn ends when its applications are back. Some of them
/// may need this node.
pub(crate) async fn uncordon(turn: NodeTurn<'_>, ends: bool) -> Result<()> {
    let NodeTurn { ctx, through, node, .. } = turn;
    let record = if ends { turn.record().await? } else { Record::default() };

    marks::edit(ctx, through, node, &format!("uncordon {node}"), &Marks::uncordon).await?;
    if !ends {
        return Ok(());
    }

    turn.require_return(&record).await?;
    end_turn(ctx, through, node).await
}

/// Removes all marks of a turn whose applications are back.
pub(crate) async fn end_turn(ctx: &Context, through: &str, node: &str) -> Result<()> {
    let change = |marks: &mut Marks| {
        marks.end_turn();
        marks.forget_applications();
    };
    marks::edit(ctx, through, node, &format!("end the turn of {node}"), &change).await
}

/// Returns the node of a failed turn or removal to service. While one of its applications is missing, their record stays,
/// and the next turn waits for them.
pub(crate) async fn cancel(ctx: &Context, through: &str, node: &str, undo: fn(&mut Marks)) -> Result<()> {
    let turn = NodeTurn { ctx, through, node, notes: &|_| {} };
    let are_back = match turn.record().await {
        Ok(record) => matches!(turn.missing_after(0, &record).await, Ok(None)),
        Err(_) => false,
    };

    let change = |marks: &mut Marks| {
        undo(marks);
        if are_back {
            marks.forget_applications();
        }
    };
    ctx.turns().records.remove(node);
    marks::edit(ctx, through, node, &format!("uncordon {node}"), &change).await
}

/// Evicts the pods of the node as their disruption budgets allow, for at most `timeout_s` seconds of the action.
///
/// Errors: pods are left, and `unfinished` does not force their deletion. Then the cordon of `provision` is removed.
pub(crate) async fn drain(ctx: &Context, action: &Drain, notes: Notes<'_>) -> Result<()> {
    let Drain { node, through, timeout_s, grace_s, unfinished } = action;
    let turn = NodeTurn { ctx, through, node, notes };
    watches_resume(ctx, through, node, notes).await?;

    if !ctx.turns().records.contains_key(node) {
        resume(turn).await?;
    }

    let pods = to_evict(turn).await?;
    if let Err(error) = turn.rehearse(&pods, false).await {
        // After a lost connection the engine repeats this step, which needs the cordon.
        if error.kind() != Kind::Failed {
            return Err(error);
        }
        cancel(ctx, through, node, Marks::end_turn).await?;
        return Err(error.hint(format!("{node} is schedulable again; run the same command again after the repair")));
    }

    let force = *unfinished == Unfinished::Force;
    let Some(error) = empty(turn, &pods, *timeout_s, *grace_s, force).await? else { return Ok(()) };
    // Nothing that runs on the node was changed yet, so the node can serve until the cause is removed.
    cancel(ctx, through, node, Marks::end_turn).await.map_err(|e| {
        Error::unreachable("the API does not answer").source(e).hint(format!(
            "{node} stays cordoned: run the same command again when the API answers, or `kubectl uncordon {node}`"
        ))
    })?;
    if *unfinished == Unfinished::Skip {
        return Err(error.hint(format!("upgrade.drain.unfinished is `skip`: {node} is schedulable again and stays at its version; run apply again to upgrade it")));
    }
    Err(error
        .hint(format!("the change pauses here: {node} is schedulable again, and nothing that runs on it was changed; run the same command again when the pods can be evicted"))
        .hint("run more replicas, allow one disruption in the budget, or reschedule pods without a controller yourself; or set upgrade.drain.unfinished = \"skip\" or \"force\""))
}

/// Records the applications of a node that an earlier run has cordoned. The step may also be repeated after it has
/// cancelled the turn and lost the reply, so this sets the cordon again.
async fn resume(turn: NodeTurn<'_>) -> Result<()> {
    let NodeTurn { ctx, through, node, .. } = turn;
    let mut record = turn.measure().await?;
    record.include(turn.record().await?, true);

    let change = |marks: &mut Marks| {
        marks.cordon(&ctx.inventory.version_name());
        marks.record_applications(&record);
    };
    marks::edit(ctx, through, node, &format!("resume the turn of {node}"), &change).await?;
    ctx.turns().records.insert(node.to_owned(), record);
    Ok(())
}

/// Evicts the pods of a node that leaves the cluster. If pods are left or do not start elsewhere, the node stays in the
/// cluster, and the cordon of `provision` is removed.
pub(crate) async fn evacuate(ctx: &Context, through: &str, action: &Evacuate, notes: Notes<'_>) -> Result<()> {
    let Evacuate { node, timeout_s, grace_s, unfinished } = action;
    let turn = NodeTurn { ctx, through, node, notes };
    let record = begin_removal(turn).await?;
    watches_resume(ctx, through, node, notes).await?;

    let force = *unfinished == Unfinished::Force;
    let moved = async {
        let pods = to_evict(turn).await?;
        turn.rehearse(&pods, true).await?;
        match empty(turn, &pods, *timeout_s, *grace_s, force).await? {
            None => turn.require_return(&record).await.map(|()| None),
            blocked => Ok(blocked),
        }
    };

    let error = match moved.await {
        Ok(Some(blocked)) => blocked,
        Ok(None) => {
            let attempted = format!("record that the applications of {node} are back");
            return marks::edit(ctx, through, node, &attempted, &Marks::forget_applications).await;
        }
        Err(error) if error.kind() == Kind::Failed => {
            cancel(ctx, through, node, Marks::stay).await?;
            return Err(error.hint(format!("{node} stays in the cluster and is schedulable again")));
        }
        Err(error) => return Err(error),
    };
    cancel(ctx, through, node, Marks::stay)
        .await
        .map_err(|e| Error::unreachable("the API does not answer").source(e))?;
    Err(error
        .hint(format!("{node} stays in the cluster and is schedulable again; the evicted pods run on other nodes"))
        .hint("run more replicas, allow one disruption in the budget, or reschedule pods without a controller yourself, then run the command again; or set upgrade.drain.unfinished = \"force\""))
}

/// Waits after a restart of the only API server. Its clients resume their watches up to a minute after it answers again,
/// and until then an ingress controller sends requests to evicted pods. Static pods that keep restarting delay a drain,
/// and do not prevent it.
async fn watches_resume(ctx: &Context, through: &str, node: &str, notes: Notes<'_>) -> Result<()> {
    if ctx.inventory.control_planes().len() > 1 || node == through {
        return Ok(());
    }
    notes(StepNote::Text(format!("waiting until the only API server has run for {WATCHES_RESUME_S} s")));
    let waited = Wait::seconds(WATCHES_RESUME_S).until(|| check_uptime(ctx, through)).await;
    waited.or_else(|e| if e.kind() == Kind::Failed { Ok(()) } else { Err(e) })
}

async fn check_uptime(ctx: &Context, plane: &str) -> Result<()> {
    let answers = ctx.host(plane)?.probe(&static_pods_probes(plane)).await?;
    unsettled(&answers, WATCHES_RESUME_S).map_or(Ok(()), |why| Err(Error::failed(why)))
}

/// Cordons a node that leaves, and records the applications that must move.
async fn begin_removal(turn: NodeTurn<'_>) -> Result<Record> {
    let NodeTurn { ctx, through, node, .. } = turn;
    turn.wait_for_earlier_turns(&availability::list(ctx, through, node).await?).await?;

    let mut record = turn.measure().await?;
    record.include(turn.record().await?, true);
    record.0.retain(|entry| !entry.is_daemon());

    let change = |marks: &mut Marks| {
        marks.leave();
        marks.record_applications(&record);
    };
    marks::edit(ctx, through, node, &format!("cordon the leaving {node}"), &change).await?;
    Ok(record)
}

/// Drains the node. `Some` is the error when pods are left: it lists these pods, and the
/// budgets that allow no disruption.
async fn empty(
    turn: NodeTurn<'_>,
    pods: &[Pod],
    timeout_s: u64,
    grace_s: Option<u32>,
    force: bool,
) -> Result<Option<Error>> {
    let NodeTurn { ctx, through, node, .. } = turn;
    // Test pods that an earlier run kept for inspection have no controller, so they would block the drain.
    if pods.iter().any(|pod| pod.namespace == VERIFY_NAMESPACE) {
        network::namespace::remove(ctx, through).await?;
    }
    let grace = grace_s.map(|s| format!("--grace-period={s}"));
    let policy = &ctx.inventory.upgrade.drain;
    let mut words = vec!["drain", node, "--ignore-daemonsets"];
    words.extend(grace.as_deref());
    if policy.local_data == LostPods::Delete {
        words.push("--delete-emptydir-data");
    }
    // Here `--force` only allows the eviction of pods without a controller. Disruption budgets still apply.
    let bare = (policy.bare_pods == LostPods::Delete).then_some("--force");
    let limit = Duration::from_secs(timeout_s) + SLACK;
    let begun = Instant::now();
    let with = |seconds: u64, more: &[&str]| {
        let timeout = format!("--timeout={seconds}s");
        kubectl(words.iter().chain(more).copied().chain([timeout.as_str()])).timeout(limit)
    };
    let mut command = with(timeout_s, bare.as_slice());
    let (output, left, is_cut) = loop {
        let output = ctx.run(through, &command).await?;

        let left = left(turn, pods, output.ok()).await?;
        if left.is_empty() {
            return Ok(None);
        }
        // kubectl ends at a request that gets no answer. That says nothing about the pods, and must not force them out.
        let is_cut = NO_ANSWER.iter().any(|text| String::from_utf8_lossy(&output.stderr).contains(text));
        let seconds = timeout_s.saturating_sub(begun.elapsed().as_secs() + AGAIN.as_secs());
        if !is_cut || seconds == 0 {
            break (output, left, is_cut);
        }
        tokio::time::sleep(AGAIN).await;
        command = with(seconds, bare.as_slice());
    };
    if force && !is_cut {
        let command = with(timeout_s, &["--force", "--disable-eviction"]);
        let attempted = format!("delete the pods that are left on {node}: {}", left.join(", "));
        return ctx.must(through, command, &attempted).await.map(|_| None);
    }
    let budgets = exhausted_budgets(ctx.api(through)?).await.unwrap_or_default().join("\n");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    // kubectl refuses some pods at once, and others only after its timeout.
    let after = begun.elapsed().as_secs();
    let error = Error::failed(format!("{node} is not empty after {after} s: {} left", left.join(", ")))
        .command(FailedCommand::new(command.line(), output.exit.to_string(), &format!("{said}{budgets}")));
    Ok(Some(error))
}

/// The pods that a drain of the node ends.
async fn to_evict(turn: NodeTurn<'_>) -> Result<Vec<Pod>> {
    let (api, path) = (turn.ctx.api(turn.through)?, pods_of_node(turn.node));
    let pods: Vec<Pod> = turn.ctx.patiently().until(|| api.list(&path)).await?;
    Ok(pods.into_iter().filter(Pod::is_evicted).collect())
}

/// The names of the pods that the drain of `evicted` has left. A new pod is not one of them when it ignores the cordon, or
/// when it came after a complete drain.
async fn left(turn: NodeTurn<'_>, evicted: &[Pod], is_complete: bool) -> Result<Vec<String>> {
    let mut pods = to_evict(turn).await?;
    pods.retain(|pod| {
        evicted.iter().any(|old| old.uid == pod.uid) || !(is_complete || pod.placement.tolerates_cordon())
    });
    Ok(pods.iter().map(Pod::full_name).collect())
}
