//! Rolls a node back to the programs that it had before its upgrade.

use std::time::Duration;

use super::COPY_TIMEOUT;
use crate::action::drain::applications::NodeTurn;
use crate::action::drain::marks::Marks;
use crate::action::nodes::execute::node_object;
use crate::action::{drain, kept_path};
use crate::cluster::api::{Pod, Resource};
use crate::cluster::state::control_plane::cluster::node_probe;
use crate::core::StepNote;
use crate::core::error::{Error, Result};
use crate::core::node_paths::NODE_BLOB_DIR;
use crate::core::wait::Wait;
use crate::host::{Answer, Probe, Script};

/// How long the kubelet of the previous version may take to be Ready again.
const READY_TIMEOUT: Duration = Duration::from_secs(180);
/// How long the pods that have stayed on the node may take to restart.
const RESTART_TIMEOUT: Duration = Duration::from_secs(90);
/// The end of the line of containerd in the list of the kept files.
const KEPT_CONTAINERD: &str = " /usr/local/bin/containerd";
const HOW_TO_CONTINUE: &str = "repair the cause and run apply again: it continues with this node";

/// Rolls back a worker that accepts pods again, and adds the result to the error. An older kubelet continues to manage
/// the pods, but an older containerd may end them: 1.7 ends all that 2.x has started. Such a worker is drained first.
pub(crate) async fn of_serving(turn: NodeTurn<'_>, version: &str, error: Error) -> Error {
    let node = turn.node;
    let Err(blocked) = drain_for_runtime(turn, version).await else { return of_drained(turn, version, error).await };

    let state = match drain::execute::uncordon(turn, false).await {
        Ok(()) => "it is schedulable".to_owned(),
        Err(failed) => failed.in_short(),
    };
    let why = format!("the previous containerd may end its pods, and they were not evicted: {}", blocked.in_short());
    error.hint(format!("{node} stays at {version}, and {state}; {why}")).hint(HOW_TO_CONTINUE)
}

/// Whether the upgrade of the node has changed containerd.
async fn has_kept_containerd(turn: NodeTurn<'_>, version: &str) -> Result<bool> {
    let Answer::File(list) = turn.ctx.probe(turn.node, Probe::Content(kept_path(version))).await? else {
        return Ok(false);
    };
    let list = list.content.unwrap_or_default();
    Ok(String::from_utf8_lossy(&list).lines().any(|line| line.ends_with(KEPT_CONTAINERD)))
}

async fn drain_for_runtime(turn: NodeTurn<'_>, version: &str) -> Result<()> {
    if !has_kept_containerd(turn, version).await? {
        return Ok(());
    }

    (turn.notes)(StepNote::Text(format!("{} is drained for the rollback of containerd", turn.node)));
    drain::execute::evict_ready_pods(turn).await
}

/// Rolls back a node whose pods are safe, and adds the result to the error.
pub(crate) async fn of_drained(turn: NodeTurn<'_>, version: &str, error: Error) -> Error {
    let NodeTurn { ctx, through, node, .. } = turn;
    if ctx.probe(node, Probe::File(kept_path(version))).await.is_ok_and(|list| list == Answer::Absent) {
        let state = match drain::execute::cordon(ctx, through, node, version).await {
            Ok(()) => "it is cordoned".to_owned(),
            Err(failed) => failed.in_short(),
        };
        return error
            .hint(format!("{node} has no previous programs to restore, and packages are never rolled back; {state}"))
            .hint(HOW_TO_CONTINUE);
    }

    match restore(turn, version).await {
        Ok(before) => error
            .hint(format!(
                "{node} was rolled back to {before} and is Ready; the upgrade pauses here, and no further node was changed"
            ))
            .hint(HOW_TO_CONTINUE),
        Err(failed) => error
            .hint(format!("{node} could not be rolled back either: {}; it stays cordoned", failed.in_short()))
            .hint("read `journalctl -u kubelet` there, then run apply again"),
    }
}

/// Restores the kept files, and ends the turn when the node is Ready. Returns the version of its kubelet.
async fn restore(turn: NodeTurn<'_>, version: &str) -> Result<String> {
    let NodeTurn { ctx, through, node, .. } = turn;
    drain::execute::cordon(ctx, through, node, version).await?;
    let staying = if has_kept_containerd(turn, version).await? { live_pods(turn).await? } else { Vec::new() };
    let args = [NODE_BLOB_DIR, &kept_path(version)];
    let before = ctx.script(node, Script::Rollback, &args, COPY_TIMEOUT, "restore the previous version").await?.text();

    let mut wait = Wait::up_to(READY_TIMEOUT);
    loop {
        let answers = ctx.host(through)?.probe(&[node_probe(node)]).await?;
        if let Some(object) = node_object(&answers, node).filter(|n| n.ready && n.kubelet_version == before.trim()) {
            wait_for_restarts(turn, &staying).await?;
            drain::execute::cancel(turn, Marks::end_turn).await?;
            return Ok(object.kubelet_version);
        }
        if !wait.continues(format!("{node} is not Ready")).await {
            let limit_s = READY_TIMEOUT.as_secs();
            return Err(Error::failed(format!("{node} is not Ready {limit_s} s after it was rolled back")));
        }
    }
}

async fn live_pods(turn: NodeTurn<'_>) -> Result<Vec<Pod>> {
    let (api, path) =
        (turn.ctx.api(turn.through)?, Resource::PODS.all().fields(&format!("spec.nodeName={}", turn.node)));
    let pods: Vec<Pod> = turn.ctx.patiently().until(|| api.list(&path)).await?;
    Ok(pods.into_iter().filter(|pod| !pod.has_ended && !pod.is_deleted).collect())
}

/// No drain moves the pods of DaemonSets, or those that tolerate the cordon. The node is Ready before its kubelet has
/// restarted them, and must not accept pods without its network. A containerd that keeps them running costs the whole wait.
async fn wait_for_restarts(turn: NodeTurn<'_>, before: &[Pod]) -> Result<()> {
    let is_due = |pod: &Pod| {
        let was_ready = before.iter().find(|old| old.uid == pod.uid && old.is_ready);
        was_ready.is_some_and(|old| !pod.is_ready || old.running_since == pod.running_since)
    };

    let mut wait = Wait::up_to(RESTART_TIMEOUT);
    while !before.is_empty() && live_pods(turn).await?.iter().any(is_due) {
        if !wait.continues(format!("the pods that have stayed on {} have not restarted", turn.node)).await {
            break;
        }
    }
    Ok(())
}
