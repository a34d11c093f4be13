//! Checks a wave of upgraded workers before the next wave starts.

use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;

use crate::action::drain::applications::NodeTurn;
use crate::action::drain::readiness::declared_s;
use crate::action::execute::context::Context;
use crate::action::{Gate, Notes, WaitGates, drain, kept_path, upgrade};
use crate::cluster::api::{Pod, Resource};
use crate::cluster::drain::disturbed::Record;
use crate::cluster::drain::rules::is_exempt;
use crate::cluster::kubeadm::{DISTURBED, NodeObject, UPGRADING_TO};
use crate::cluster::state::{node_objects, nodes_probe, plain_version};
use crate::core::StepNote;
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::core::refusal::listed_up_to;
use crate::core::wait::Wait;
use crate::host::{Command, Script};
use crate::inventory::GateCheck;

/// The time limit of one check.
const ANSWER: Duration = Duration::from_secs(30);

/// Waits until all workers of the wave and all gates are healthy for `soak_s` seconds, and until their applications are
/// back. Then ends their turns.
///
/// Errors: they are not healthy within `timeout_s` seconds. The workers were rolled back, or the error says why not.
pub(crate) async fn pass(
    ctx: &Context,
    host: &str,
    wave: &Gate,
    notes: &(dyn Fn(StepNote) + Send + Sync),
) -> Result<()> {
    // A node that was excluded from the wave no longer has the mark.
    let objects = objects(ctx, host).await?;
    let marked = |name: &&String| objects.get(*name).is_some_and(|n| n.marks.contains_key(UPGRADING_TO));
    let nodes: Vec<&str> = wave.nodes.iter().filter(marked).map(String::as_str).collect();
    let (soak_s, timeout_s, gates) = (wave.soak_s, wave.timeout_s, wave.gates.clone());
    let wait = WaitGates { nodes: nodes.iter().map(|name| (*name).to_owned()).collect(), soak_s, timeout_s, gates };
    if let Err(error) = soak(ctx, host, &wait, Some(&wave.version), notes).await {
        let message = format!("{} was not healthy {timeout_s} s after its upgrade: {error}", nodes.join(", "));
        return Err(all_back(ctx, host, &nodes, wave, Error::failed(message).on(host).source(error), notes).await);
    }

    for node in &nodes {
        let turn = NodeTurn { ctx, through: host, node, notes };
        let record = turn.record().await?;
        drain::devices::require_return(ctx, host, node, &record, notes).await?;
        let Some(shortfall) = turn.missing_after(timeout_s, &record).await? else { continue };

        let error = turn.not_back(&shortfall).await;
        return Err(if shortfall.is_caused_by(&nodes) {
            all_back(ctx, host, &nodes, wave, error, notes).await
        } else {
            error
        });
    }

    let ends = nodes.into_iter().map(|node| async move {
        // The upgrade cannot be rolled back any more, and a later change must not roll back to these files.
        let kept = Command::new(["rm", "-f", "--", &kept_path(&wave.version)]);
        ctx.must(node, kept, "remove the binaries kept for rollback").await?;
        drain::execute::end_turn(ctx, host, node).await
    });
    // The connection to a host limits how many commands run there.
    join_all(ends).await.into_iter().collect()
}

/// The node objects by name.
///
/// Errors: the API does not list them.
async fn objects(ctx: &Context, host: &str) -> Result<HashMap<String, NodeObject>> {
    let all = node_objects(&ctx.probe(host, nodes_probe()).await?);
    let all = all.map_err(|e| Error::unreachable("failed to list the nodes").on(host).source(e))?;
    Ok(all.into_iter().map(|object| (object.name.clone(), object)).collect())
}

/// Waits until all checks have passed for `soak_s` seconds. With a version, the nodes must have it.
pub(super) async fn soak(
    ctx: &Context,
    host: &str,
    gates: &WaitGates,
    version: Option<&str>,
    notes: Notes<'_>,
) -> Result<()> {
    let mut wait = Wait::seconds(gates.timeout_s).noting(notes);
    let mut healthy: Option<Wait<'_>> = None;
    loop {
        match check(ctx, host, gates, version).await {
            Ok(()) if healthy.get_or_insert_with(|| Wait::seconds(gates.soak_s)).is_over() => return Ok(()),
            Ok(()) => wait.rest().await,
            Err(error) => {
                healthy = None;
                if wait.is_over() && wait.elapsed().saturating_sub(wait.limit()) >= slow_start(ctx, host, gates).await {
                    return Err(error);
                }
                wait.pause(wait.limit(), error.to_string()).await;
            }
        }
    }
}

