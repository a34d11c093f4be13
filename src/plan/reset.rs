//! The plan that uninstalls Kubernetes from hosts. Pure.

use super::backup_steps::SNAPSHOT_TIMER;
use super::metrics_steps::METRICS_TIMER;
use super::model::{Plan, Step};
use super::network_steps::ROUTES_UNIT;
use super::registry_steps::REGISTRY_UNIT;
use crate::action::{self, Action};
use crate::cluster::state::ETCD_UNIT;
use crate::core::PhaseId;
use crate::core::node_paths::INSTALLED_FILES;
use crate::inventory::Inventory;

/// Directories that only provision and its containerd and kubelet use.
const DIRS: &[&str] = &[
    "/var/lib/provision",
    "/run/provision",
    "/var/lib/containerd",
    "/run/containerd",
    "/var/lib/kubelet",
    "/var/lib/cni",
    "/opt/cni/bin",
    "/etc/kubernetes",
    // For a unit with a dynamic user, systemd keeps the state directory at both paths.
    "/var/lib/provision-etcd",
    "/var/lib/private/provision-etcd",
    // Last: without the claim in it, remaining data of containerd counts as that of another runtime.
    "/etc/provision",
];

/// The action that uninstalls Kubernetes from a host.
pub(super) fn uninstall(inv: &Inventory, name: &str) -> Action {
    let mut files: Vec<String> = INSTALLED_FILES.iter().map(|f| (*f).to_owned()).collect();
    files.extend(inv.runtime.mirrors.keys().map(|r| format!("/etc/containerd/certs.d/{r}/hosts.toml")));
    Action::ResetHost(action::ResetHost {
        node: name.to_owned(),
        files,
        units: [
            SNAPSHOT_TIMER,
            METRICS_TIMER,
            "kubelet.service",
            ETCD_UNIT,
            ROUTES_UNIT,
            REGISTRY_UNIT,
            "containerd.service",
            action::FIREWALL_UNIT,
        ]
        .map(str::to_owned)
        .into(),
        dirs: DIRS.iter().map(|d| (*d).to_owned()).collect(),
        leftovers: inv.platform.leftovers(),
    })
}

/// A plan that uninstalls Kubernetes from these hosts, one after the other.
#[must_use]
pub fn reset_plan(inv: &Inventory, names: &[String]) -> Plan {
    let mut steps: Vec<Step> = Vec::new();
    for name in names {
        let step = Step::new(PhaseId::Reset, name, "uninstall", uninstall(inv, name), "requested with this command");
        let previous = steps.last().map(|s| s.id.clone());
        steps.push(step.after(previous));
    }
    let mut plan = Plan::of(&inv.cluster.name, steps);
    if !inv.packages.repository.is_empty() {
        plan.warnings = vec!["installed packages stay on the hosts; their local repository is removed".into()];
    }
    plan
}
