//! The arguments that several commands share.

use std::path::PathBuf;

use clap::Args;

/// The inventory.
#[derive(Debug, Clone, Args)]
pub struct InventoryArg {
    /// The inventory
    #[arg(short, long, value_name = "FILE", default_value = "inventory.toml", env = "PROVISION_INVENTORY")]
    pub inventory: PathBuf,
}

/// Inventory and bundle.
#[derive(Debug, Clone, Args)]
pub struct Inputs {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The bundle: a directory, a tar, or a volume of a split tar [default: `bundle` next to the inventory]
    #[arg(short, long, value_name = "PATH", env = "PROVISION_BUNDLE")]
    pub bundle: Option<PathBuf>,
}

/// Source of the password of a secret key; without it, provision prompts for the password.
#[derive(Debug, Clone, Args)]
pub struct PasswordArg {
    /// The environment variable that contains the password
    #[arg(long, value_name = "VAR", conflicts_with = "password_file")]
    pub password_env: Option<String>,
    /// The file that contains the password
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
}

/// The confirmation of a command that a plain --yes does not confirm.
#[derive(Debug, Clone, Args)]
pub struct ConfirmArg {
    /// Confirm without a prompt: the names of the nodes with commas, or the name of the cluster, as the prompt asks
    #[arg(id = "confirm", long = "confirm", value_name = "TEXT")]
    pub text: Option<String>,
    /// Only so that the error names --confirm
    #[arg(short, long, hide = true, requires = "confirm")]
    pub yes: bool,
}
