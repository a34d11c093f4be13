//! `provision apply`

mod first_run;

use std::process::ExitCode;

use clap::Args;

use super::shared::{BackupArg, ChangeArgs, Global, Inputs, LimitArg, YesArg, content, load};
use crate::core::error::Result;
use crate::ops::{self, Outcome};
use crate::report::Format;

/// `provision apply`
#[derive(Debug, Clone, Args)]
pub struct Apply {
    /// Inventory and bundle
    #[command(flatten)]
    inputs: Inputs,
    /// The hosts
    #[command(flatten)]
    hosts: LimitArg,
    /// The backup
    #[command(flatten)]
    backup: BackupArg,
    /// Also record the host keys, create the keys for Secrets and backups that the inventory names, and write a kubeconfig
    #[arg(long, conflicts_with_all = ["dry_run", "save_plan", "plan", "prepare"])]
    first_run: bool,
    /// The confirmation
    #[command(flatten)]
    confirm: YesArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn apply(args: &Apply, global: &Global) -> Result<ExitCode> {
    let path = &args.inputs.inventory.inventory;
    let (request, mut inv) = (args.change.request(args.confirm.given())?, load(path)?);
    let request = ops::Request { limit: args.hosts.limit.clone(), ..request };
    let bundle = content(&args.inputs, &inv)?;
    let mut env = global.env(&inv);
    env.skips_backup = args.backup.no_backup;

    if args.first_run {
        first_run::prepare(&env, &inv, global, args.confirm.yes).await?;
        inv = crate::inventory::load(path)?.inventory;
    }

    let outcome = ops::run(&env, &inv, &request, ops::Apply(bundle)).await?;
    match (outcome, global.format) {
        (Outcome::Unchanged | Outcome::Done(0), Format::Text) => println!("no changes"),
        (Outcome::Unchanged | Outcome::Done(0), Format::Json) => eprintln!("no changes"),
        _ => {}
    }

    if args.first_run {
        first_run::finish(&env, &inv).await?;
    }
    Ok(ExitCode::SUCCESS)
}
