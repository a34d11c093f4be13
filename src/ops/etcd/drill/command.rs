//! Proves that a backup can be restored: one that the operator names, or a scheduled one on its control plane.

use std::fs::File;
use std::path::Path;

use chrono::Utc;

use crate::action::execute::Context;
use crate::backup::{BackupManifest, DrillRecord, Drilled, Snapshot};
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::UPGRADING_TO;
use crate::cluster::state::{cluster_status, cluster_status_probe};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::node_paths::{DRILL_RESULT, ETCD_SNAPSHOT_DIR, METRICS_DIR};
use crate::engine::Cancel;
use crate::inventory::{Inventory, Node};
use crate::ops::driver::exercise::{exercise, refuse_restoring};
use crate::ops::driver::recorder::Recorder;
use crate::ops::etcd::backup::file::{Opening, open};
use crate::ops::etcd::fit::{cas_of, has_ca_of, has_files_of, has_version_of};
use crate::ops::etcd::quorum::refuse_foreign;
use crate::ops::{Env, Hosts, refuse_other_keys};

const COMMAND: &str = "etcd drill";

/// Restores the backup `file`, or the newest scheduled one, into an etcd of its own on a control plane. A dry run shows the
/// plan and returns `None`.
pub async fn drill_backup(
    (env, inv): (&Env, &Inventory),
    file: Option<&Path>,
    opening: &Opening<'_>,
    dry_run: bool,
) -> Result<Option<(BackupManifest, Proved)>> {
    may_drill(inv)?;
    // A backup that cannot be used is refused before any host is contacted.
    let given = file.map(|path| open(path, opening)).transpose()?;
    let (mut hosts, errors) = env.connect_some(&inv.control_planes()).await;
    errors.iter().for_each(|error| env.warn(error.in_short()));
    // The backup is copied and decrypted before the lock, so that no other command waits for it.
    let (backup, snapshot, signed) = match given {
        Some(given) => given,
        None => newest(env, inv, &hosts, opening).await?,
    };
    let manifest = backup.manifest.clone();
    has_files_of(&manifest, &backup.configured, inv)?;
    // An upgrade or a rotation of the key since the backup does not make it useless.
    if let Err(error) = has_version_of(&manifest, &backup.configured, inv).and(refuse_other_keys(inv, &backup.files)) {
        env.warn(format!("a restore needs the inventory of the backup's time, and refuses this one: {error}"));
    }
    let cas = cas_of(&backup);
    // The keys of the CAs are not needed.
    drop(backup);
    env.console
        .message(&format!("{signed}; cluster {}, taken {} on {}", manifest.cluster, manifest.taken_at, manifest.node));
    let lease = env.lock(inv, COMMAND)?;
    let facts = env.gather(inv, &hosts).await?;
    has_ca_of(&cas, inv, &facts).map_err(|error| {
        Error::refused(error.to_string()).hint("test a backup that has the present CA of this cluster")
    })?;
    hosts.retain(|name, _| facts.hosts.get(name).and_then(|h| h.state.claim.as_ref()) == Some(&inv.cluster.name));
    if dry_run {
        may_start(inv, &facts)?;
        let ctx = Context::for_probes(&hosts, inv);
        let plan = crate::ops::etcd::archive_drill_plan(&ctx, &healthy_node(&ctx).await?.name, &manifest.snapshot);
        return env.console.plan(&plan, true).map(|()| None);
    }
    // Another operation may have ended between the first probes and the lease.
    let is_free = async { may_start(inv, &env.gather(inv, &hosts).await?) };
    let drill = async |operation: &Recorder<'_>| {
        restored(&operation.context(inv, &hosts, None), &snapshot, &manifest.snapshot, operation).await
    };
    let proved = exercise((env, inv, &hosts), (COMMAND, lease), is_free, drill).await?;
    Ok(Some((manifest, proved)))
}

/// Errors (`Refused`): provision did not build etcd, or the control planes lack its program.
fn may_drill(inv: &Inventory) -> Result<()> {
    refuse_foreign(inv)?;
    if !inv.backup.drills() {
        return Err(Error::refused("the control planes have no program to start an etcd for a drill")
            .hint("set `drill = true` in [backup] of the inventory, and run `provision apply`"));
    }
    Ok(())
}

