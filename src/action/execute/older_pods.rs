//! Lists pods that started before a change of data that they read only at their start, and restarts their owners.

use std::collections::BTreeSet;
use std::time::Duration;

use super::cluster::kubectl;
use super::context::Context;
use super::daemon_set;
use crate::action::Notes;
use crate::cluster::api::{Page, Pod, Resource};
use crate::cluster::rotation::{Behind, Workloads, behind};
use crate::cluster::state::{node_objects, nodes_probe};
use crate::core::StepNote;
use crate::core::error::Result;
use crate::core::wait::Wait;

/// The time limit of one rollout, unless `verify.timeout_s` is longer.
const ROLLOUT: Duration = Duration::from_secs(1800);
/// How long deleted pods may take to end.
const ENDING: Duration = Duration::from_secs(300);

/// The hint for older pods that are left although their owners were restarted.
pub(crate) const NOT_RESTARTED: &str = "they have no controller, or their new pods do not start: `kubectl get pods -A -o wide` \
    shows why, and on which node; cordon a node that is down, delete the pods that wait there or have no controller, and \
    run the same command again: it continues";

/// The pods that may use the API and were created before `since` (RFC 3339 in UTC).
///
/// # Errors
/// The pods cannot be listed.
pub(crate) async fn older_pods(ctx: &Context, host: &str, since: &str) -> Result<Vec<Behind>> {
    // The pods of a node that is down never end.
    let mut down = Vec::new();
    if !ctx.inventory.selection.skipped().is_empty() {
        down = node_objects(&ctx.probe(host, nodes_probe()).await?).map_err(|e| e.on(host))?;
        down.retain(|node| !node.ready && ctx.inventory.skips(&node.name));
    }

    let mut older = Vec::new();
    let keep = |page: Page<Pod>| {
        let reachable = page.items.into_iter().filter(|pod| down.iter().all(|node| node.name != pod.node));
        older.extend(reachable.filter_map(|pod| behind(pod, since)));
    };
    // A pod without a node has read nothing yet.
    ctx.api(host)?.pages(&Resource::PODS.all().fields("spec.nodeName!="), keep).await?;
    Ok(older)
}

/// Restarts the owners of pods that were created before `since`: in kube-system always, elsewhere with
/// [`Workloads::Restart`]. Returns the older pods that remain.
pub(crate) async fn restart_older(
    ctx: &Context,
    host: &str,
    since: &str,
    workloads: Workloads,
    notes: Notes<'_>,
) -> Result<Vec<Behind>> {
    let ours = |b: &Behind| b.namespace == "kube-system" || workloads == Workloads::Restart;
    let pods = older_pods(ctx, host, since).await?;
    // The result is not needed: the next probe lists the pods of owners that did not restart.
    restart_owners(ctx, host, pods.into_iter().filter(ours), notes).await?;
    let mut wait = Wait::up_to(ENDING).noting(notes);
    loop {
        let left = older_pods(ctx, host, since).await?;
        // A rollout can succeed before the last old pod has ended.
        if !left.iter().any(|b| b.ends) || !wait.continues("older pods have not ended").await {
            return Ok(left);
        }
    }
}

/// Restarts the owners of `pods` one after the other. Returns the owners that did not restart: their pods are only
/// restarted manually, they no longer exist, or the rollout takes too long.
pub(crate) async fn restart_owners(
    ctx: &Context,
    host: &str,
    pods: impl IntoIterator<Item = Behind>,
    notes: Notes<'_>,
) -> Result<BTreeSet<String>> {
    let owners: BTreeSet<(String, String)> =
        pods.into_iter().filter_map(|pod| Some((pod.namespace, pod.owner?))).collect();
    let mut left = BTreeSet::new();
    for (namespace, owner) in owners {
        let name = format!("{namespace}/{owner}");
        notes(StepNote::Text(format!("restarting {name}")));
        if !rollout(ctx, host, &namespace, &owner).await? {
            left.insert(name);
        }
    }
    Ok(left)
}

/// Restarts an owner and waits for its rollout. Returns whether the rollout succeeded.
async fn rollout(ctx: &Context, host: &str, namespace: &str, owner: &str) -> Result<bool> {
    let timeout_s = ctx.inventory.verify.timeout_s.max(300);
    if !ctx.run(host, &kubectl(["-n", namespace, "rollout", "restart", owner])).await?.ok() {
        return Ok(false);
    }
    let status = match owner.strip_prefix("daemonset/") {
        Some(name) => daemon_set::rollout(namespace, name, &daemon_set::skipped(ctx), timeout_s),
        None => {
            let status = kubectl(["-n", namespace, "rollout", "status", owner, &format!("--timeout={timeout_s}s")]);
            status.timeout(ROLLOUT.max(Duration::from_secs(timeout_s.saturating_add(30))))
        }
    };
    Ok(ctx.run(host, &status).await?.ok())
}
