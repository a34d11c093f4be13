//! `provision etcd restore`

use std::path::PathBuf;

use clap::Args;

use crate::cli::shared::{ChangeArgs, ConfirmArg, Global, Inputs, content, load};
use crate::core::error::Result;
use crate::core::escape::visible;
use crate::core::ranges::compress;
use crate::ops::etcd::{self, Opening, Restored};
use crate::ops::{self, Outcome};

/// `provision etcd restore`
#[derive(Debug, Clone, Args)]
pub struct Restore {
    /// Inventory and bundle: the hosts that the cluster shall have now, the same or others
    #[command(flatten)]
    inputs: Inputs,
    /// The backup
    #[arg(value_name = "SNAPSHOT")]
    snapshot: PathBuf,
    /// The file with your secret age key; by default the one that `apply` has created
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Restore a backup that neither a signature nor its key for Secrets proves, and whose origin you verified by other means
    #[arg(long)]
    allow_unsigned: bool,
    /// The control plane to restore first, which the others join; by default the first of the inventory
    #[arg(long, value_name = "NAME")]
    on: Option<String>,
    /// Discard the current data of etcd, even when it has a quorum
    #[arg(long, alias = "even-though-etcd-has-quorum")]
    force_data_loss: bool,
    /// Restore a backup with another CA than the hosts, such as one from before a rotation
    #[arg(long)]
    allow_other_ca: bool,
    /// Also return components that cannot be rolled back, such as Longhorn, to the version of the backup
    #[arg(long)]
    allow_older_components: bool,
    /// Restore only the backup: a rollback of an upgrade otherwise keeps the running pods, to avoid downtime
    #[arg(long)]
    exact: bool,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn restore(args: &Restore, global: &Global) -> Result<()> {
    let request = args.change.request(args.confirm.given())?;
    let inv = load(&args.inputs.inventory.inventory)?;
    let env = global.env(&inv);

    let options = etcd::RestoreOptions {
        file: &args.snapshot,
        opening: &Opening::new(args.identity.as_deref(), args.allow_unsigned, &inv),
        on: args.on.as_deref(),
        force_data_loss: args.force_data_loss,
    };
    let mut restore = etcd::Restore::new(&env, &inv, &options, || content(&args.inputs, &inv))?;
    restore.allow_other_ca = args.allow_other_ca;
    restore.allow_older_components = args.allow_older_components;
    restore.is_exact = args.exact;

    let Outcome::Done(restored) = ops::run(&env, &inv, &request, restore).await? else { return Ok(()) };

    let Restored { taken_at, aside, .. } = &restored;
    println!(
        "cluster {} is restored to its state of {taken_at}; the previous data of each control plane{} is there in {aside}",
        inv.cluster.name,
        if inv.etcd.hosts.is_empty() { "" } else { " and host of etcd" }
    );
    print_follow_up(&restored);
    Ok(())
}

/// Prints what is left to the operator after the control planes were rebuilt.
pub(super) fn print_follow_up(Restored { older, replaced, skipped, .. }: &Restored) {
    let names = if replaced.is_empty() { String::new() } else { format!(" ({})", visible(&replaced.join(", "))) };
    println!(
        "wipe the previous machine of each replaced control plane{names} before it starts again: it has valid keys, and \
         a majority of them has a quorum of the old data"
    );
    if !older.is_empty() {
        println!(
            "these workloads may have read a later state of the API: restart those that watch it\n  {}",
            older.join("\n  ")
        );
    }
    if !skipped.is_empty() {
        let names = compress(skipped.iter().map(String::as_str));
        println!(
            "NOT RESTORED: {names}; run `provision apply` when such a worker answers, and `provision reset --host NAME` \
             before that if it does not become Ready"
        );
    }
}
