//! Changes the Corefile, and replaces the pods of CoreDNS one at a time.

use serde_json::{Value, json};

use super::execute::{NAMESPACE, available};
use crate::action::WriteCorefile;
use crate::action::execute::cluster::kubectl;
use crate::action::execute::context::Context;
use crate::cluster::state::network::dns::{Author, CoreDns, DNS, Installed, ROLLOUT_MARK, corefile_probe};
use crate::core::error::{Error, Kind, Result};
use crate::core::{Digest, StepNote};

/// The key of the ConfigMap with the last Corefile that all pods ran with.
const PREVIOUS: &str = "Corefile-previous";

pub(crate) async fn write(
    ctx: &Context,
    host: &str,
    action: &WriteCorefile,
    notes: &(dyn Fn(StepNote) + Send + Sync),
) -> Result<()> {
    let mut now = read(ctx, host).await?;
    if !action.changes(&now) {
        return Ok(());
    }
    // Without a ready pod there is no service to protect, and the pod network may come later in the plan.
    let serves = now.ready > 0;
    if now.corefile() != action.corefile {
        let mut map = now.map.clone();
        if !now.is_rolling() {
            map["data"][PREVIOUS] = now.corefile().into();
        }
        if matches!(now.author(&action.domain), Author::User | Author::UserAfterProvision) {
            let key = format!("Corefile-edited-{}", Digest::of(now.corefile().as_bytes()).short());
            notes(StepNote::Text(format!("the ConfigMap kube-system/coredns keeps the edited Corefile as {key}")));
            map["data"][key] = now.corefile().into();
        }
        now = store(ctx, host, map, &action.corefile, true).await?;
    }
    restart(ctx, host, &now).await?;
    if serves && let Err(error) = available(ctx, host, action.timeout_s).await {
        return Err(if error.kind() == Kind::Unreachable { error } else { roll_back(ctx, host, error).await? });
    }
    let now = read(ctx, host).await?;
    store(ctx, host, now.map.clone(), now.corefile(), false).await.map(drop)
}

/// Restores the previous Corefile, and returns the error for the rollout that failed with `cause`.
async fn roll_back(ctx: &Context, host: &str, cause: Error) -> Result<Error> {
    let logs = kubectl(["-n", NAMESPACE, "logs", "-l", "k8s-app=kube-dns", "--tail=2", "--request-timeout=20s"]);
    let logged = ctx.run(host, &logs).await?.text();
    let now = read(ctx, host).await?;
    let Some(previous) = now.map["data"][PREVIOUS].as_str() else { return Ok(cause) };
    let now = store(ctx, host, now.map.clone(), previous, false).await?;
    restart(ctx, host, &now).await?;
    Ok(Error::failed(
        "failed to change the Corefile: the new pods of CoreDNS did not become ready, so it was rolled back",
    )
    .on(host)
    .command(crate::core::error::FailedCommand::new(logs.line(), "the last lines of the pods", &logged))
    .hint("`kubectl -n kube-system get events` shows why the pods did not start; repair the cause and run apply again"))
}

async fn read(ctx: &Context, host: &str) -> Result<Installed> {
    let CoreDns::Installed(installed) = CoreDns::read(&ctx.probe(host, corefile_probe()).await?) else {
        return Err(Error::failed("failed to read the ConfigMap and the Deployment kube-system/coredns")
            .on(host)
            .hint("`provision status` shows whether the API answers"));
    };
    Ok(installed)
}

/// Replaces the ConfigMap, which fails if it was changed since `map` was read.
async fn store(ctx: &Context, host: &str, mut map: Value, corefile: &str, rolling: bool) -> Result<Installed> {
    map["data"]["Corefile"] = corefile.into();
    let mut annotations = map["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    annotations.remove(ROLLOUT_MARK);
    annotations.extend(rolling.then(|| (ROLLOUT_MARK.to_owned(), "unfinished".into())));
    map["metadata"]["annotations"] = annotations.into();
    let replace = kubectl(["replace", "-f", "-", "--validate=false", "--request-timeout=20s"]);
    ctx.must(host, replace.stdin(map.to_string()), "write the ConfigMap kube-system/coredns").await?;
    read(ctx, host).await
}

/// Starts a rollout, once for each version of the ConfigMap.
async fn restart(ctx: &Context, host: &str, now: &Installed) -> Result<()> {
    let version = now.map["metadata"]["resourceVersion"].as_str().unwrap_or_default();
    // CoreDNS may be ready for a moment before it detects a forwarding loop and exits.
    let mut spec = json!({
        "minReadySeconds": 5,
        "template": {"metadata": {"annotations": {"provision.dev/corefile": version}}},
    });
    if now.replicas == 1 {
        // kubeadm allows one unavailable pod, which would be the only one.
        spec["strategy"] = json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}});
    }
    let patch = json!({ "spec": spec }).to_string();
    let patch = kubectl(["-n", NAMESPACE, "patch", "deployment", DNS, "--type=merge", "-p", &patch]);
    ctx.must(host, patch, "restart the pods of CoreDNS").await.map(drop)
}
