//! `provision chart`

use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::shared::{ChangeArgs, ConfirmArg, Global, InventoryArg, load};
use crate::cluster::state::addons::removal::ReleaseName;
use crate::core::error::Result;
use crate::ops::{self, Outcome, RemoveChart};

/// `provision chart`
#[derive(Debug, Subcommand)]
pub enum ChartCommand {
    /// Uninstall a release that the inventory no longer lists
    ///
    /// `apply` never removes a release. Remove the chart or the component from the inventory first: `plan` then names its
    /// releases. This command lists the volumes, Secrets, namespaces and custom resources that are deleted with the
    /// release, and those that stay, before it asks for the name of the release.
    Remove(Remove),
}

/// `provision chart remove`
#[derive(Debug, Clone, Args)]
pub struct Remove {
    /// The release, like monitoring/kube-prometheus-stack
    #[arg(value_name = "NAMESPACE/NAME")]
    release: ReleaseName,
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn remove(args: &Remove, global: &Global) -> Result<ExitCode> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let release = &args.release;
    match ops::run(&global.env(&inv), &inv, &request, RemoveChart(release.clone())).await? {
        Outcome::Planned { plan, .. } if plan.steps.is_empty() => {
            eprintln!("cluster {} has no release {release}", plan.cluster)
        }
        Outcome::Planned { .. } => {}
        Outcome::Unchanged => println!("no changes: cluster {} has no release {release}", inv.cluster.name),
        Outcome::Done(()) => println!("{release}: removed"),
    }
    Ok(ExitCode::SUCCESS)
}
