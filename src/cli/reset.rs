//! `provision reset`

use std::process::ExitCode;

use clap::Args;

use super::shared::{ChangeArgs, ConfirmArg, Global, InventoryArg, load};
use crate::core::error::Result;
use crate::ops::{self, Outcome};

/// `provision reset`
#[derive(Debug, Clone, Args)]
pub struct Reset {
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// A host to reset; repeat it for several
    #[arg(long = "host", value_name = "NAME", required_unless_present = "all")]
    hosts: Vec<String>,
    /// Reset every host, which ends the cluster
    #[arg(long, conflicts_with = "hosts")]
    all: bool,
    /// Reset a member of etcd although no other control plane can confirm the quorum without it
    #[arg(long)]
    force_data_loss: bool,
    /// End the pods of a node that serves at once, past their disruption budgets
    #[arg(long, conflicts_with = "all")]
    no_drain: bool,
    /// Reset a host that has the name of this cluster and another CA
    #[arg(long)]
    allow_other_ca: bool,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn reset(args: &Reset, global: &Global) -> Result<ExitCode> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let mut reset = ops::Reset::new(&inv, (!args.all).then_some(&args.hosts[..]))?;
    reset.force_data_loss = args.force_data_loss;
    reset.no_drain = args.no_drain;
    reset.allow_other_ca = args.allow_other_ca;

    if let Outcome::Done(names) = ops::run(&global.env(&inv), &inv, &request, reset).await? {
        println!("{}: reset", names.join(", "));
    }
    Ok(ExitCode::SUCCESS)
}
