//! Plans the removal of a Helm release.

use crate::action::execute::{Context, content};
use crate::cluster::facts::Facts;
use crate::cluster::release::ReleaseName;
use crate::core::error::{Error, FailedCommand, Result};
use crate::core::node_paths::POD_NETWORK_FILE;
use crate::host::Answer;
use crate::plan::{Plan, release_removal_plan};

/// Reads the release from the cluster and plans its removal. `None` when the cluster has no such release.
///
/// Errors: the API does not answer; `Refused` when the release must stay, or the host belongs to another cluster.
pub async fn release_removal(ctx: &Context, facts: &Facts, release: &ReleaseName) -> Result<Option<Plan>> {
    let cluster = &ctx.inventory.cluster.name;
    let is_ours = |host: &&String| facts.hosts.get(*host).is_some_and(|h| h.state.claim.as_ref() == Some(cluster));
    let Some(host) = facts.api_host.as_ref().filter(is_ours) else {
        return Err(Error::refused(format!("no control plane of cluster {cluster} answers; nothing was changed"))
            .hint("`provision status` shows the state of each host"));
    };
    let network = content(ctx, host, POD_NETWORK_FILE).await?.unwrap_or_default();
    match ctx.probe(host, release.probe(true)).await? {
        Answer::Shell { code: 0, stdout, .. } => release_removal_plan(&ctx.inventory, host, release, &stdout, &network),
        Answer::Shell { stderr, .. } => Err(Error::failed(format!("failed to read release {release}"))
            .on(host)
            .command(FailedCommand::new("helm get manifest", "failed", &stderr))
            .hint("`provision status` shows whether the API answers")),
        _ => Err(Error::failed("the host gave no answer").on(host)),
    }
}