/// Errors (`Refused`): a restore or an upgrade has started and not ended.
fn may_start(inv: &Inventory, facts: &Facts) -> Result<()> {
    facts.refuse_stopped(inv)?;
    facts.refuse_split(inv)?;
    refuse_restoring(facts)?;
    if let Some(node) = facts.nodes.require()?.present(inv).find(|node| node.marks.contains_key(UPGRADING_TO)) {
        return Err(Error::refused("an upgrade of this node has not ended")
            .on(&node.name)
            .hint("run `provision apply` to its end, then run this command again"));
    }
    Ok(())
}

/// Copies the newest scheduled backup to this machine and opens it.
async fn newest(
    env: &Env,
    inv: &Inventory,
    hosts: &Hosts,
    opening: &Opening<'_>,
) -> Result<(crate::backup::Backup, File, String)> {
    let dir = tempfile::tempdir().context(|| "failed to create a directory for the backup".into())?;
    let cancel = Cancel::new();
    env.console.stops(&cancel)?;
    let ctx = Context::for_probes(hosts, inv);
    let path = tokio::select! {
        biased;
        () = cancel.requested() => Err(Error::new(Kind::Interrupted, "interrupted; no host was changed")),
        path = crate::ops::etcd::fetch_newest(&ctx, dir.path(), opening.identity().is_some()) => path,
    }?;
    env.console.message(&format!("newest scheduled backup: {}", path.file_name().unwrap_or_default().display()));
    open(&path, opening)
}

/// The result of a drill that succeeded.
pub struct Proved {
    pub node: String,
    pub revision: u64,
    pub keys: u64,
    /// The revision of the cluster's etcd after the drill.
    pub now: Option<u64>,
}

async fn healthy_node(ctx: &Context) -> Result<Node> {
    let member = crate::ops::etcd::healthy_member(ctx, &ctx.inventory.control_planes()).await?;
    member.map(|(node, _)| node).ok_or_else(|| {
        Error::failed("no control plane has a healthy etcd member; the backup was not tested")
            .hint("run `provision status`")
    })
}

async fn restored(ctx: &Context, file: &File, snapshot: &Snapshot, operation: &Recorder<'_>) -> Result<Proved> {
    let node = healthy_node(ctx).await?;
    match crate::ops::etcd::drill_with(ctx, &node.name, (file, snapshot), &operation.options(), operation.cancel())
        .await?
    {
        Drilled::Proved { revision, keys } => {
            let members = cluster_status(&ctx.probe(&node.name, cluster_status_probe()).await?).1;
            let now = members.iter().map(|member| member.revision).max();
            Ok(Proved { node: node.name, revision, keys, now })
        }
        Drilled::Skipped { reason } | Drilled::Failed { reason } => {
            Err(Error::failed(format!("the backup is not proved: {reason}"))
                .on(node.name)
                .hint("remove the cause, then run this command again; the etcd that serves was not changed"))
        }
    }
}

/// Restores the snapshot of a new backup on the control plane where this program runs, removes it, and records the result
/// there.
///
/// Errors: the result cannot be recorded, or the snapshot cannot be removed. A snapshot that cannot be restored is a result.
pub(in crate::ops::etcd) async fn prove(
    ctx: &Context,
    node: &str,
    (file, snapshot): (&Path, &Snapshot),
    operation: &Recorder<'_>,
) -> Result<DrillRecord> {
    let path = format!("{ETCD_SNAPSHOT_DIR}/snapshot.db");
    let cancel = operation.cancel();
    let drilled = match crate::ops::etcd::drill(ctx, node, &path, &snapshot.digest, &operation.options(), cancel).await
    {
        Ok(drilled) => drilled,
        // systemd stops all processes of the unit at the same time.
        Err(_) if cancel.is_requested() => Drilled::Skipped { reason: "interrupted".into() },
        Err(error) => Drilled::failed(&error.in_short()),
    };
    let removed = crate::ops::etcd::remove_snapshot(ctx, node).await;
    let earlier = crate::core::text::read(DRILL_RESULT).ok().and_then(|text| DrillRecord::parse(text.as_bytes()));
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let record = DrillRecord::after(earlier, name, Utc::now().timestamp(), drilled);
    crate::ops::etcd::record_drill(Path::new(DRILL_RESULT), Path::new(METRICS_DIR), &record)?;
    removed.map(|()| record)
}
