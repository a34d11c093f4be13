//! Refuses another pod network on a running cluster: pods of two networks do not reach each other. Pure.

use std::collections::BTreeMap;

use crate::action::{self, Action};
use crate::cluster::state::addons::removal::ReleaseName;
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{CNI_CONF, POD_NETWORK_FILE};
use crate::host::{Answer, FileState, Probe};
use crate::inventory::{CniPlugin, Inventory, Node, is_dns_label};
use crate::plan::desired::HostSteps;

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

/// The pod network that a control plane has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodNetwork {
    /// The name of the component, or `bridge`.
    pub name: String,
    /// Its releases. `None` when the record does not list them.
    pub releases: Option<Vec<ReleaseName>>,
}

impl PodNetwork {
    /// Reads the answers to [`network_probes`]. `None` when the host has neither a record nor the plugin `bridge`.
    ///
    /// Errors (`Refused`): the record exists and cannot be read.
    pub fn read(answers: &BTreeMap<Probe, Answer>) -> Result<Option<Self>> {
        let [record, bridge] = network_probes().map(|probe| answers.get(&probe));
        let parsed = |file: &FileState| {
            let mut lines = std::str::from_utf8(file.content.as_deref()?).ok()?.lines();
            let name = lines.next().filter(|name| is_dns_label(name))?.to_owned();
            let releases: Vec<ReleaseName> = lines.map(|line| line.parse().ok()).collect::<Option<_>>()?;
            Some(Self { name, releases: (!releases.is_empty()).then_some(releases) })
        };
        let found = match record {
            Some(Answer::Absent) => {
                let has_bridge = matches!(bridge, Some(Answer::File(_)));
                return Ok(has_bridge.then(|| Self { name: BRIDGE.into(), releases: Some(Vec::new()) }));
            }
            Some(Answer::File(file)) => parsed(file),
            _ => None,
        };
        found.map(Some).ok_or_else(|| {
            Error::refused(format!("failed to read the record of the pod network, {POD_NETWORK_FILE}; nothing was changed"))
                .hint("check `platform.cni`, delete the file on each control plane, and run `provision apply`, which writes it again")
        })
    }
}

/// `answers` are those of a control plane of the running cluster. A pod network that the user installs is not known, so it
/// is never refused.
///
/// Errors (`Refused`): the inventory has another pod network than the cluster, or its record cannot be read.
pub fn refuse_other_network(inv: &Inventory, answers: &BTreeMap<Probe, Answer>) -> Result<()> {
    let found = PodNetwork::read(answers)?;
    let has = found.as_ref().map(|network| network.name.as_str());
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
