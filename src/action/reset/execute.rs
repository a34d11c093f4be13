//! Cleans up after a failed join, and resets hosts.

use std::time::Duration;

use super::remains::{leftover_arguments, list};
use crate::action::execute::cluster::{across_failover, kubectl};
use crate::action::execute::context::Context;
use crate::action::leave::execute::remove_member;
use crate::action::virtual_address::delete_after_kill;
use crate::action::{Notes, ResetHost, ResetPartial, other_runtime};
use crate::core::error::{Error, Kind, Result};
use crate::core::node_paths::{ETCD_FORMED, STATE_DIR};
use crate::core::{JOINED_FILE, StepNote};
use crate::host::{Answer, Command, Probe, Script};
use crate::inventory::{EtcdMode, Leftovers};

const TIMEOUT: Duration = Duration::from_secs(240);
/// How long the pods of a host may take to end before its reset, in seconds. The kubelet of a control plane cannot end
/// them, because its API server has lost its member of etcd.
const GRACE_S: u64 = 15;
/// How many of the paths that stay on a host are named.
const NAMED: usize = 10;
/// The prefix of the directories with the files of failed joins, during which another control plane answered.
const OF_JOIN: &str = "before-clear-join-";

/// Cleans up after a failed join or init. The data of etcd is kept, because a cluster that is down
/// can look like a failed init.
pub(crate) async fn partial(ctx: &Context, host: &str, action: &ResetPartial, notes: Notes<'_>) -> Result<()> {
    let ResetPartial { node, control_plane, keeps } = action;
    // A member that runs as a systemd unit is not part of the failed join.
    let member = *control_plane && ctx.inventory.etcd.mode == EtcdMode::Stacked;
    // The API server of a control plane restarts when its etcd was not available.
    let joins = ctx.patiently().noting(notes).until(|| leave(ctx, node, member, true)).await?.is_some();
    let name = if joins { OF_JOIN } else { "before-clear-" };
    let aside = format!("{STATE_DIR}/{name}{}", chrono::Utc::now().format("%Y%m%dT%H%M%SZ"));
    clear_with(ctx, host, Script::Clear, &aside, keeps, "clean up after a failed join", notes).await?;
    if joins { forget_older_joins(ctx, host).await } else { Ok(()) }
}

/// Removes the files kept of failed joins, except the newest. The control plane that answered has the same data and
/// keys. The files of a failed init are kept, because they may be all that remains of a cluster.
async fn forget_older_joins(ctx: &Context, host: &str) -> Result<()> {
    let Answer::Dir(mut names) = ctx.probe(host, Probe::Dir(STATE_DIR.into())).await? else { return Ok(()) };
    names.retain(|name| name.starts_with(OF_JOIN));
    names.sort();
    names.pop();
    if names.is_empty() {
        return Ok(());
    }
    let older: Vec<String> = names.iter().map(|name| format!("{STATE_DIR}/{name}")).collect();
    let remove = Command::script(Script::RemoveTree, &older.iter().map(String::as_str).collect::<Vec<_>>());
    ctx.must(host, remove, "remove the files kept of earlier joins").await.map(drop)
}

/// Removes what kubeadm created on a node, with this script. If `aside` is not empty, etcd's data and the certificates
/// are moved to this directory. The paths in `keeps` stay.
pub(crate) async fn clear_with(
    ctx: &Context,
    host: &str,
    script: Script,
    aside: &str,
    keeps: &[String],
    attempted: &str,
    notes: &(dyn Fn(StepNote) + Send + Sync),
) -> Result<()> {
    let output =
        ctx.script(host, script, &[&format!("aside={aside}"), &list("keeps", keeps)], TIMEOUT, attempted).await?;
    if output.text().lines().any(|line| line == "kept") {
        notes(StepNote::Text(format!("the data of etcd that was on {host} is kept in {aside}/etcd")));
    }
    delete_after_kill(ctx, host).await
}

