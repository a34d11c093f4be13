//! The probes of `status` that follow the facts.

use std::collections::BTreeMap;

use super::addons::addon_probes;
use super::backups::backup_probes;
use super::components::component_probes;
use super::hosts::member_probes;
use super::installed::installed_probes;
use crate::cluster::facts::Facts;
use crate::cluster::state::{Kubelet, cluster_status_probe, control_plane_probe, serving_probes};
use crate::host::Probe;
use crate::inventory::Inventory;

/// By host, the probes for the members and the health of each control plane, and on one of them for the cluster.
#[must_use]
pub fn questions(inv: &Inventory, facts: &Facts) -> BTreeMap<String, Vec<Probe>> {
    let mut asked = member_probes(inv, facts);
    for node in inv.machines() {
        let probes = installed_probes(inv, facts, &node);
        if !probes.is_empty() {
            asked.entry(node.name).or_default().extend(probes);
        }
    }
    for node in inv.control_planes() {
        let probes = asked.entry(node.name).or_default();
        probes.push(control_plane_probe(&node.address.to_string()));
        if inv.backup.schedule.is_some() {
            probes.extend(backup_probes());
        }
    }
    if let Some(api_host) = &facts.api_host {
        let serving = serving_probes(&Kubelet::all(inv));
        let probes = std::iter::once(cluster_status_probe()).chain(serving).chain(component_probes(inv));
        let probes = probes.chain(addon_probes(inv));
        asked.entry(api_host.clone()).or_default().extend(probes);
    }
    asked
}
