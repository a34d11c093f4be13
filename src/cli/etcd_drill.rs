//! `provision etcd drill`, and the drill of a scheduled backup on its control plane

use std::fs::File;
use std::path::Path;
use std::process::ExitCode;

use chrono::{DateTime, Utc};
use serde_json::json;

use super::apply::print_text;
use super::args::Global;
use super::args_etcd::Drill;
use super::etcd_backup::{OF_HOSTS, Opening, of_cluster, open};
use super::operation::Operation;
use super::survey::{connect_some, load};
use crate::action::execute::Context;
use crate::backup::{BackupManifest, DrillRecord, Drilled, Snapshot};
use crate::cluster::facts::{Facts, gather};
use crate::cluster::kubeadm::UPGRADING_TO;
use crate::cluster::state::{cluster_status, cluster_status_probe};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::node_paths::{DRILL_RESULT, ETCD_SNAPSHOT_DIR, METRICS_DIR};
use crate::engine::{Cancel, Lease};
use crate::inventory::{EtcdMode, Inventory, Node};
use crate::ops::{Hosts, etcd};
use crate::plan::render;
use crate::report::Format;

const COMMAND: &str = "etcd drill";

/// Restores a backup into an etcd of its own on a control plane.
pub(super) async fn drill(args: &Drill, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inventory.inventory)?;
    may_drill(&inv)?;
    let opening = Opening::new(args.identity.as_deref(), args.allow_unsigned, &inv);
    // A backup that cannot be used is refused before any host is contacted.
    let given = args.backup.as_deref().map(|path| open(path, &opening)).transpose()?;
    let (mut hosts, errors) = connect_some(&inv.control_planes(), global).await;
    for error in &errors {
        eprintln!("Warning: {}", error.in_short());
    }
    // The backup is copied and decrypted before the lock, so that no other command waits for it.
    let (backup, snapshot, signed) = match given {
        Some(given) => given,
        None => newest(&inv, &hosts, &opening).await?,
    };
    let manifest = backup.manifest.clone();
    // The keys of the CAs are not needed.
    drop(backup);
    of_cluster(&manifest, &inv)?;
    eprintln!("{signed}; cluster {}, taken {} on {}", manifest.cluster, manifest.taken_at, manifest.node);
    let mut lease = Lease::acquire(&inv.cluster.name, COMMAND)?;
    let facts = gather(&inv, &hosts, global.concurrency).await?;
    hosts.retain(|name, _| facts.hosts.get(name).and_then(|h| h.state.claim.as_ref()) == Some(&inv.cluster.name));
    if args.dry_run {
        may_start(&facts)?;
        let ctx = Context::for_probes(&hosts, &inv);
        let plan = etcd::archive_drill_plan(&ctx, &healthy_node(&ctx).await?.name, &manifest.snapshot);
        print_text(global, &render(&plan, global.verbose));
        return Ok(ExitCode::SUCCESS);
    }
    super::operation::enter_unapproved(&mut lease, &inv, &hosts).await?;
    // Another operation may have ended between the first probes and the lease.
    may_start(&gather(&inv, &hosts, global.concurrency).await?)?;
    let operation = Operation::begin(COMMAND, &inv, global)?;
    let ctx = operation.context(&inv, &hosts, None);
    let result = restored(&ctx, &snapshot, &manifest.snapshot, &operation).await;
    let done = operation.end(result)?;
    print(&manifest, &done, global);
    Ok(ExitCode::SUCCESS)
}

/// Errors (`Refused`): etcd does not run on the control planes, or they lack its program.
fn may_drill(inv: &Inventory) -> Result<()> {
    if inv.etcd.mode == EtcdMode::External {
        return Err(Error::refused(
            "etcd does not run on this cluster's control planes: test the restore where it runs",
        )
        .hint(OF_HOSTS));
    }
    if !inv.backup.drills() {
        return Err(Error::refused("the control planes have no program to start an etcd for a drill")
            .hint("set `drill = true` in [backup] of the inventory, and run `provision apply`"));
    }
    Ok(())
}

/// Errors (`Refused`): a restore or an upgrade has started and not ended.
fn may_start(facts: &Facts) -> Result<()> {
    if let Some((name, _)) = facts.hosts.iter().find(|(_, host)| host.state.restoring) {
        return Err(Error::refused("a restore of etcd has not ended")
            .on(name)
            .hint("run `provision etcd restore` to its end, then run this command again"));
    }
    if let Some(node) = facts.nodes.iter().flatten().find(|node| node.marks.contains_key(UPGRADING_TO)) {
        return Err(Error::refused("an upgrade of this node has not ended")
            .on(&node.name)
            .hint("run `provision apply` to its end, then run this command again"));
    }
    Ok(())
}

