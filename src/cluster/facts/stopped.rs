//! Whether `cluster stop` has stopped a cluster. Pure.

use super::model::Facts;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

impl Facts {
    /// Whether this host records that it belongs to the cluster of the inventory.
    #[must_use]
    pub fn is_claimed(&self, inv: &Inventory, name: &str) -> bool {
        self.hosts.get(name).is_some_and(|host| host.state.claim.as_ref() == Some(&inv.cluster.name))
    }

    /// The first host with the mark of a stop. Workers do not count: one of them could otherwise prevent every change.
    #[must_use]
    pub fn stopped(&self, inv: &Inventory) -> Option<&str> {
        let mut marked = self.hosts.iter().filter(|(_, host)| host.state.stopped).map(|(name, _)| name.as_str());
        marked.find(|name| !inv.may_skip(name) && self.is_claimed(inv, name))
    }

    /// Errors (`Refused`): the cluster is stopped.
    pub fn refuse_stopped(&self, inv: &Inventory) -> Result<()> {
        self.stopped(inv).map_or(Ok(()), |host| {
            Err(Error::refused(format!("cluster {} is stopped; nothing was changed", inv.cluster.name))
                .on(host)
                .hint("run `provision cluster start`, then run this command again"))
        })
    }
}
