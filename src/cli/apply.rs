//! `provision apply`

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
    /// The confirmation
    #[command(flatten)]
    confirm: YesArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn apply(args: &Apply, global: &Global) -> Result<ExitCode> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inputs.inventory.inventory)?);
    let request = ops::Request { limit: args.hosts.limit.clone(), ..request };
    let mut env = global.env(&inv);
    env.skips_backup = args.backup.no_backup;

    let outcome = ops::run(&env, &inv, &request, ops::Apply(content(&args.inputs, &inv)?)).await?;
    match (outcome, global.format) {
        (Outcome::Unchanged | Outcome::Done(0), Format::Text) => println!("no changes"),
        (Outcome::Unchanged | Outcome::Done(0), Format::Json) => eprintln!("no changes"),
        _ => {}
    }
    Ok(ExitCode::SUCCESS)
}