/// Removes a node from its cluster, then removes Kubernetes and everything of `provision` from the host.
pub(crate) async fn host(ctx: &Context, host: &str, action: &ResetHost, notes: Notes<'_>) -> Result<()> {
    let (ResetHost { node, files, units, dirs, leftovers, keeps, leaves_etcd_first }, shared) =
        &other_runtime::spare(ctx, host, action).await?;
    let control_plane = ctx.inventory.control_planes().iter().any(|n| n.name == *node);
    let etcd = &ctx.inventory.etcd;
    let member = control_plane && etcd.mode == EtcdMode::Stacked || etcd.runs_on(node);
    if let Some(through) = leave(ctx, node, member, false).await? {
        end_pods(ctx, &through, node, notes).await?;
    } else if *leaves_etcd_first && has_been_member(ctx, host).await? {
        return Err(Error::failed(
            "failed to remove the member from etcd: no other control plane answers; the host keeps its data",
        )
        .on(host)
        .hint("run the same command again when `provision status` shows that the API answers"));
    }
    clear_with(ctx, host, Script::Clear, "", keeps, "clear the node", &|_| {}).await?;
    crate::action::site::execute::remove_all(ctx, host, notes).await?;
    if !leftovers.is_empty() {
        remove_leftovers(ctx, host, leftovers).await?;
    }
    let selinux = ctx.inventory.security.selinux.as_ref().map_or("", |selinux| selinux.mode.as_str());
    let args: [&str; _] = [
        &list("units", units),
        &list("files", files),
        &list("dirs", dirs),
        &format!("selinux={selinux}"),
        &list("keeps", keeps),
    ];
    let printed = ctx.script(host, Script::Uninstall, &args, TIMEOUT, "reset the host").await?.text();
    let staying: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("stays ")).collect();
    if !staying.is_empty() {
        let more = if staying.len() > NAMED { " and more" } else { "" };
        let named = staying[..staying.len().min(NAMED)].join(", ");
        notes(StepNote::Text(format!("kept, because the site may own them: {named}{more}")));
    }
    if *shared { other_runtime::restore(ctx, host).await } else { Ok(()) }
}

/// Deletes the pods of a node that has no node object, so that no DaemonSet creates them again. A pod that is killed
/// without this stays an endpoint of its Services. The reset continues when pods are left.
async fn end_pods(ctx: &Context, through: &str, node: &str, notes: Notes<'_>) -> Result<()> {
    let (field, limit) = (format!("spec.nodeName={node}"), format!("--timeout={GRACE_S}s"));
    // kubectl's limit covers only its wait. The webhook of a policy can delay each deletion.
    let delete = kubectl(["delete", "pods", "--all-namespaces", "--field-selector", &field, &limit])
        .timeout(Duration::from_secs(2 * GRACE_S));

    match ctx.run(through, &delete).await?.check(through, &delete, &format!("delete the pods of {node}")) {
        Err(error) if error.kind() == Kind::Failed => {
            notes(StepNote::Text(format!("{}; the reset ends those that are left", error.in_short())));
            Ok(())
        }
        result => result.map(drop),
    }
}

async fn has_been_member(ctx: &Context, host: &str) -> Result<bool> {
    let records = ctx.host(host)?.probe(&[JOINED_FILE, ETCD_FORMED].map(|path| Probe::File(path.into()))).await?;
    Ok(records.iter().any(|record| *record != Answer::Absent))
}

async fn remove_leftovers(ctx: &Context, host: &str, leftovers: &Leftovers) -> Result<()> {
    let args = leftover_arguments(leftovers);
    let attempted = "remove what the components left";
    ctx.script(host, Script::RemoveLeftovers, &args.each_ref().map(String::as_str), TIMEOUT, attempted).await.map(drop)
}

fn unanswered(node: &str, through: &str) -> Error {
    Error::failed(format!("the API does not answer, so the failed join of {node} was not cleaned up"))
        .on(through)
        .hint("run apply again when `provision status` shows that a control plane answers")
        .hint("if a majority of etcd is lost for good, run `provision etcd recover` or `provision etcd restore`")
}

