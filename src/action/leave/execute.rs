//! Removes a node from etcd and from the cluster.

use std::net::IpAddr;
use std::time::Duration;

use crate::action::execute::cluster::{across_failover, kubectl};
use crate::action::execute::context::Context;
use crate::action::{LeaveEtcd, Notes, Spec as _};
use crate::cluster::kubeadm::without_endpoint;
use crate::cluster::state::members_of_etcd;
use crate::cluster::state::{etcd_probe, kubeadm_status, kubeadm_status_probe};
use crate::core::error::{Error, Kind, Result};
use crate::core::wait::Wait;
use crate::host::Command;
use crate::inventory::EtcdMode;

/// The time limit to delete pods by force.
const PODS: Duration = Duration::from_secs(120);

/// Removes the node's member from etcd, and waits until it is gone and the other members are
/// healthy as `action` requires.
pub(crate) async fn etcd(ctx: &Context, through: &str, action: &LeaveEtcd, notes: Notes<'_>) -> Result<()> {
    let LeaveEtcd { node, address, healthy, timeout_s } = action;
    let mut wait = Wait::seconds(*timeout_s).noting(notes);
    others_are_healthy(ctx, through, node, healthy, &mut wait).await?;
    remove_member(ctx, through, node, *address).await?;
    let questions = action.probes();
    loop {
        // etcd may have no leader for a moment. Then it does not answer, and the next probe follows.
        if action.satisfied(&ctx.host(through)?.probe(&questions).await?) {
            return Ok(());
        }
        if !wait.continues("etcd is not healthy").await {
            return Err(Error::failed(format!(
                "etcd is not healthy {timeout_s} s after {node} was removed from it: see `etcdctl member list` and `etcdctl endpoint health --cluster`"
            ))
            .on(through)
            .hint("run the command again: it continues from what it finds"));
        }
    }
}

/// Waits until all members in `wanted` are healthy. These members were healthy in the plan and stay. If one of them is
/// not healthy any more, etcd would lose two voters with the removal.
///
/// Errors: one of them is not healthy at the time limit. The member was not removed.
async fn others_are_healthy(
    ctx: &Context,
    through: &str,
    node: &str,
    wanted: &[String],
    wait: &mut Wait<'_>,
) -> Result<()> {
    loop {
        let members = members_of_etcd(&ctx.probe(through, etcd_probe()).await?);
        let is_healthy = |name: &&String| members.as_ref().is_ok_and(|all| all.names(true).any(|n| n == name.as_str()));
        let bad: Vec<&str> = wanted.iter().filter(|name| !is_healthy(name)).map(String::as_str).collect();
        if bad.is_empty() {
            return Ok(());
        }

        let why = format!("{} is not healthy any more", bad.join(", "));
        if !wait.continues(&why).await {
            return Err(Error::failed(format!("etcd member {node} was not removed: {why}"))
                .on(through)
                .hint("`provision status` shows etcd's members; run the command again when the others are healthy"));
        }
    }
}

/// Removes the node's member from etcd, if there is one.
///
/// Errors: `Refused` when etcd would lose its quorum, `Failed` when etcd does not answer.
pub(crate) async fn remove_member(ctx: &Context, through: &str, node: &str, address: Option<IpAddr>) -> Result<()> {
    let Ok(members) = members_of_etcd(&ctx.probe(through, etcd_probe()).await?) else {
        return Err(Error::new(Kind::Failed, format!("etcd does not answer, so {node} cannot be removed from it"))
            .on(through)
            .hint("`provision status` shows which members are healthy; if a majority is lost for good, run `provision etcd recover` or `provision etcd restore`"));
    };
    let Some(member) = members.of(node, address) else { return Ok(()) };
    let left = members.without(member.id);
    if !left.has_quorum() {
        return Err(Error::refused(format!(
            "removing etcd member {node} would lose quorum: {} of the {} others are healthy",
            left.healthy, left.voters
        ))
        .on(through)
        .hint("repair the other members first"));
    }
    if ctx.inventory.etcd.mode == EtcdMode::External {
        let args = ["member", "remove", &format!("{:x}", member.id)];
        return crate::action::etcd::execute::change(ctx, through, &args, &format!("remove etcd member {node}")).await;
    }
    let p = "/etc/kubernetes/pki/etcd";
    let argv = [
        "etcdctl".to_owned(),
        "--endpoints=https://127.0.0.1:2379".into(),
        format!("--cacert={p}/ca.crt"),
        format!("--cert={p}/healthcheck-client.crt"),
        format!("--key={p}/healthcheck-client.key"),
        "member".into(),
        "remove".into(),
        format!("{:x}", member.id),
    ];
    ctx.must(through, Command::new(argv).env("ETCDCTL_API", "3"), &format!("remove etcd member {node}")).await.map(drop)
}

/// Removes the unhealthy member that an earlier installation of this host left in etcd. The host has no data of that
/// member, and kubeadm joins no control plane while a member is dead.
pub(crate) async fn remove_stale(ctx: &Context, through: &str, node: &str) -> Result<()> {
    let address = ctx.inventory.hosts.iter().find(|h| h.name == node).map(|h| h.address);
    // When etcd does not answer, nothing is removed, and kubeadm refuses the join.
    let Ok(members) = members_of_etcd(&ctx.probe(through, etcd_probe()).await?) else { return Ok(()) };
    match members.of(node, address) {
        Some(member) if !member.healthy => remove_member(ctx, through, node, address).await,
        _ => Ok(()),
    }
}

/// Removes the node's endpoint from the configuration of kubeadm, then its node object and its pods. Otherwise
/// the pods would be listed for another minute, and the annotations of the etcd pod would lead kubeadm to a
/// member that no longer exists.
pub(crate) async fn forget(ctx: &Context, through: &str, node: &str) -> Result<()> {
    let answer = ctx.probe(through, kubeadm_status_probe()).await?;
    let status = kubeadm_status(&answer).unwrap_or_default();
    let without = without_endpoint(status, node);
    if without != status {
        let patch = serde_json::json!({ "data": { "ClusterStatus": without } }).to_string();
        let args = ["-n", "kube-system", "patch", "configmap", "kubeadm-config", "--type", "merge", "-p", &patch];
        across_failover(ctx, through, kubectl(args), &format!("remove {node} from kubeadm's ClusterStatus")).await?;
    }
    let object = kubectl(["delete", "node", node, "--ignore-not-found", "--timeout=30s"]);
    across_failover(ctx, through, object, &format!("delete the node object {node}")).await?;
    let field = format!("spec.nodeName={node}");
    let args = ["delete", "pods", "--all-namespaces", "--field-selector", &field, "--force", "--grace-period=0"];
    across_failover(ctx, through, kubectl(args).timeout(PODS), &format!("delete the pods of {node}"))
        .await
        .map_err(|e| e.hint("repair the cause, such as a webhook that does not answer, and run the same command again"))
}
