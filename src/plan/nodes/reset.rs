//! The plan that uninstalls Kubernetes from hosts. Pure.

use crate::action::{self, Action};
use crate::backup::ENCRYPTION_CONFIG;
use crate::cluster::state::ETCD_UNIT;
use crate::core::PhaseId;
use crate::core::node_paths::{INSTALLED_FILES, SITE_ETCD_DIR};
use crate::inventory::Inventory;
use crate::plan::etcd::backup::SNAPSHOT_TIMER;
use crate::plan::model::Plan;
use crate::plan::monitoring::METRICS_TIMER;
use crate::plan::network::ROUTES_UNIT;
use crate::plan::registry::REGISTRY_UNIT;
use crate::plan::steps::Steps;

const CNI_DIR: &str = "/opt/cni/bin";
/// The directories of provision, kubeadm, containerd and the kubelet.
const DIRS: &[&str] = &[
    "/var/lib/provision",
    "/run/provision",
    "/var/lib/containerd",
    "/run/containerd",
    "/var/lib/kubelet",
    "/var/lib/cni",
    CNI_DIR,
    "/etc/kubernetes",
    // For a unit with a dynamic user, systemd keeps the state directory at both paths.
    "/var/lib/provision-etcd",
    "/var/lib/private/provision-etcd",
    // Last: without the claim in it, remaining data of containerd counts as that of another runtime.
    "/etc/provision",
];

/// The action that uninstalls Kubernetes from a host.
pub(in crate::plan) fn uninstall(inv: &Inventory, name: &str) -> Action {
    let mut files: Vec<String> = INSTALLED_FILES.iter().map(|f| (*f).to_owned()).collect();
    files.extend(inv.runtime.mirrors.keys().map(|r| format!("/etc/containerd/certs.d/{r}/hosts.toml")));
    files.extend(restored_encryption_config(inv, name));
    let mut keeps = inv.etcd.site_paths(inv.hosts.iter().any(|host| host.name == name && host.role.is_control_plane()));
    // The pod network of an adopted node owns its plugins.
    keeps.extend(inv.adopt.contains_key(name).then(|| CNI_DIR.to_owned()));
    // The keys in this directory are still valid for the other members.
    let of_taken_etcd = (inv.adopt.contains_key(name) && inv.etcd.runs_on(name)).then_some(&SITE_ETCD_DIR);
    files.retain(|file| !keeps.contains(file));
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
        dirs: of_taken_etcd
            .into_iter()
            .chain(DIRS)
            .map(|d| (*d).to_owned())
            .filter(|dir| !keeps.contains(dir))
            .collect(),
        leftovers: inv.platform.leftovers(),
        keeps,
        leaves_etcd_first: false,
    })
}

/// The file with the keys of Secrets that a restore writes to a control plane. It is the site's when the inventory does not
/// provide it, and on an adopted host.
fn restored_encryption_config(inv: &Inventory, name: &str) -> Option<String> {
    let path = inv.apiserver.extra_args.get(ENCRYPTION_CONFIG)?;
    let is_ours = inv.apiserver.files.iter().any(|file| file.path == *path) && !inv.adopt.contains_key(name);
    let is_one_word = path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    (is_ours && is_one_word && path.starts_with("/etc/kubernetes/")).then(|| path.clone())
}

impl Steps {
    /// Adds the step in which a control plane that leaves gives up the virtual address, if the API has one.
    pub(super) fn release_address(&mut self, inv: &Inventory, phase: PhaseId, name: &str) {
        let is_plane = inv.hosts.iter().any(|host| host.name == name && host.role.is_control_plane());
        if let Some(address) = inv.virtual_address().filter(|_| is_plane) {
            let release = Action::ReleaseAddress(action::ReleaseAddress { address });
            self.add(phase, name, "virtual-address", release, "a control plane that stays must have the address");
        }
    }
}

/// The action that evicts the pods of a node which does not return.
pub(super) fn evacuate(inv: &Inventory, node: &str) -> Action {
    let drain = &inv.upgrade.drain;
    Action::Evacuate(action::Evacuate {
        node: node.to_owned(),
        timeout_s: drain.timeout_s,
        grace_s: drain.grace_s,
        unfinished: drain.unfinished,
    })
}

/// The nodes that are drained before their reset.
pub struct Drains<'a> {
    /// The control plane that evicts their pods.
    pub api_host: String,
    pub nodes: Vec<&'a String>,
}

/// A plan that uninstalls Kubernetes from these hosts, one after the other. All drains come first, so that a budget stops
/// the command before any host is reset.
#[must_use]
pub fn reset_plan(inv: &Inventory, names: &[String], drains: Option<&Drains<'_>>) -> Plan {
    let has_successor = inv.control_planes().iter().any(|node| !names.contains(&node.name));
    let mut steps = Steps::default();
    if let Some(Drains { api_host, nodes }) = drains {
        for name in nodes {
            let why = "its pods move to other nodes first; --no-drain ends them at once";
            steps.add(PhaseId::Reset, api_host, &format!("evacuate-{name}"), evacuate(inv, name), why);
        }
    }

    for name in names {
        if has_successor {
            steps.release_address(inv, PhaseId::Reset, name);
        }
        steps.add(PhaseId::Reset, name, "uninstall", uninstall(inv, name), "requested with this command");
    }

    let mut plan = Plan::of(&inv.cluster.name, steps.all);
    if !inv.packages.repository.is_empty() {
        plan.warnings = vec!["installed packages stay on the hosts; their local repository is removed".into()];
    }
    plan
}
