//! Cordons, drains and uncordons nodes.

use std::collections::BTreeSet;

use super::applications::NodeTurn;
use super::eviction::{self, Limits};
use super::lost_nodes::remember_serving;
use super::marks::{self, Marks};
use super::{availability, conditions, surge, volumes, watches};
use crate::action::execute::context::Context;
use crate::action::execute::controllers::wait_for_leader;
use crate::action::{Drain, Evacuate, Notes, network};
use crate::cluster::api::{Pod, pods_of_node};
use crate::cluster::drain::disturbed::Record;
use crate::cluster::drain::forecast::Scope;
use crate::cluster::drain::targets::Targets;
use crate::core::StepNote;
use crate::core::error::{Error, Kind, Result};
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::core::refusal::listed;
use crate::inventory::Unfinished;

/// Begins the turn of a node, as soon as the storage and the other nodes allow it.
pub(crate) async fn begin_turn(turn: NodeTurn<'_>, version: &str) -> Result<()> {
    turn.ctx.stop.run_until_cancelled(conditions::wait(turn)).await.ok_or_else(|| turn.taken_back())??;
    availability::cordon(turn, version).await
}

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

    // A drain that was killed may have released a pod, and this run may not need to drain the node.
    if !ctx.turns().records.contains_key(node) {
        surge::return_released(turn).await?;
    }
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
pub(crate) async fn cancel(turn: NodeTurn<'_>, undo: fn(&mut Marks)) -> Result<()> {
    let NodeTurn { ctx, through, node, notes } = turn;
    match surge::return_released(turn).await {
        // A webhook that fails may need this node to start again.
        Err(error) if error.kind() == Kind::Failed => notes(StepNote::Text(format!(
            "Warning: a pod of {node} may stay released, and serves until the next drain: {}",
            error.in_short()
        ))),
        returned => returned?,
    }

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

/// Evicts the pods of the node as their budgets and floors allow.
///
/// Errors: pods are left, and `unfinished` does not force their deletion. Then the cordon of `provision` is removed.
pub(crate) async fn drain(ctx: &Context, action: &Drain, notes: Notes<'_>) -> Result<()> {
    let Drain { node, through, timeout_s, grace_s, unfinished } = action;
    let turn = NodeTurn { ctx, through, node, notes };
    if !ctx.turns().records.contains_key(node) {
        resume(turn).await?;
    }

    let record = turn.record().await?;
    let (pods, targets) = match prepare(turn, &record, false).await {
        Ok(prepared) => prepared,
        // After a lost connection the engine repeats this step, which needs the cordon.
        Err(error) if !takes_turn_back(&error) => return Err(error),
        Err(error) => {
            cancel(turn, Marks::end_turn).await?;
            return Err(error.hint(format!("{node} is schedulable again; run the same command again after the repair")));
        }
    };

    let limits =
        Limits { timeout_s: *timeout_s, grace_s: *grace_s, is_forced: *unfinished == Unfinished::Force, returns: true };
    let Some(error) = empty(turn, &pods, &targets, &record, limits).await? else { return Ok(()) };
    // Nothing that runs on the node was changed yet, so the node can serve until the cause is removed.
    cancel(turn, Marks::end_turn).await.map_err(|e| {
        Error::unreachable("the API does not answer").source(e).hint(format!(
            "{node} stays cordoned: run the same command again when the API answers, or `kubectl uncordon {node}`"
        ))
    })?;
    if *unfinished == Unfinished::Skip {
        return Err(error.hint(format!("upgrade.drain.unfinished is `skip`: {node} is schedulable again and stays at its version; run apply again to upgrade it")));
    }
    Err(error.hint(format!("the change pauses here: {node} is schedulable again, and its host was not changed")))
}

/// Cordons and drains a node once more in its turn, with the settings of `[upgrade.drain]`. The node may be the reason why
/// its pods are not ready, so those do not block.
///
/// Errors: ready pods are left. The node stays cordoned.
pub(crate) async fn evict_ready_pods(turn: NodeTurn<'_>) -> Result<()> {
    resume(turn).await?;
    let has_ready_pods = || async { to_evict(turn).await.map(|pods| pods.iter().any(|pod| pod.is_ready)) };
    if !has_ready_pods().await? {
        return Ok(());
    }

    let policy = &turn.ctx.inventory.upgrade.drain;
    let is_forced = policy.unfinished == Unfinished::Force;
    let limits = Limits { timeout_s: policy.timeout_s, grace_s: policy.grace_s, is_forced, returns: true };

    let record = turn.record().await?;
    let (pods, targets) = prepare(turn, &record, false).await?;
    match empty(turn, &pods, &targets, &record, limits).await? {
        Some(blocked) if has_ready_pods().await? => Err(blocked),
        _ => Ok(()),
    }
}

/// Records the applications of a node that an earlier run has cordoned. The step may also be repeated after it has
/// cancelled the turn and lost the reply, so this sets the cordon again.
async fn resume(turn: NodeTurn<'_>) -> Result<()> {
    let NodeTurn { ctx, through, node, .. } = turn;
    let mut record = turn.measure().await?;
    record.include(turn.record().await?, true);
    remember_serving(ctx, &availability::list(ctx, through, node).await?);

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

    let limits = Limits {
        timeout_s: *timeout_s,
        grace_s: *grace_s,
        is_forced: *unfinished == Unfinished::Force,
        returns: false,
    };
    let moved = async {
        let (pods, targets) = prepare(turn, &record, true).await?;
        match empty(turn, &pods, &targets, &record, limits).await? {
            None => wait_for_successors(turn, &record).await.map(|()| None),
            blocked => Ok(blocked),
        }
    };

    let error = match moved.await {
        Ok(Some(blocked)) => blocked,
        Ok(None) => {
            let attempted = format!("record that the applications of {node} are back");
            return marks::edit(ctx, through, node, &attempted, &Marks::forget_applications).await;
        }
        Err(error) if takes_turn_back(&error) => {
            cancel(turn, Marks::stay).await?;
            return Err(error.hint(format!("{node} stays in the cluster and is schedulable again")));
        }
        Err(error) => return Err(error),
    };
    cancel(turn, Marks::stay).await.map_err(|e| Error::unreachable("the API does not answer").source(e))?;
    Err(error
        .hint(format!("{node} stays in the cluster and is schedulable again; the evicted pods run on other nodes")))
}

/// Waits until the applications of a node that leaves or is turned off are back. The plan has shown those that run with
/// fewer pods, so nothing waits for them. A successor that has returned to the node ends with it, so its application counts
/// as down unless it has another pod.
pub(crate) async fn wait_for_successors(turn: NodeTurn<'_>, record: &Record) -> Result<()> {
    let (mut record, waiting) = (record.clone(), turn.ctx.turns().announced.waiting.clone());
    record.0.retain(|entry| !entry.is_daemon() && !waiting.contains(&entry.application.to_string()));
    turn.unless_taken_back(&record, turn.require_return(&record)).await?;

    let returned = turn.measure().await?;
    let ending: Vec<_> = returned.0.iter().filter(|entry| !entry.is_daemon() && entry.here > 0).collect();
    if ending.is_empty() {
        return Ok(());
    }

    let names: Vec<String> = ending.iter().map(|entry| entry.application.to_string()).collect();
    let names = listed(names.iter().map(String::as_str));
    (turn.notes)(StepNote::Text(format!(
        "Warning: pods of {names} have returned to {}, and end when it stops",
        turn.node
    )));

    let mut turns = turn.ctx.turns();
    for entry in ending {
        turns.moved.remove(&entry.application);
        if entry.ready == entry.here {
            turns.outages.observe(&entry.application, &[]);
        }
    }
    Ok(())
}

/// Cordons a node that leaves, and records the applications that must move.
async fn begin_removal(turn: NodeTurn<'_>) -> Result<Record> {
    let NodeTurn { ctx, through, node, .. } = turn;
    conditions::wait(turn).await?;
    let objects = availability::list(ctx, through, node).await?;
    turn.wait_for_earlier_turns(&objects).await?;
    remember_serving(ctx, &objects);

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

/// Whether the node returns to service after this error, while its host is unchanged.
pub(crate) fn takes_turn_back(error: &Error) -> bool {
    matches!(error.kind(), Kind::Failed | Kind::Interrupted)
}

/// The waits and the checks before the first eviction. Returns the pods to evict, and where they can start.
async fn prepare(turn: NodeTurn<'_>, record: &Record, leaves: bool) -> Result<(Vec<Pod>, Targets)> {
    let prepared = async {
        watches::wait(turn).await?;
        let pods = to_evict(turn).await?;
        let targets = rehearse(turn, &pods, leaves).await?;

        if !pods.is_empty() {
            wait_for_leader(turn.ctx, turn.through, turn.notes).await?;
        }
        Ok((pods, targets))
    };
    turn.unless_taken_back(record, prepared).await
}

/// Rehearses the drain of these pods again, because the cluster may have changed since the plan. Returns the nodes and
/// the volumes that it has read.
async fn rehearse(turn: NodeTurn<'_>, pods: &[Pod], leaves: bool) -> Result<Targets> {
    let NodeTurn { ctx, through, node, .. } = turn;
    let leaving = BTreeSet::from_iter(leaves.then(|| node.to_owned()));
    let scope = Scope { waves: [(node.to_owned(), 0)].into(), leaving, ..Scope::default() };

    let api = ctx.api(through)?;
    let evicted = Vec::from_iter(pods);
    let targets = ctx.patiently().until(|| Targets::read(api, &ctx.inventory, &scope.leaving, &evicted)).await?;

    turn.rehearse(pods, &scope, &targets).await?;
    Ok(targets)
}

/// Drains the node. `Some` is the error when pods are left.
async fn empty(
    turn: NodeTurn<'_>,
    pods: &[Pod],
    targets: &Targets,
    record: &Record,
    limits: Limits,
) -> Result<Option<Error>> {
    // Test pods that an earlier run kept for inspection have no controller, so they would block the drain.
    if pods.iter().any(|pod| pod.namespace == VERIFY_NAMESPACE) {
        network::namespace::remove(turn.ctx, turn.through).await?;
    }

    let blocked = eviction::empty(turn, pods, targets, record, limits).await?;
    if blocked.is_none() {
        volumes::wait_for_detachment(turn, pods, targets).await?;
    }
    Ok(blocked)
}

/// The pods that a drain of the node ends.
async fn to_evict(turn: NodeTurn<'_>) -> Result<Vec<Pod>> {
    let (api, path) = (turn.ctx.api(turn.through)?, pods_of_node(turn.node));
    let pods: Vec<Pod> = turn.ctx.patiently().until(|| api.list(&path)).await?;
    Ok(pods.into_iter().filter(Pod::is_evicted).collect())
}
