//! Cordons, drains and uncordons nodes.

use std::time::Duration;

use tokio::time::Instant;

use super::marks::{self, Marks};
use crate::action::execute::cluster::kubectl;
use crate::action::execute::context::Context;
use crate::action::{Drain, Evacuate, Notes, Spec as _, WaitStaticPods, network};
use crate::cluster::forecast::exhausted_budgets;
use crate::cluster::kubeadm::UPGRADING_TO;
use crate::cluster::state::{movable_pods, pods_probe};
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

/// Uncordons the node if `provision` cordoned it. With `ends` the mark of the upgrade is removed too.
pub(crate) async fn uncordon(ctx: &Context, through: &str, node: &str, ends: bool) -> Result<()> {
    let change = |marks: &mut Marks| {
        marks.uncordon();
        if ends {
            marks.remove(UPGRADING_TO);
        }
    };
    marks::edit(ctx, through, node, &format!("uncordon {node}"), &change).await
}

/// Evicts the pods of the node as their disruption budgets allow, for at most `timeout_s` seconds of the action.
///
/// Errors: pods are left, and `unfinished` does not force their deletion. Then the cordon of `provision` is removed.
pub(crate) async fn drain(ctx: &Context, action: &Drain, notes: Notes<'_>) -> Result<()> {
    let Drain { node, through, timeout_s, grace_s, unfinished } = action;
    watches_resume(ctx, through, node, notes).await?;
    let force = *unfinished == Unfinished::Force;
    let Some(error) = empty(ctx, through, node, *timeout_s, *grace_s, force).await? else { return Ok(()) };
    // Nothing that runs on the node was changed yet, so the node can serve until the cause is removed.
    uncordon(ctx, through, node, true).await.map_err(|e| {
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

/// Evicts the pods of a node that leaves the cluster. If pods are left, the node stays in the cluster, and the
/// cordon of `provision` is removed.
pub(crate) async fn evacuate(ctx: &Context, through: &str, action: &Evacuate, notes: Notes<'_>) -> Result<()> {
    let Evacuate { node, timeout_s, grace_s, unfinished } = action;
    marks::edit(ctx, through, node, &format!("cordon the leaving {node}"), &Marks::leave).await?;
    watches_resume(ctx, through, node, notes).await?;
    let force = *unfinished == Unfinished::Force;
    let Some(error) = empty(ctx, through, node, *timeout_s, *grace_s, force).await? else { return Ok(()) };
    stay(ctx, through, node).await.map_err(|e| Error::unreachable("the API does not answer").source(e))?;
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
    let wait = WaitStaticPods { node: through.to_owned(), stable_s: WATCHES_RESUME_S, timeout_s: WATCHES_RESUME_S };
    wait.execute(ctx, through, &|_| {}).await.or_else(|e| if e.kind() == Kind::Failed { Ok(()) } else { Err(e) })
}

/// Undoes the cordon of [`evacuate`].
async fn stay(ctx: &Context, through: &str, node: &str) -> Result<()> {
    marks::edit(ctx, through, node, &format!("cancel the removal of {node}"), &Marks::stay).await
}

/// Drains the node. `Some` is the error when pods are left: it lists these pods, and the
/// budgets that allow no disruption.
async fn empty(
    ctx: &Context,
    through: &str,
    node: &str,
    timeout_s: u64,
    grace_s: Option<u32>,
    force: bool,
) -> Result<Option<Error>> {
    // Test pods that an earlier run kept for inspection have no controller, so they would block the drain.
    let own = format!("{VERIFY_NAMESPACE}/");
    if left(ctx, through, node).await.unwrap_or_default().iter().any(|pod| pod.starts_with(&own)) {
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
        if output.ok() {
            return Ok(None);
        }
        let left = left(ctx, through, node).await?;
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

/// The pods on the node that a drain still has to evict.
async fn left(ctx: &Context, through: &str, node: &str) -> Result<Vec<String>> {
    let answer = ctx.probe(through, pods_probe(node)).await?;
    movable_pods(&answer).map_err(|e| Error::failed(format!("failed to list the pods of {node}")).on(through).source(e))
}
