//! Tests the pod network: a test pod on every node connects to other test pods, directly and through a Service.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use super::namespace::{new_namespace, remove};
use super::test_pods::{create, pod};
use crate::action::execute::cluster::kubectl;
use crate::action::execute::context::Context;
use crate::action::{TestPodNetwork, kubeadm_addons};
use crate::cluster::api::dead_api_services;
use crate::core::StepNote;
use crate::core::error::{Error, Result};
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::core::refusal::listed;
use crate::host::Script;
use crate::inventory::NodeCheck;

/// The number of test pods that kubectl deletes sooner than Kubernetes does with their namespace.
const FEW_PODS: usize = 24;
const SIGNALS_HINT: &str =
    "see the denials of AppArmor in `dmesg` on the node, and the remedy of `provision preflight`";

pub(crate) async fn test(
    ctx: &Context,
    host: &str,
    action: &TestPodNetwork,
    notes: &(dyn Fn(StepNote) + Send + Sync),
) -> Result<()> {
    let TestPodNetwork { image, nodes, policies, isolation, dns, outside, signals, timeout_s } = action;
    let dns = *dns || has_site_dns(ctx, host).await?;
    new_namespace(ctx, host, *timeout_s).await?;
    let limit = timeout_s.to_string();
    let time_limit = Duration::from_secs(timeout_s + 60);
    create(ctx, host, manifest(image, nodes), "create the test pods").await?;
    notes(StepNote::Text(format!("{} test pods connect to each other", nodes.len())));
    let count = nodes.len().to_string();
    let name = dns.then(|| format!("provision-verify.{VERIFY_NAMESPACE}.svc:8080"));
    let servers = name.iter().chain(outside).map(String::as_str);
    // After a failure the namespace remains for inspection. The next plan detects it and repeats the test.
    let output = ctx
        .script(
            host,
            Script::TestPodNetwork,
            &[VERIFY_NAMESPACE, &limit, &count].into_iter().chain(servers).collect::<Vec<_>>(),
            time_limit,
            "reach the test pods, their Service and the other servers from every test pod",
        )
        .await
        .map_err(|e: Error| {
            e.hint(format!("the pods are kept: run `kubectl -n {VERIFY_NAMESPACE} get pods -o wide`"))
        })?;

    let denied = denied_signals(&output.text());
    if let Some(message) = denied.clone().filter(|_| !signals) {
        notes(StepNote::Text(format!("{message}; {SIGNALS_HINT}")));
    }

    if *policies {
        notes(StepNote::Text("a network policy must block the test pods".into()));
        let mut client = pod("policy-client", "provision-client", image, &json!({}));
        keep_to_nodes(ctx, &mut client);
        create(ctx, host, client, "create the client of the test pods").await?;
        let hint =
            "network policies may have no effect: read the logs of the pod network's agents, then run apply again";
        let policy = isolation.as_ref().map(Value::to_string).unwrap_or_default();
        let args = [VERIFY_NAMESPACE, &limit, &policy, if dns { "kubernetes.default.svc" } else { "" }];
        let tested =
            ctx.script(host, Script::TestPolicies, &args, time_limit, "block the test pods with a network policy");
        tested.await.map_err(|e| e.hint(hint))?;
    }

    remove_test_pods(ctx, host, nodes.len()).await?;
    match denied {
        Some(message) if *signals => Err(Error::failed(message).hint(SIGNALS_HINT)),
        _ => Ok(()),
    }
}

/// Describes the test pods in which a process cannot signal its child, if the output of the test names any.
fn denied_signals(output: &str) -> Option<String> {
    let pods: BTreeSet<&str> = output.lines().filter_map(|line| line.strip_prefix("no-signals ")).collect();
    (!pods.is_empty()).then(|| format!("a process cannot signal its child in {}", listed(pods)))
}

async fn remove_test_pods(ctx: &Context, host: &str, count: usize) -> Result<()> {
    if dead_api_services(ctx.api(host)?).await.is_ok_and(|dead| !dead.is_empty()) {
        return remove(ctx, host).await;
    }
    // The pods end at once. Kubernetes waits five seconds before it removes the rest, which needs nothing of provision.
    let pods = kubectl(["-n", VERIFY_NAMESPACE, "delete", "pods", "--all", "--wait=false"]);
    let namespace = kubectl(["delete", "namespace", VERIFY_NAMESPACE, "--ignore-not-found", "--wait=false"]);
    // kubectl deletes one pod after the other.
    for command in (count <= FEW_PODS).then_some(pods).into_iter().chain([namespace]) {
        ctx.must(host, command, "remove the test pods").await?;
    }
    Ok(())
}

/// Whether the cluster has a DNS that is not kubeadm's, and the inventory does not turn its test off.
async fn has_site_dns(ctx: &Context, host: &str) -> Result<bool> {
    let inv = &ctx.inventory;
    let is_tested = inv.kubeadm.skips_coredns() && !inv.verify.skip.contains(&NodeCheck::Dns);
    Ok(is_tested && kubeadm_addons::read(ctx, host).await?.has_dns())
}

fn manifest(image: &str, nodes: &[String]) -> Value {
    let mut items = vec![json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": { "name": "provision-verify", "namespace": VERIFY_NAMESPACE },
        "spec": { "selector": { "app": "provision-verify" }, "ports": [{ "port": 8080 }] },
    })];
    // A label selects the node, not `nodeName`, so that the scheduler is tested too.
    let on = |node: &String| {
        pod(&format!("verify-{node}"), "provision-verify", image, &json!({ "kubernetes.io/hostname": node }))
    };
    items.extend(nodes.iter().map(on));
    json!({ "apiVersion": "v1", "kind": "List", "items": items })
}

/// A test pod tolerates every taint, so without this it could get a node that is skipped or about to leave.
pub(crate) fn keep_to_nodes(ctx: &Context, pod: &mut Value) {
    let nodes: Vec<String> = ctx.inventory.nodes().into_iter().map(|node| node.name).collect();
    let terms =
        json!([{ "matchExpressions": [{ "key": "kubernetes.io/hostname", "operator": "In", "values": nodes }] }]);
    pod["spec"]["affinity"] =
        json!({ "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": terms } } });
}
