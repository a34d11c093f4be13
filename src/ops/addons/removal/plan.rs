//! Plans the removal of a Helm release.

use crate::action::execute::Context;
use crate::cluster::facts::Facts;
use crate::cluster::state::addons::removal::ReleaseName;
use crate::core::error::{Error, Result};
use crate::plan::{Plan, PodNetwork, network_probes, release_removal_plan};

/// Reads the release from the cluster and plans its removal. `None` when the cluster has no such release.
///
/// Errors: the API does not answer; `Refused` when the release must stay, the record of the pod network cannot be
/// read, or the host belongs to another cluster.
pub async fn release_removal(ctx: &Context, facts: &Facts, release: &ReleaseName) -> Result<Option<Plan>> {
    let cluster = &ctx.inventory.cluster.name;
    let is_ours = |host: &&String| facts.hosts.get(*host).is_some_and(|h| h.state.claim.as_ref() == Some(cluster));
    let Some(host) = facts.api_host.as_ref().filter(is_ours) else {
        return Err(Error::refused(format!("no control plane of cluster {cluster} answers; nothing was changed"))
            .hint("`provision status` shows the state of each host"));
    };
    let mut networks = Vec::new();
    // An interrupted run may have written the record on only some of them.
    for plane in ctx.inventory.control_planes().iter().map(|plane| &plane.name).filter(is_ours) {
        let answers = network_probes().into_iter().zip(ctx.host(plane)?.probe(&network_probes()).await?).collect();
        networks.extend(PodNetwork::read(&answers).map_err(|e| e.on(plane))?);
    }
    let answer = ctx.probe(host, release.probe(true)).await?;
    let found = answer.output().map_err(|cause| {
        Error::failed(format!("failed to read release {release}"))
            .on(host)
            .source(cause)
            .hint("`provision status` shows whether the API answers")
    })?;
    release_removal_plan(&ctx.inventory, host, release, found, &networks)
}
