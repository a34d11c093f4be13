//! The nodes that are lost during a run, and the downtime of their applications.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::Value;
use tokio::time::Instant;

use crate::action::execute::context::Context;
use crate::cluster::api::{Api, Application, Pod, Resource, pods_of_namespace, pods_of_node};
use crate::cluster::kubeadm::NodeObject;
use crate::cluster::state::{node_objects, nodes_probe};
use crate::core::error::Result;
use crate::core::ranges::compress;

/// How long the turns of a wave use one list of the nodes.
pub(super) const SHARED_FOR: Duration = Duration::from_secs(5);
/// A node writes the time of its own Lease, so a report does not reach further back than this.
const LONGEST_SILENCE: Duration = Duration::from_secs(600);

/// Records the nodes whose loss takes a drain back.
pub(super) fn remember_serving(ctx: &Context, objects: &[NodeObject]) {
    let serving = objects.iter().filter(|object| object.ready && !object.unschedulable);
    ctx.turns().serving = serving.map(|object| object.name.clone()).collect();
}

/// The nodes, from a list that the turns of a wave share. `None` while another turn has the list.
async fn recent_list(ctx: &Context, through: &str) -> Result<Option<Vec<NodeObject>>> {
    let Ok(mut last_list) = ctx.cordoning.try_lock() else { return Ok(None) };

    if last_list.as_ref().is_none_or(|(requested, _)| requested.elapsed() >= SHARED_FOR) {
        let requested = Instant::now();
        *last_list = Some((requested, node_objects(&ctx.probe(through, nodes_probe()).await?)?));
    }
    Ok(last_list.as_ref().map(|(_, objects)| objects.clone()))
}

/// The nodes that took pods at the last cordon, and are not Ready now. Records the downtime of their applications.
pub(super) async fn lost_nodes(ctx: &Context, through: &str, own: &str) -> Result<BTreeSet<String>> {
    let Some(objects) = recent_list(ctx, through).await? else { return Ok(BTreeSet::new()) };

    let (lost, known) = {
        let mut turns = ctx.turns();
        let is_lost = |name: &&String| turns.serving.contains(*name) && *name != own && !ctx.inventory.skips(name);
        let down = objects.iter().filter(|object| !object.ready && !object.unschedulable).map(|object| &object.name);

        let lost: BTreeSet<String> = down.filter(is_lost).cloned().collect();
        (lost.clone(), std::mem::replace(&mut turns.outages.lost_nodes, lost))
    };

    for node in lost.difference(&known) {
        record_downtime(ctx, through, node).await?;
    }
    Ok(lost)
}

/// Like `w2 is not Ready`.
pub(super) fn lost_words(lost: &BTreeSet<String>) -> String {
    format!("{} {} not Ready", compress(lost.iter().map(String::as_str)), if lost.len() == 1 { "is" } else { "are" })
}

pub(super) fn how_to_continue(lost: &BTreeSet<String>) -> String {
    let names = Vec::from_iter(lost.iter().map(String::as_str));
    format!(
        "repair {}, or remove a host that is lost for good with `provision node remove {}`; then run the same command again",
        compress(names.iter().copied()),
        names.join(" ")
    )
}

/// The pods of a lost node counted as ready until the cluster noticed, so their downtime began with its last heartbeat.
async fn record_downtime(ctx: &Context, through: &str, lost: &str) -> Result<()> {
    let api = ctx.api(through)?;
    let lease: Option<Value> = api.get(&Resource::LEASES.within("kube-node-lease").join(lost)).await?;
    let renewed = lease.and_then(|lease| lease["spec"]["renewTime"].as_str()?.parse::<DateTime<Utc>>().ok());
    let silence = renewed.and_then(|time| (Utc::now() - time).to_std().ok()).unwrap_or_default().min(LONGEST_SILENCE);

    let on_node: Vec<Pod> = api.list(&pods_of_node(lost)).await?;
    let has_served = |pod: &&Pod| pod.is_evicted() && pod.is_permanent && !pod.is_failing;
    let applications: BTreeSet<Application> = on_node.iter().filter(has_served).map(Pod::application).collect();

    let pods = pods_of(api, applications.iter().collect()).await?;
    for application in &applications {
        let own: Vec<&Pod> = pods.iter().filter(|pod| pod.application() == *application).collect();
        ctx.turns().outages.observe_after_loss(application, &own, silence);
    }
    Ok(())
}

/// The pods of the namespaces of these applications.
pub(super) async fn pods_of(api: Api<'_>, applications: Vec<&Application>) -> Result<Vec<Pod>> {
    let namespaces: BTreeSet<&str> = applications.iter().map(|application| application.namespace.as_str()).collect();

    let mut pods = Vec::new();
    for namespace in namespaces {
        pods.extend(api.list::<Pod>(&pods_of_namespace(namespace)).await?);
    }
    Ok(pods)
}
