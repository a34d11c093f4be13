//! `provision host-keys`

use clap::Args;

use super::shared::{Global, InventoryArg, load};
use crate::core::error::Result;
use crate::ops::host_keys::record_host_keys;
use crate::report::streams::field;

/// `provision host-keys`
#[derive(Debug, Args)]
pub struct HostKeys {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Skip the confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn host_keys(args: &HostKeys, global: &Global) -> Result<()> {
    let inv = load(&args.inventory.inventory)?;
    let recorded = record_host_keys(&*global.env(&inv).console, &inv, global.known_hosts.clone(), args.yes).await?;

    field("recorded", serde_json::json!(recorded));
    println!("recorded {} keys; the keys of all hosts are known", recorded.len());
    Ok(())
}
