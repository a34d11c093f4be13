//! `provision node drain` and `provision node uncordon`

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use crate::cli::shared::{ChangeArgs, Global, InventoryArg, YesArg, load};
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::{self, DrainNode, Operation, Outcome, UncordonNode};
use crate::report::Format;

/// `provision node drain`
#[derive(Debug, Clone, Args)]
pub struct Drain {
    /// Why the node is out of service; `provision status` shows it
    #[arg(long, value_name = "TEXT", value_parser = crate::cli::shared::one_line)]
    reason: String,
    /// The node
    #[command(flatten)]
    target: Target,
}

/// The node of either command, and the options of a change.
#[derive(Debug, Clone, Args)]
pub struct Target {
    /// The node
    #[arg(value_name = "NAME")]
    name: String,
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The confirmation
    #[command(flatten)]
    confirm: YesArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn drain(args: &Drain, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.target.inventory.inventory)?;
    let name = &args.target.name;

    let text = format!("{name} is out of service; `provision node uncordon {name}` returns it");
    run(&args.target, global, &inv, DrainNode::new(&inv, name, &args.reason)?, &text).await
}

pub(super) async fn uncordon(args: &Target, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inventory.inventory)?;

    let text = format!("{} is in service", args.name);
    run(args, global, &inv, UncordonNode::new(&inv, &args.name)?, &text).await
}

/// Runs the operation, and prints `text` when the node is in the state that it creates.
async fn run(
    args: &Target,
    global: &Global,
    inv: &Inventory,
    operation: impl Operation,
    text: &str,
) -> Result<ExitCode> {
    let request = args.change.request(args.confirm.given())?;
    let changed = match ops::run(&global.env(inv), inv, &request, operation).await? {
        Outcome::Planned { .. } => return Ok(ExitCode::SUCCESS),
        Outcome::Unchanged => false,
        Outcome::Done(_) => true,
    };

    match global.format {
        Format::Json => println!("{:#}", json!({ "cluster": inv.cluster.name, "node": args.name, "changed": changed })),
        Format::Text => println!("{text}"),
    }
    Ok(ExitCode::SUCCESS)
}
