//! Finds identifiers that two hosts share, as clones of an image do. Pure.

use std::collections::BTreeMap;

use super::network::macs;
use crate::cluster::facts::finding::{Report, Severity};
use crate::cluster::facts::model::{Facts, HostFacts};
use crate::inventory::{Inventory, Node};

pub(super) fn machine_ids(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let remedy = "rm /etc/machine-id && systemd-machine-id-setup on one of them, then reboot it";
    duplicates(inv, facts, |_, host| vec![host.machine_id.clone()], Severity::Error, remedy, report);
}

/// Containers and some clouds share the UUID. kubeadm uses it only to distinguish nodes, and the names do that too.
pub(super) fn product_uuids(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let remedy = "give each virtual machine its own UUID";
    duplicates(inv, facts, |_, host| vec![host.product_uuid.clone()], Severity::Warning, remedy, report);
}

pub(super) fn mac_addresses(inv: &Inventory, facts: &Facts, report: &mut Report) {
    duplicates(inv, facts, macs, Severity::Error, "give each network interface its own MAC address", report);
}

type Identifiers = fn(&Node, &HostFacts) -> Vec<String>;

fn duplicates(inv: &Inventory, facts: &Facts, ids: Identifiers, severity: Severity, remedy: &str, report: &mut Report) {
    let machines = inv.machines();
    let mut hosts: Vec<_> = machines.iter().filter_map(|node| Some((node, facts.hosts.get(&node.name)?))).collect();
    // Members come first, so that the host that joins is reported.
    hosts.sort_by_cached_key(|(node, host)| (facts.for_new_hosts(host), node.name.clone()));

    let mut owners: BTreeMap<String, &str> = BTreeMap::new();
    for (node, host) in hosts {
        for id in ids(node, host).into_iter().filter(|id| !id.is_empty()) {
            if let Some(owner) = owners.get(&id) {
                let message = format!("{} {id} is also that of {owner}", report.check.name());
                report.on(&node.name).add(severity.min(facts.for_new_hosts(host)), message, remedy);
            } else {
                owners.insert(id, &node.name);
            }
        }
    }
}
