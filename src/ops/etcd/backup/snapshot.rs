//! Writes a backup: a snapshot of etcd, and the files of a control plane that are needed to restore a cluster.

use std::io::Write;
use std::sync::Arc;

use chrono::{DateTime, SecondsFormat, Utc};
use tokio::sync::mpsc;

use crate::action::backup::execute::misplaced;
use crate::action::execute::Context;
use crate::action::execute::backup_data::{BackupData, Part};
use crate::backup::{BackupManifest, KUBEADM_CONFIG, Kept, SNAPSHOT, Writer, backup_format, entry_name};
use crate::cluster::rotation::{ENCRYPTION_KEY, continue_with, unfinished};
use crate::cluster::state::etcd::space::{Alarm, EtcdSpace, client_url};
use crate::cluster::state::etcd_probe;
use crate::cluster::state::health_of_etcd;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::node_paths::{ETCD_SNAPSHOT_DIR, ROTATIONS};
use crate::engine::{Cancel, Options, execute};
use crate::host::{Answer, Command, Probe, Script};
use crate::inventory::Node;
use crate::plan::{Plan, backup_plan};

/// The first of these control planes with a healthy member of etcd, and the endpoints of the members that are not healthy.
/// The member is its own one, or one on the hosts of etcd. `None` when no member is healthy.
pub async fn healthy_member(ctx: &Context, control_planes: &[Node]) -> Result<Option<(Node, Vec<String>)>> {
    let apart: Vec<String> = ctx.inventory.etcd_nodes().iter().map(client_url).collect();
    for node in control_planes.iter().filter(|node| ctx.hosts.contains_key(&node.name)) {
        let urls = if apart.is_empty() { vec![client_url(node)] } else { apart.clone() };
        let Ok(health) = health_of_etcd(&ctx.probe(&node.name, etcd_probe()).await?) else { continue };
        if health.iter().any(|h| h.healthy && urls.contains(&h.endpoint)) {
            let ill = health.into_iter().filter(|h| !h.healthy).map(|h| h.endpoint).collect();
            return Ok(Some((node.clone(), ill)));
        }
        // With a full quota no member counts as healthy, but the data is intact.
        let space = EtcdSpace::read(&ctx.probe(&node.name, EtcdSpace::probe(&urls)).await?).unwrap_or_default();
        if space.alarms == [Alarm::Nospace].into() && urls.iter().any(|url| space.fault(url).is_none()) {
            return Ok(Some((node.clone(), Vec::new())));
        }
    }
    Ok(None)
}

/// Takes a snapshot on `node` and writes the backup. The files of the snapshot are removed from the node in any case,
/// also after a failure or an interruption.
pub async fn snapshot<W: Write>(
    ctx: &Context,
    node: &str,
    at: DateTime<Utc>,
    writer: &mut Writer<W>,
    options: &Options,
    cancel: &Cancel,
) -> Result<BackupManifest> {
    let manifest = snapshot_and_keep(ctx, node, at, writer, options, cancel).await?;
    remove_snapshot(ctx, node).await?;
    Ok(manifest)
}

/// Like [`snapshot`], but a successful snapshot stays on the node for a drill, until [`remove_snapshot`].
pub async fn snapshot_and_keep<W: Write>(
    ctx: &Context,
    node: &str,
    at: DateTime<Utc>,
    writer: &mut Writer<W>,
    options: &Options,
    cancel: &Cancel,
) -> Result<BackupManifest> {
    let plan = snapshot_plan(ctx, node).await?;
    // The steps wait while the disk is slower than the network, so only a few pieces are in memory.
    let (archive, parts) = mpsc::channel(1);
    let steps = ctx.for_backup(Arc::new(BackupData { archive: Some(archive), ..BackupData::default() }));
    let (ran, written) =
        tokio::join!(execute(steps, &plan, options, cancel.clone()), write(ctx, node, at, parts, writer));
    // A failed write also fails its step, but only the first error has the cause.
    let result = written.and_then(|manifest| ran.and_then(|_| manifest.ok_or_else(misplaced)));
    if result.is_err() {
        // The first error is the one to report.
        let _ = remove_snapshot(ctx, node).await;
    }
    result
}

/// Removes the files of a snapshot from the node.
pub async fn remove_snapshot(ctx: &Context, node: &str) -> Result<()> {
    let clean = Command::script(Script::RemoveTree, &[ETCD_SNAPSHOT_DIR]);
    ctx.must(node, clean, "remove the snapshot from the node").await.map(drop)
}

/// The plan of a backup from `node`.
///
/// Errors (`Refused`): a rotation has not ended.
pub async fn snapshot_plan(ctx: &Context, node: &str) -> Result<Plan> {
    let (dir, begun) = ROTATIONS.rsplit_once('/').unwrap_or_default();
    if let Answer::Dir(names) = ctx.probe(node, Probe::Dir(dir.into())).await?
        && let Some(name) = names.iter().find_map(|n| n.strip_prefix(begun))
    {
        // A controller manager does not start when the file of its CA contains two CAs. An encryption configuration with
        // two keys is not that of the inventory.
        let why = match name {
            ENCRYPTION_KEY => format!("{}: a backup would not have the key of the inventory", unfinished(name)),
            _ => "the rotation of a CA has not ended: a backup with both CAs cannot be restored".into(),
        };
        return Err(Error::refused(why)
            .on(node)
            .hint(format!("run `{}` to its end, then run this command again", continue_with(name))));
    }
    Ok(backup_plan(&ctx.inventory, node))
}

/// Writes the parts that the steps send until the plan has ended. Returns `None` when they sent nothing.
async fn write<W: Write>(
    ctx: &Context,
    node: &str,
    at: DateTime<Utc>,
    mut parts: mpsc::Receiver<Part>,
    writer: &mut Writer<W>,
) -> Result<Option<BackupManifest>> {
    let Some(Part::Head { snapshot, version, files, kubeadm_config }) = parts.recv().await else { return Ok(None) };
    let kept: Vec<Kept> =
        files.iter().map(|(path, content)| Kept { path: path.clone(), digest: Digest::of(content) }).collect();
    let manifest = BackupManifest {
        format_version: backup_format(&kept),
        cluster: ctx.inventory.cluster.name.clone(),
        kubernetes: version.to_string(),
        taken_at: at.to_rfc3339_opts(SecondsFormat::Secs, true),
        node: node.to_owned(),
        snapshot,
        files: kept,
    };
    // No restore could open a backup whose manifest fails these checks.
    let text = serde_json::to_vec(&manifest).context(|| "failed to write the manifest of the backup".into())?;
    BackupManifest::parse(&text)?;

    let mtime = u64::try_from(at.timestamp()).unwrap_or(0);
    writer.manifest(&manifest, mtime)?;
    for (path, content) in &files {
        writer.whole(&entry_name(path), content, mtime)?;
    }
    writer.whole(KUBEADM_CONFIG, &kubeadm_config, mtime)?;
    writer.entry(SNAPSHOT, manifest.snapshot.size, mtime)?;
    while let Some(Part::Data(piece)) = parts.recv().await {
        writer.data(&piece)?;
    }
    Ok(Some(manifest))
}
