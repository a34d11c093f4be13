//! `provision verify`

use clap::Args;

use super::shared::{Global, InventoryArg, load};
use crate::core::error::Result;
use crate::ops::{self, Verdict};
use crate::report::Format;

/// `provision verify`
#[derive(Debug, Clone, Args)]
pub struct Verify {
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// Only these: components of the platform, or pod-network
    #[arg(value_name = "NAME")]
    names: Vec<String>,
}

pub(super) async fn verify(args: &Verify, global: &Global) -> Result<()> {
    let inv = load(&args.inventory.inventory)?;
    ops::verify(&global.env(&inv), &inv, &args.names, |all| print(all, global.format)).await
}

fn print(all: &[Verdict], format: Format) {
    if format == Format::Json {
        println!("{:#}", serde_json::json!({ "checks": all }));
        return;
    }
    for Verdict { name, checks, passed, error, unchecked } in all {
        println!("{} {name}: {checks}", if *passed { "passed" } else { "FAILED" });
        unchecked.iter().chain(error).flat_map(|text| text.lines()).for_each(|line| println!("    {line}"));
    }
}