/// The longest start period among the system pods that start on the nodes, like a driver of GPUs.
async fn slow_start(ctx: &Context, host: &str, wave: &WaitGates) -> Duration {
    let mut longest_s = 0;
    for node in &wave.nodes {
        let pods = pods_of_system(ctx, host, node).await.unwrap_or_default();
        let starting: Vec<&Pod> = pods.iter().filter(|pod| !pod.is_ready && !pod.has_ended && !pod.is_static).collect();
        longest_s = longest_s.max(declared_s(&starting, 0));
    }
    Duration::from_secs(longest_s)
}

async fn pods_of_system(ctx: &Context, host: &str, node: &str) -> Result<Vec<Pod>> {
    ctx.api(host)?.list(&Resource::PODS.within("kube-system").fields(&format!("spec.nodeName={node}"))).await
}

async fn all_back(ctx: &Context, host: &str, nodes: &[&str], wave: &Gate, mut error: Error, notes: Notes<'_>) -> Error {
    for node in nodes {
        error = upgrade::rollback::of_serving(NodeTurn { ctx, through: host, node, notes }, &wave.version, error).await;
    }
    error
}

async fn check(ctx: &Context, host: &str, wave: &WaitGates, version: Option<&str>) -> Result<()> {
    let objects = objects(ctx, host).await?;
    for name in &wave.nodes {
        let has_version = |kubelet: &str| version.is_none_or(|version| plain_version(kubelet) == version);
        if !objects.get(name).is_some_and(|n| n.ready && has_version(&n.kubelet_version)) {
            let at = version.map(|version| format!(" at {version}")).unwrap_or_default();
            return Err(Error::failed(format!("{name} is not Ready{at}")));
        }
    }
    join_all(wave.nodes.iter().filter_map(|name| objects.get(name)).map(|object| system_pods(ctx, host, object)))
        .await
        .into_iter()
        .collect::<Result<()>>()?;
    for gate in &wave.gates {
        let named = |e: Error| Error::failed(format!("gate {} did not pass", gate.name)).source(e);
        match gate.check() {
            Some(GateCheck::Command(line)) => command(ctx, host, line).await.map_err(named)?,
            Some(GateCheck::Http { url, status }) => http(url, status).await.map_err(named)?,
            None => return Err(Error::invalid(format!("gate {} has neither a command nor a URL", gate.name))),
        }
    }
    Ok(())
}

/// Checks that the pods of kube-system on the node are ready, except those that did not serve before its turn. A new
/// kube-proxy arrives before the turn, so it is never excused.
async fn system_pods(ctx: &Context, host: &str, object: &NodeObject) -> Result<()> {
    let node = &object.name;
    let mut record = ctx.turns().records.get(node).cloned();
    if record.is_none() && object.marks.contains_key(DISTURBED) {
        record = Some(Record::of(object)?);
    }
    let is_excused = |pod: &Pod| {
        let application = pod.application();
        let was_broken =
            |record: &Record| record.entry(&application).map_or(pod.is_evicted(), |entry| entry.ready == 0);
        application.name != "kube-proxy"
            && (record.as_ref().is_some_and(was_broken) || is_exempt(&ctx.inventory, &application))
    };

    let mut pods = pods_of_system(ctx, host, node).await?;
    pods.retain(|pod| !pod.is_ready && !pod.has_ended && !is_excused(pod));
    if pods.is_empty() {
        return Ok(());
    }
    Err(Error::failed(format!(
        "system pods of {node} are not ready: {}",
        listed_up_to(5, pods.iter().map(Pod::full_name))
    )))
}

async fn command(ctx: &Context, host: &str, line: &str) -> Result<()> {
    ctx.script(host, Script::Gate, &[line], ANSWER, "run the gate's command").await.map(drop)
}

async fn http(url: &str, wanted: u16) -> Result<()> {
    crate::oci::tls_init();
    let client = reqwest::Client::builder().timeout(ANSWER).build().context(|| "failed to set up HTTP".into())?;
    let status = client.get(url).send().await.context(|| format!("failed to request {url}"))?.status().as_u16();
    if status == wanted {
        return Ok(());
    }
    Err(Error::failed(format!("{url} answered {status}, expected {wanted}")).command(FailedCommand::new(
        format!("GET {url}"),
        status.to_string(),
        "",
    )))
}
