//! The arguments of `provision chart`.

use clap::{Args, Subcommand};

use super::args_common::{ConfirmArg, InventoryArg};
use super::args_plan::PlanFile;
use crate::cluster::release::ReleaseName;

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
    pub release: ReleaseName,
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// Print the plan and change nothing
    #[arg(long, conflicts_with = "confirm")]
    pub dry_run: bool,
    /// The confirmation
    #[command(flatten)]
    pub confirm: ConfirmArg,
    /// A saved plan
    #[command(flatten)]
    pub file: PlanFile,
}
