//! Against what a command checks a bundle, when it needs no inventory for its own work.

use std::path::{Path, PathBuf};

use clap::Args;

use super::bundle::path_in;

/// The hint for a bundle that lacks content, because the user may not know which inventory was read.
pub(in crate::cli) const OTHER_INVENTORY: &str =
    "for the bundle of another inventory, pass that one with -i, or a signer with --key";

/// An inventory, keys, or the consent to use a bundle without either.
#[derive(Debug, Clone, Args)]
pub struct TrustArgs {
    /// Refuse a bundle that lacks signatures or content that this inventory specifies [default: PROVISION_INVENTORY, or
    /// inventory.toml if it exists]
    #[arg(short, long, value_name = "FILE")]
    inventory: Option<PathBuf>,
    /// Read no inventory, and require the signature of this public key, or of that in this file; repeat it for several
    #[arg(long = "key", value_name = "PUBKEY", conflicts_with = "inventory")]
    pub(in crate::cli) keys: Vec<String>,
    /// Read no inventory, and require no signature
    #[arg(long, conflicts_with_all = ["inventory", "keys"])]
    pub(in crate::cli) allow_unsigned: bool,
}

impl TrustArgs {
    /// The inventory that is named, or else the default unless another option takes its place.
    pub(in crate::cli) fn inventory(&self) -> Option<PathBuf> {
        let has_other = self.allow_unsigned || !self.keys.is_empty();
        self.inventory.clone().or_else(|| default_inventory().filter(|_| !has_other))
    }
}

/// The inventory that `plan` would read. A link without a target counts, so that its error is reported.
pub(in crate::cli) fn default_inventory() -> Option<PathBuf> {
    let here = Path::new("inventory.toml");
    path_in("PROVISION_INVENTORY").or_else(|| here.symlink_metadata().is_ok().then(|| here.to_owned()))
}
