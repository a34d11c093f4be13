//! Spare hosts: workers that join when their pool needs them to reach its size.

use std::collections::BTreeMap;

use super::host::Host;
use crate::inventory::model::Inventory;

/// Moves the spare hosts that no pool needs from `hosts` to `spares`.
pub(in crate::inventory) fn set_spares_aside(inv: &mut Inventory) {
    let fixed = |pool: &String| inv.hosts.iter().filter(|host| !host.spare && host.pool.as_ref() == Some(pool)).count();
    let mut missing: BTreeMap<&String, usize> =
        inv.pools.iter().map(|(name, pool)| (name, pool.size.unwrap_or(0).saturating_sub(fixed(name)))).collect();
    let is_used = |host: &Host| {
        if !host.spare {
            return true;
        }
        let missing = host.pool.as_ref().and_then(|pool| missing.get_mut(pool)).filter(|missing| **missing > 0);
        missing.map(|missing| *missing -= 1).is_some()
    };
    (inv.hosts, inv.spares) = std::mem::take(&mut inv.hosts).into_iter().partition(is_used);
}
