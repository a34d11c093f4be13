//! `provision etcd drill`

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use clap::Args;
use serde_json::json;

use crate::backup::BackupManifest;
use crate::cli::shared::{Global, InventoryArg, load};
use crate::core::error::Result;
use crate::ops::etcd::{Opening, Proved, drill_backup};
use crate::report::Format;

/// `provision etcd drill`
#[derive(Debug, Clone, Args)]
pub struct Drill {
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The backup; by default the newest scheduled one, which is copied off its control plane
    #[arg(value_name = "FILE")]
    backup: Option<PathBuf>,
    /// The file with your secret age key; by default the one that `apply` has created
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Test a backup without a signature of [[backup.signers]]
    #[arg(long)]
    allow_unsigned: bool,
    /// Print the steps and change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn drill(args: &Drill, global: &Global) -> Result<()> {
    let inv = load(&args.inventory.inventory)?;
    let opening = Opening::new(args.identity.as_deref(), args.allow_unsigned, &inv);
    let proved = drill_backup((&global.env(&inv), &inv), args.backup.as_deref(), &opening, args.dry_run).await?;
    proved.iter().for_each(|(manifest, done)| print(manifest, done, global));
    Ok(())
}

fn print(manifest: &BackupManifest, done: &Proved, global: &Global) {
    let Proved { node, revision, keys, now } = done;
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
    println!("restored on {node}: revision {revision}, {keys} current keys, taken {} ago", crate::status::age(age));
    if let Some(ahead) = now.and_then(|now| now.checked_sub(*revision)) {
        println!("the cluster is {ahead} revisions ahead of this backup");
    }
}
