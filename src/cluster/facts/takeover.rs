//! Whether the takeover of the etcd of Kubespray or KubeKey has begun and not ended. Pure.

use super::model::Facts;
use crate::cluster::state::SiteMember;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

impl Facts {
    /// By host, the members that still have the unit and the name of the other tool.
    pub fn awaiting_takeover(&self, inv: &Inventory) -> impl Iterator<Item = (&String, &SiteMember)> {
        let adopted = self.hosts.iter().filter(|(name, _)| inv.adopt.contains_key(*name));
        adopted.filter_map(|(name, host)| Some((name, host.etcd.as_ref()?.site.as_ref()?)))
    }

    /// Those of them that were interrupted between the two units, so that neither runs.
    pub fn interrupted_takeovers(&self, inv: &Inventory) -> impl Iterator<Item = (&String, &SiteMember)> {
        self.awaiting_takeover(inv).filter(|(name, site)| {
            let own = self.hosts.get(*name).and_then(|host| host.etcd.as_ref());
            !site.active && own.is_some_and(|own| own.unit && !own.active)
        })
    }

    /// Errors (`Refused`): a member awaits its takeover. No check of the quorum would find it by the name of its host.
    pub fn refuse_takeover(&self, inv: &Inventory) -> Result<()> {
        self.awaiting_takeover(inv).next().map_or(Ok(()), |(name, _)| {
            Err(Error::refused("the takeover of etcd has not ended; nothing was changed")
                .on(name)
                .hint("run `provision apply` to its end, then run this command again"))
        })
    }
}
