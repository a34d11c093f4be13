//! `provision certs renew`

use clap::Args;

use crate::cli::shared::{ChangeArgs, Global, InventoryArg, YesArg, load};
use crate::core::error::Result;
use crate::ops::{self, Outcome, certificates};

/// `provision certs renew`
#[derive(Debug, Clone, Args)]
pub struct Renew {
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

pub(super) async fn renew(args: &Renew, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let Outcome::Done(done) = ops::run(&global.env(&inv), &inv, &request, certificates::Renew::new(&inv)?).await?
    else {
        return Ok(());
    };
    println!("the certificates of {} control planes are renewed and in use", inv.control_planes().len());
    if !done.kubelets.is_empty() {
        println!("kubelets with a new client certificate: {}", done.kubelets.join(", "));
    }
    eprintln!("Earlier admin kubeconfigs contain the old certificate: `provision kubeconfig` fetches a new one.");
    Ok(())
}