/// Removes the node from the cluster through another control plane: its etcd member, then its node object. Returns
/// the name of that control plane, if one answered.
///
/// Errors: `Refused` when etcd would lose its quorum. With `answer_required` also when a control plane that has
/// joined the cluster does not answer: the cluster may count the etcd member of this node, and would lose its
/// quorum without the node's data.
async fn leave(ctx: &Context, node: &str, member: bool, answer_required: bool) -> Result<Option<String>> {
    let others: Vec<_> = ctx
        .inventory
        .control_planes()
        .into_iter()
        .filter(|n| n.name != node && ctx.hosts.contains_key(&n.name))
        .collect();
    let mut silent = None;
    for other in others {
        let object = ctx
            .run(
                &other.name,
                &kubectl(["get", "node", node, "--ignore-not-found", "-o", "name", "--request-timeout=8s"]),
            )
            .await?;
        if !object.ok() {
            if answer_required
                && member
                && matches!(ctx.probe(&other.name, Probe::File(JOINED_FILE.into())).await?, Answer::File(_))
            {
                silent = Some(unanswered(node, &other.name));
            }
            continue;
        }
        if member {
            let address = ctx.inventory.hosts.iter().find(|h| h.name == node).map(|h| h.address);
            match remove_member(ctx, &other.name, node, address).await {
                // kubectl may have reached the API server of another control plane, while the etcd member
                // of this one does not answer.
                Err(error) if error.kind() == Kind::Failed => {
                    silent = Some(error);
                    continue;
                }
                done => done?,
            }
        }
        if !object.text().trim().is_empty() {
            let delete = kubectl(["delete", "node", node, "--ignore-not-found", "--timeout=30s"]);
            across_failover(ctx, &other.name, delete, &format!("delete the node object {node}")).await?;
        }
        return Ok(Some(other.name));
    }
    silent.map_or(Ok(None), Err)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use rustix::fs::{FlockOperation, flock};

    use super::*;
    use crate::core::{Digest, NullSink};
    use crate::fake::{FakeCluster, FakeConnector};
    use crate::host::Connector as _;

    /// Hosts with these names and roles. cp1 serves the API.
    async fn served(mode: &str, all: &[(&str, &str)]) -> (FakeCluster, Context) {
        let mut text = format!("[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"{mode}\"\n");
        for (n, (name, role)) in (1..).zip(all) {
            text += &format!("[[hosts]]\nname = \"{name}\"\naddress = \"192.0.2.{n}\"\nrole = \"{role}\"\n");
        }
        let inv = crate::inventory::parse(&text).unwrap().inventory;
        let cluster = FakeCluster::new(&inv.nodes(), &inv.cluster.version);
        let mut hosts = BTreeMap::new();
        for node in inv.nodes() {
            hosts.insert(node.name.clone(), FakeConnector(cluster.clone()).connect(&node).await.unwrap());
        }
        {
            let mut world = cluster.world();
            world.etcd.insert("cp1".into(), 1);
            let cp1 = world.machines.get_mut("cp1").unwrap();
            for path in ["/usr/local/bin/kubectl", "/usr/local/bin/etcdctl", "/etc/kubernetes/admin.conf"] {
                cp1.write(path, b"", 0o700, 1);
            }
            for pod in ["etcd", "kube-apiserver"] {
                cp1.write(&format!("/etc/kubernetes/manifests/{pod}.yaml"), b"", 0o600, 1);
            }
            cp1.start("containerd.service", 1);
        }
        let blob = Box::new(|_: &Digest| Err(Error::failed("no blobs here")));
        (cluster, Context::new(hosts, blob, Arc::new(inv), Arc::new(NullSink)))
    }

    #[tokio::test]
    async fn incomplete_join_is_cleaned_up_after_a_restarting_control_plane_responds() {
        let planes = ["cp1", "cp2", "cp3"].map(|name| (name, "control-plane"));
        let (cluster, ctx) = served("haproxy", &planes).await;
        {
            let mut world = cluster.world();
            world.machines.get_mut("cp1").unwrap().write(JOINED_FILE, b"t\n", 0o644, 1);
            world.machines.get_mut("cp2").unwrap().write("/etc/kubernetes/pki/ca.crt", b"", 0o600, 1);
            // Each call takes a second, so the API answers again after the first round of probes.
            let back = world.seconds + 4;
            world.etcd_starting.insert("cp1".into(), back);
        }
        let action = ResetPartial { node: "cp2".into(), control_plane: true, keeps: Vec::new() };
        partial(&ctx, "cp2", &action, &|_| {}).await.unwrap();
        assert!(!cluster.world().machines["cp2"].has("/etc/kubernetes/pki/ca.crt"));
    }

    #[tokio::test]
    async fn cleanup_keeps_all_backups_of_inits_and_only_the_newest_backup_of_joins() {
        let (cluster, ctx) = served("first-node", &[("cp1", "control-plane"), ("w1", "worker")]).await;
        let (init, join) =
            ("before-clear-20260101T000000Z/etcd/member", "before-clear-join-20260101T000000Z/pki/ca.crt");
        for path in [format!("{STATE_DIR}/{init}"), format!("{STATE_DIR}/{join}"), "/etc/kubernetes/pki/ca.crt".into()]
        {
            cluster.world().machines.get_mut("w1").unwrap().write(&path, b"", 0o600, 1);
        }
        let action = ResetPartial { node: "w1".into(), control_plane: false, keeps: Vec::new() };
        partial(&ctx, "w1", &action, &|_| {}).await.unwrap();
        let world = cluster.world();
        let kept: Vec<&str> =
            world.machines["w1"].files.keys().filter_map(|path| path.strip_prefix(STATE_DIR)).collect();
        assert!(kept.len() == 2 && kept[0].ends_with(init) && kept[1].contains(OF_JOIN), "{kept:?}");
        assert!(!kept[1].ends_with(join), "the older one was kept: {kept:?}");
    }

    #[test]
    fn cleanup_fails_and_names_the_cause_when_another_run_holds_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let lock = std::fs::File::create(dir.path().join("clear.lock")).unwrap();
        flock(&lock, FlockOperation::LockExclusive).unwrap();
        // The part of the script before the first change of the host.
        let (begins, _) = Script::Clear.text().split_once("with_own no_mounts /var/lib/etcd").unwrap();
        let text = begins.replace("/run/provision", &dir.path().display().to_string()).replace("-w 200", "-n");
        let out = std::process::Command::new("sh").args(["-c", &text]).output().unwrap();
        let said = String::from_utf8_lossy(&out.stderr);
        assert!(!out.status.success() && said.contains("another run is still clearing this host"), "{said}");
    }
}
