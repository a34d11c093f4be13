//! The changes of an inventory that only `apply` makes. Commands that repair a cluster leave them pending.

use crate::cluster::facts::Facts;
use crate::cluster::state::plain_version;
use crate::core::PhaseId;
use crate::core::ranges::compress;
use crate::inventory::Inventory;
use crate::plan::Step;

/// The phases that drain workers. The nodes that have not had their turn still need what `prune` would remove.
pub(super) const TURNS_OF_WORKERS: [PhaseId; 3] = [PhaseId::UpgradeWorker, PhaseId::SettingsWorker, PhaseId::Prune];

/// Whether a step belongs to the join of the control planes, when the turns of the workers follow it.
pub(super) fn is_before_drains(step: &Step) -> bool {
    step.phase <= PhaseId::Label && !matches!(step.phase, PhaseId::UpgradeWorker | PhaseId::SettingsWorker)
}

/// How far the API servers are on their way to the version of the inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ApiServers {
    /// None has it, so the inventory may be the wrong one.
    Unchanged,
    PartlyUpgraded,
    AtVersion,
}

impl ApiServers {
    pub(super) fn of(inv: &Inventory, facts: &Facts) -> Self {
        let planes = inv.control_planes();
        let versions =
            planes.iter().filter_map(|node| facts.hosts.get(&node.name)?.upgrade.components.get("kube-apiserver"));
        let (same, other): (Vec<&String>, Vec<&String>) =
            versions.partition(|own| plain_version(own) == inv.version_name());

        match (same.is_empty(), other.is_empty()) {
            (true, _) => Self::Unchanged,
            (false, false) => Self::PartlyUpgraded,
            (false, true) => Self::AtVersion,
        }
    }
}

/// The warning about the nodes that keep another version than that of the inventory.
pub(super) fn upgrade_warning<'a>(inv: &Inventory, nodes: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let (nodes, version) = (compress(nodes), &inv.cluster.version);
    (!nodes.is_empty())
        .then(|| format!("the change of {nodes} to {version} stays pending until `provision apply`, which drains them"))
}