/// Copies the newest scheduled backup to this machine and opens it.
async fn newest(
    inv: &Inventory,
    hosts: &Hosts,
    opening: &Opening<'_>,
) -> Result<(crate::backup::Backup, File, String)> {
    let dir = tempfile::tempdir().context(|| "failed to create a directory for the backup".into())?;
    let cancel = Cancel::new();
    cancel.on_signals()?;
    let ctx = Context::for_probes(hosts, inv);
    let path = tokio::select! {
        biased;
        () = cancel.requested() => Err(Error::new(Kind::Interrupted, "interrupted; no host was changed")),
        path = etcd::fetch_newest(&ctx, dir.path(), opening.identity.is_some()) => path,
    }?;
    eprintln!("newest scheduled backup: {}", path.file_name().unwrap_or_default().display());
    open(&path, opening)
}

/// The result of a drill that succeeded.
struct Restored {
    node: String,
    revision: u64,
    keys: u64,
    /// The revision of the cluster's etcd after the drill.
    now: Option<u64>,
}

async fn healthy_node(ctx: &Context) -> Result<Node> {
    let member = etcd::healthy_member(ctx, &ctx.inventory.control_planes()).await?;
    member.map(|(node, _)| node).ok_or_else(|| {
        Error::failed("no control plane has a healthy etcd member; the backup was not tested")
            .hint("run `provision status`")
    })
}

async fn restored(ctx: &Context, file: &File, snapshot: &Snapshot, operation: &Operation) -> Result<Restored> {
    let node = healthy_node(ctx).await?;
    match etcd::drill_with(ctx, &node.name, (file, snapshot), &operation.options(), operation.cancel()).await? {
        Drilled::Proved { revision, keys } => {
            let members = cluster_status(&ctx.probe(&node.name, cluster_status_probe()).await?).1;
            let now = members.iter().map(|member| member.revision).max();
            Ok(Restored { node: node.name, revision, keys, now })
        }
        Drilled::Skipped { reason } | Drilled::Failed { reason } => {
            Err(Error::failed(format!("the backup is not proved: {reason}"))
                .on(node.name)
                .hint("remove the cause, then run this command again; the etcd that serves was not changed"))
        }
    }
}

fn print(manifest: &BackupManifest, done: &Restored, global: &Global) {
    let Restored { node, revision, keys, now } = done;
    let taken = DateTime::parse_from_rfc3339(&manifest.taken_at);
    let age = taken.map_or(0, |taken| (Utc::now() - taken.to_utc()).num_seconds());
    if global.format == Format::Json {
        let report = json!({
            "node": node, "taken_at": manifest.taken_at, "age_s": age, "revision": revision, "keys": keys,
            "cluster_revision": now,
        });
        println!("{report:#}");
        return;
    }
    println!("restored on {node}: revision {revision}, {keys} keys, taken {} ago", crate::status::age(age));
    if let Some(ahead) = now.and_then(|now| now.checked_sub(*revision)) {
        println!("the cluster is {ahead} revisions ahead of this backup");
    }
}

/// Restores the snapshot of a new backup on the control plane where this program runs, removes it, and records the result
/// there.
///
/// Errors: the result cannot be recorded, or the snapshot cannot be removed. A snapshot that cannot be restored is a result.
pub(super) async fn prove(
    ctx: &Context,
    node: &str,
    (file, snapshot): (&Path, &Snapshot),
    operation: &Operation,
) -> Result<DrillRecord> {
    let path = format!("{ETCD_SNAPSHOT_DIR}/snapshot.db");
    let cancel = operation.cancel();
    let drilled = match etcd::drill(ctx, node, &path, &snapshot.digest, &operation.options(), cancel).await {
        Ok(drilled) => drilled,
        // systemd stops all processes of the unit at the same time.
        Err(_) if cancel.is_requested() => Drilled::Skipped { reason: "interrupted".into() },
        Err(error) => Drilled::failed(&error.in_short()),
    };
    let removed = etcd::remove_snapshot(ctx, node).await;
    let earlier = crate::core::text::read(DRILL_RESULT).ok().and_then(|text| DrillRecord::parse(text.as_bytes()));
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let record = DrillRecord::after(earlier, name, Utc::now().timestamp(), drilled);
    etcd::record_drill(Path::new(DRILL_RESULT), Path::new(METRICS_DIR), &record)?;
    removed.map(|()| record)
}

/// Prints the result of the drill of a scheduled backup. Only a snapshot that cannot be restored is a failure.
pub(super) fn reported(drilled: &Drilled) -> ExitCode {
    match drilled {
        Drilled::Proved { revision, keys } => {
            eprintln!("the snapshot was restored into an etcd of its own: revision {revision}, {keys} keys");
            ExitCode::SUCCESS
        }
        Drilled::Skipped { reason } => {
            eprintln!("Warning: the backup is complete, but not proved: {reason}");
            ExitCode::SUCCESS
        }
        Drilled::Failed { reason } => {
            eprintln!("Error: the backup is kept, but an etcd did not start from its snapshot: {reason}");
            eprintln!("Hint: check the disk and the memory of this host, and create another backup");
            ExitCode::FAILURE
        }
    }
}
