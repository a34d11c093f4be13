//! Whether the members of etcd form two clusters, as when those that a recovery has replaced start again. Pure.
//!
//! Both have the same CAs, so only the id of etcd's cluster shows the difference.

use std::collections::BTreeMap;

use super::model::{Facts, HostFacts};
use crate::cluster::state::etcd::space::member_hosts;
use crate::core::error::{Error, Result};
use crate::inventory::{EtcdMode, Inventory, Node};

/// The hosts of etcd, which are not all in one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Split {
    /// The hosts of the cluster that a restore or a recovery has created from the others. Empty when that is not proved.
    pub recovered: Vec<String>,
    /// The hosts of each other cluster.
    pub others: Vec<Vec<String>>,
}

/// The members of one cluster.
type Side<'a> = Vec<(Node, &'a HostFacts)>;

impl Facts {
    /// `None` when all members whose id is known are in one cluster.
    #[must_use]
    pub fn split(&self, inv: &Inventory) -> Option<Split> {
        let is_stacked = inv.etcd.mode == EtcdMode::Stacked;
        // A restore replaces the members on hosts of etcd one after the other.
        if !is_stacked && self.hosts.iter().any(|(name, host)| host.state.restoring && !inv.may_skip(name)) {
            return None;
        }

        let (cas, mut by_id) = (self.cluster_cas(inv), BTreeMap::<u64, Side<'_>>::new());
        for node in member_hosts(inv) {
            let Some(host) = self.hosts.get(&node.name) else { continue };
            let is_member = match &host.etcd {
                Some(unit) => host.has_name_of(inv) && (unit.data || unit.site.is_some()),
                None => host.has_joined(inv) || host.state.restoring,
            };
            if let Some(cluster) = host.etcd_cluster.filter(|_| is_member && !host.has_other_ca(cas)) {
                by_id.entry(cluster.id).or_default().push((node, host));
            }
        }
        if by_id.len() < 2 {
            return None;
        }

        let names = |side: &Side<'_>| side.iter().map(|(node, _)| node.name.clone()).collect::<Vec<_>>();
        let replaces_all = |(id, side): &(&u64, &Side<'_>)| {
            by_id.iter().all(|(other_id, other)| other_id == *id || replaces(side, other))
        };
        let recovered = by_id.iter().find(replaces_all).map(|(_, side)| names(side)).unwrap_or_default();
        let mut others: Vec<Vec<String>> = by_id.values().map(names).filter(|side| *side != recovered).collect();
        others.sort();
        Some(Split { recovered, others })
    }

    /// Errors (`Refused`): the members of etcd form two clusters.
    pub fn refuse_split(&self, inv: &Inventory) -> Result<()> {
        self.split(inv).map_or(Ok(()), |split| Err(split.refusal()))
    }
}

/// A member that lost its disk may form a cluster of its own too, so the lists of members alone prove nothing. Neither does
/// the record of a restore, which both clusters may have.
fn replaces(new: &Side<'_>, old: &Side<'_>) -> bool {
    let lists = |side: &Side<'_>, other: &Side<'_>| {
        side.iter().any(|(_, host)| other.iter().any(|(node, _)| host.etcd_voters.contains(&node.address)))
    };
    let is_rebuilt = new.iter().any(|(_, host)| host.etcd_cluster.is_some_and(|cluster| cluster.is_rebuilt));
    is_rebuilt && lists(old, new) && !lists(new, old)
}

impl Split {
    /// The hosts in each cluster, as a sentence.
    #[must_use]
    pub fn cause(&self) -> String {
        let others: Vec<String> = self.others.iter().map(|side| side.join(", ")).collect();
        if self.recovered.is_empty() {
            return format!("etcd forms separate clusters: one on {}", others.join(", and one on "));
        }
        let (recovered, others) = (self.recovered.join(", "), others.join(", "));
        format!("etcd forms separate clusters: the recovered one on {recovered}, and the former one on {others}")
    }

    /// What the operator does next.
    #[must_use]
    pub fn remedy(&self) -> String {
        if self.recovered.is_empty() {
            return "compare their data with `etcdctl`, and run `provision reset --host NAME --force-data-loss` for the \
                    hosts of the wrong one"
                .into();
        }
        format!("run `provision reset --host {}`, then `provision apply`", self.others.concat().join(" --host "))
    }

    #[must_use]
    pub fn refusal(&self) -> Error {
        Error::refused(format!("{}; nothing was changed", self.cause())).hint(self.remedy())
    }
}
