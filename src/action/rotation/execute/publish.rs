//! The part of a phase that concerns the cluster as a whole.

use std::time::Duration;

use super::read::around;
use crate::action::execute::older_pods::{NOT_RESTARTED, restart_older};
use crate::action::execute::{Context, write};
use crate::action::{Notes, PublishCas};
use crate::cluster::rotation::{Behind, ClusterCa, RotationPhase, Workloads, some_names};
use crate::core::error::{Error, Result};
use crate::host::Script;

/// Publishes the CAs to joining hosts, service accounts and aggregated API servers, and restarts older pods. Then
/// records that the cluster has completed the phase.
pub(crate) async fn publish(ctx: &Context, host: &str, action: &PublishCas, notes: Notes<'_>) -> Result<()> {
    let PublishCas { ca, phase, .. } = action;
    let dir = ca.dir();
    let timeout = ctx.inventory.verify.timeout_s.max(120).to_string();
    let args = [ca.name(), ca.cert(), if *phase == RotationPhase::Drop { "alone" } else { "both" }, &timeout];
    let limit = Duration::from_secs(ctx.inventory.verify.timeout_s + 300);
    let now = ctx.script(host, Script::RotationPublish, &args, limit, "publish the cluster's CAs").await?.text();
    if *ca == ClusterCa::Kubernetes && *phase != RotationPhase::Switch {
        // The time of the first run is kept: a run that continues does not restart the pods that were created since.
        let seen = around(ctx, *ca, host).await?;
        let kept = seen.get(host).and_then(|s| s.since.clone()).filter(|_| *phase == RotationPhase::Trust);
        let since = kept.unwrap_or_else(|| now.trim().to_owned());
        if *phase == RotationPhase::Trust {
            write(ctx, host, &format!("{dir}/since"), &format!("{since}\n"), 0o600).await?;
        }
        restart_behind(ctx, host, action, &since, notes).await?;
    }
    write(ctx, host, &format!("{dir}/cluster"), &format!("{}\n", phase.word()), 0o600).await
}

/// Restarts the owners of pods that were created before `since`: in kube-system always, elsewhere as `workloads` says.
///
/// Errors (`Refused`): pods remain that trust only the old CA, unless `workloads` is `Leave`.
async fn restart_behind(ctx: &Context, host: &str, action: &PublishCas, since: &str, notes: Notes<'_>) -> Result<()> {
    let left = restart_older(ctx, host, since, action.workloads, notes).await?;
    if action.phase == RotationPhase::Drop || left.is_empty() || action.workloads == Workloads::Leave {
        return Ok(());
    }
    let names = some_names(left.iter().map(Behind::words));
    let error = Error::refused(format!(
        "every node trusts both CAs, but these have pods that were created before {since} and trust only the old one:{names}"
    ))
    .on(host);
    Err(match action.workloads {
        Workloads::Restart => error.hint(NOT_RESTARTED),
        _ => error.hint("restart them (`kubectl rollout restart`) and run the same command again: it continues").hint(
            "`--workloads restart` restarts them for you; `--workloads leave` is for those that never use the API",
        ),
    })
}
