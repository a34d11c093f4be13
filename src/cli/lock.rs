//! `provision lock`

use std::process::ExitCode;

use clap::Subcommand;

use super::shared::{Global, InventoryArg, load};
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::lock;
use crate::report::Format;

/// `provision lock`
#[derive(Debug, Subcommand)]
pub enum LockCommand {
    /// Show which operation may change each host
    Show(InventoryArg),
    /// End the lock of an operation whose machine crashed
    ///
    /// The lock ends by itself five minutes after its operation has stopped to renew it. If that operation still runs,
    /// every further change that it tries is refused by the hosts.
    Break {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// Confirm without a prompt: the cluster's name
        #[arg(long, value_name = "CLUSTER")]
        confirm: Option<String>,
    },
}

pub(super) async fn lock(command: LockCommand, global: &Global) -> Result<ExitCode> {
    match command {
        LockCommand::Show(inventory) => show(&load(&inventory.inventory)?, global).await,
        LockCommand::Break { inventory, confirm } => {
            let inv = load(&inventory.inventory)?;
            let ended = lock::end(&global.env(&inv), &inv, confirm).await?;
            println!("the lock on cluster {} has ended on {}", inv.cluster.name, ended.join(", "));
            Ok(ExitCode::SUCCESS)
        }
    }
}

async fn show(inv: &Inventory, global: &Global) -> Result<ExitCode> {
    let (mut shown, object) = lock::show(&global.env(inv), inv).await?;
    if global.format == Format::Json {
        let report = serde_json::json!({ "cluster": inv.cluster.name, "hosts": shown, "lease_object": object });
        println!("{report:#}");
        return Ok(ExitCode::SUCCESS);
    }
    shown.extend(object);
    let width = shown.iter().map(|s| s.name.len()).max().unwrap_or_default();
    for lease in shown {
        println!("{:width$}  {}", lease.name, lease.line());
    }
    Ok(ExitCode::SUCCESS)
}
