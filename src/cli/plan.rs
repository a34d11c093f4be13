//! `provision plan`

mod saved;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};

use self::saved::{Approve, Show};
use super::shared::{BackupArg, Global, Inputs, LimitArg, Window, content, load};
use crate::core::error::Result;
use crate::ops::{self, Apply, Outcome, Request};

/// The exit code when changes are pending.
const PENDING: u8 = 2;

/// `provision plan`
#[derive(Debug, Args)]
pub struct Plan {
    /// What to do with a saved plan
    #[command(subcommand)]
    command: Option<PlanCommand>,
    /// Inventory and bundle
    #[command(flatten)]
    inputs: Inputs,
    /// The hosts
    #[command(flatten)]
    hosts: LimitArg,
    /// The backup
    #[command(flatten)]
    backup: BackupArg,
    /// Save the plan as JSON
    #[arg(short, long, visible_alias = "save-plan", value_name = "FILE")]
    out: Option<PathBuf>,
    /// The change request that the saved plan belongs to
    #[command(flatten)]
    window: Window,
    /// Exit with 2 when changes are pending
    #[arg(long)]
    detailed_exitcode: bool,
}

/// `provision plan` with a saved plan
#[derive(Debug, Subcommand)]
enum PlanCommand {
    /// Show a saved plan and its approvals
    Show(Show),
    /// Approve a saved plan with a signature, which is written next to it
    ///
    /// The command first prints the plan. Anyone can check the signature with `minisign -V -m PLAN -x SIGNATURE -p KEY`.
    Approve(Approve),
}

pub(super) async fn plan(args: &Plan, global: &Global) -> Result<ExitCode> {
    match &args.command {
        Some(PlanCommand::Show(args)) => return saved::show(args, global),
        Some(PlanCommand::Approve(args)) => return saved::approve(args, global).await,
        None => {}
    }
    let (save, limit) = (args.out.clone(), args.hosts.limit.clone());
    let request = Request { dry_run: true, save, change: args.window.change()?, limit, ..Request::default() };
    let inv = load(&args.inputs.inventory.inventory)?;
    let mut env = global.env(&inv);
    env.skips_backup = args.backup.no_backup;

    let outcome = ops::run(&env, &inv, &request, Apply(content(&args.inputs, &inv)?)).await?;
    let mut is_pending = false;
    if let Outcome::Planned { plan, round_trips } = outcome {
        round_trips
            .iter()
            .filter(|_| global.verbose)
            .for_each(|(name, count)| eprintln!("{name}: {count} round trips"));
        is_pending = !plan.steps.is_empty();
    }
    Ok(if args.detailed_exitcode && is_pending { ExitCode::from(PENDING) } else { ExitCode::SUCCESS })
}
