//! Refuses another pod network on a running cluster: pods of two networks do not reach each other. Pure.

use std::collections::BTreeMap;

use super::desired::HostSteps;
use crate::action::{self, Action};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{CNI_CONF, POD_NETWORK_FILE};
use crate::host::{Answer, Probe};
use crate::inventory::{CniPlugin, Inventory, Node, is_dns_label};

const BRIDGE: &str = "bridge";

/// Records on a control plane which component is the pod network, and its releases.
pub(super) fn record_network(inv: &Inventory, node: &Node, steps: &mut HostSteps<'_>) {
    if let Some(network) = inv.platform.pod_network().filter(|_| node.role.is_control_plane()) {
        let releases: String = network.releases().map(|name| format!("{}/{name}\n", network.namespace)).collect();
        let content = format!("{}\n{releases}", network.name);
        let file = action::WriteFile { path: POD_NETWORK_FILE.into(), content, mode: 0o644 };
        steps.add(
            PhaseId::Cni,
            "record",
            Action::WriteFile(file),
            "from now on the cluster refuses another pod network",
        );
    }
}

/// The probes for the pod network that the cluster has, on a control plane.
#[must_use]
pub fn network_probes() -> [Probe; 2] {
    [Probe::Content(POD_NETWORK_FILE.into()), Probe::File(CNI_CONF.into())]
}

/// `answers` are those of a control plane of the running cluster. A pod network that the user installs is not known, so it
/// is never refused.
///
/// Errors (`Refused`): the inventory has another pod network than the cluster.
pub fn refuse_other_network(inv: &Inventory, answers: &BTreeMap<Probe, Answer>) -> Result<()> {
    let [recorded, bridge] = network_probes().map(|probe| match answers.get(&probe) {
        Some(Answer::File(file)) => Some(String::from_utf8_lossy(file.content.as_deref().unwrap_or_default())),
        _ => None,
    });
    let has = recorded
        .as_deref()
        .and_then(|text| text.lines().next())
        .filter(|name| is_dns_label(name))
        .or(bridge.map(|_| BRIDGE));
    let wanted = inv.platform.pod_network().map(|network| network.name.as_str());
    match has.zip(wanted.or((inv.cni.plugin == CniPlugin::Bridge).then_some(BRIDGE))) {
        Some((has, wanted)) if has != wanted => Err(Error::refused(format!(
            "the pod network of a running cluster cannot be changed: it is {has}, and the inventory says {wanted}; \
             nothing was changed"
        ))
        .hint("restore `platform.cni` and `cni.plugin`; for another pod network, build a second cluster")),
        _ => Ok(()),
    }
}
