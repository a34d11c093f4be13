//! Validates networks of both IP families, and the second address that each host needs for them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::syntax::is_node_address;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::{Host, Inventory, Role};

/// The feature gate for dual stack in Kubernetes before [`STABLE`]: alpha in 1.20, on by default from [`BETA`] on
/// (<https://kubernetes.io/docs/reference/command-line-tools-reference/feature-gates-removed/>).
const GATE: &str = "IPv6DualStack";
const BETA: u32 = 21;
const STABLE: u32 = 23;

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let dual = inventory.network.is_dual_stack();
    if dual {
        gate(inventory, found);
    }
    let mut known: BTreeMap<IpAddr, &str> = inventory.hosts.iter().map(|h| (h.address, h.name.as_str())).collect();
    for (index, host) in inventory.hosts.iter().enumerate() {
        let path = under(&at(["hosts"]), index);
        match host.second_address {
            Some(second) => second_address(inventory, host, second, &path, &mut known, found),
            None if dual && host.role != Role::Etcd => found.push(Finding::error(
                under(&path, "address"),
                format!(
                    "host \"{}\" has no {} address, and [network] has pods of both families",
                    shown(&host.name),
                    family(!host.address.is_ipv4())
                ),
                "add second_address = \"...\" to the host: without it no pod of another node is reached by that family",
            )),
            None => {}
        }
        if dual && host.role.is_control_plane() {
            primary(inventory, host, &path, found);
        }
    }
}

fn family(is_ipv4: bool) -> &'static str {
    if is_ipv4 { "IPv4" } else { "IPv6" }
}

/// kube-apiserver does not start when the family of its address is not that of the first service network
/// (pkg/controlplane/apiserver/options of kubernetes/kubernetes: "service IP family must match public address family").
fn primary(inventory: &Inventory, host: &Host, path: &Path, found: &mut Vec<Finding>) {
    let Some(first) = inventory.network.services.first() else { return };
    if first.addr().is_ipv4() != host.address.is_ipv4() {
        found.push(Finding::error(
            under(path, "address"),
            format!("{} is of another family than the first service network {first}", host.address),
            "swap address and second_address of the hosts, or list the service network of the address's family first",
        ));
    }
}

fn second_address<'a>(
    inventory: &Inventory,
    host: &'a Host,
    second: IpAddr,
    path: &Path,
    known: &mut BTreeMap<IpAddr, &'a str>,
    found: &mut Vec<Finding>,
) {
    let path = under(path, "second_address");
    let mut error = |message: String, help: &str| found.push(Finding::error(path.clone(), message, help));
    if second.is_ipv4() == host.address.is_ipv4() {
        error(
            format!("{second} is of the family of the host's address, {}", host.address),
            "write the host's address of the other family: one IPv4 and one IPv6",
        );
    }
    if !is_node_address(second) {
        error(format!("{second} cannot be the address of a node"), "use the address by which the other nodes reach it");
    }
    if let Some(first) = known.insert(second, &host.name) {
        error(
            format!("{second} is the address of host \"{}\" too", shown(first)),
            "give every host addresses of its own",
        );
    }
    let networks = inventory.network.pods.iter().map(|n| ("pod", n));
    for (what, net) in networks.chain(inventory.network.services.iter().map(|n| ("service", n))) {
        if net.contains(&second) {
            error(
                format!("{second} of host \"{}\" is inside the {what} network {net}", shown(&host.name)),
                "choose networks in [network] that contain no address of a host",
            );
        }
    }
    if host.role == Role::Etcd || !inventory.network.is_dual_stack() {
        found.push(Finding::warning(
            path,
            "`second_address` has no effect: it is for nodes of a cluster with pod networks of both families",
            "add a pod and a service network of that family to [network], or remove it",
        ));
    }
}

/// kubeadm refuses networks of both families when the feature gate is off.
fn gate(inventory: &Inventory, found: &mut Vec<Finding>) {
    let Ok(version) = inventory.cluster.version.parsed() else { return };
    let on = inventory.kubeadm.feature_gates.get(GATE).copied().unwrap_or(version.minor >= BETA);
    if version.minor >= STABLE || on {
        return;
    }
    found.push(Finding::error(
        under(&at(["network", "pods"]), 1),
        format!("Kubernetes {version} supports networks of one family only, as the feature gate {GATE} is off"),
        format!(
            "use Kubernetes 1.{STABLE} or later, where dual stack is stable, or set {GATE} = true in [kubeadm.feature_gates]; kubeadm passes it to \
             every component"
        ),
    ));
}
