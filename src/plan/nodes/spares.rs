//! Refuses an inventory in which a node of the cluster is an unused spare host. Pure.

use crate::cluster::facts::Facts;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

/// Errors (`Refused`): such a node would keep its pods, and get no more upgrades, certificates and routes.
pub(in crate::plan) fn refuse_running_spares(inv: &Inventory, facts: &Facts) -> Result<()> {
    let names = inv.spares.iter().map(|host| host.name.as_str());
    let nodes = facts.nodes.require()?;
    let running: Vec<&str> = names.filter(|name| nodes.named(name).is_some()).collect();
    if running.is_empty() {
        return Ok(());
    }
    Err(Error::refused(format!(
        "these spare hosts are nodes of the cluster, but the `size` of their pool does not include them: {}; nothing was \
         changed",
        running.join(", ")
    ))
    .hint(format!(
        "raise the size; to shrink the pool, then run `provision node remove {}` and lower the size after it",
        running.join(" ")
    )))
}
