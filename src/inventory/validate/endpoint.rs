//! Validates `[endpoint]` for its mode.

use std::net::IpAddr;

use super::syntax::{is_host_name, is_interface};
use crate::inventory::endpoint::EndpointMode;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::nodes::host::Host;

/// The port of the API servers themselves.
const API_PORT: u16 = 6443;
/// Ports that other programs on the same host use, so that a load balancer cannot.
const TAKEN: [(u16, &str); 11] = [
    (API_PORT, "the API server"),
    (22, "SSH"),
    (2379, "etcd"),
    (2380, "etcd"),
    (2381, "etcd"),
    (10248, "the kubelet"),
    (10249, "kube-proxy"),
    (10250, "the kubelet"),
    (10256, "kube-proxy"),
    (10257, "the controller manager"),
    (10259, "the scheduler"),
];

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let endpoint = &inventory.endpoint;
    let host = endpoint.host.as_deref();
    let address = host.and_then(|h| h.parse::<IpAddr>().ok());
    if let Some(name) = host.filter(|h| address.is_none() && !is_host_name(h)) {
        found.push(Finding::error(
            at(["endpoint", "host"]),
            format!("\"{}\" is neither a DNS name nor an address", shown(name)),
            "write the name or the address alone; the port has a key of its own",
        ));
        return;
    }
    match endpoint.mode {
        EndpointMode::FirstNode => first_node(inventory, address, found),
        EndpointMode::External if host.is_none() => found.push(missing(
            "host",
            "mode \"external\" needs the `host` of the balancer",
            "add host = \"api.example.internal\", or its address",
        )),
        EndpointMode::External => {}
        EndpointMode::Haproxy | EndpointMode::Local => {
            if address.is_some() {
                let mode = if endpoint.mode == EndpointMode::Local { "local" } else { "haproxy" };
                found.push(Finding::error(
                    at(["endpoint", "host"]),
                    format!("with mode \"{mode}\" the host is a name, not an address"),
                    "every node resolves it to itself through /etc/hosts; remove it to use a default name",
                ));
            }
        }
        EndpointMode::KeepalivedHaproxy | EndpointMode::KubeVip => virtual_address(inventory, address, found),
    }
    let haproxy = matches!(endpoint.mode, EndpointMode::Haproxy | EndpointMode::KeepalivedHaproxy);
    if let Some((port, by)) = TAKEN.iter().find(|(port, _)| haproxy && endpoint.port == Some(*port)) {
        found.push(Finding::error(
            at(["endpoint", "port"]),
            format!("port {port} is used by {by} on the same hosts"),
            "remove the key to use 8443, or choose another port",
        ));
    }
    let direct = matches!(endpoint.mode, EndpointMode::FirstNode | EndpointMode::KubeVip | EndpointMode::Local);
    if direct && endpoint.port.is_some_and(|p| p != API_PORT) {
        found.push(Finding::error(
            at(["endpoint", "port"]),
            "with this mode clients connect to the API server itself, which listens on port 6443",
            "remove the key",
        ));
    }
    if endpoint.port == Some(0) && !direct {
        found.push(Finding::error(
            at(["endpoint", "port"]),
            "0 is not a port",
            "use 1 to 65535, or remove the key to use the default of the mode",
        ));
    }
    if endpoint.virtual_router_id == Some(0) {
        found.push(Finding::error(
            at(["endpoint", "virtual_router_id"]),
            "0 is not a virtual router id",
            "use 1 to 255, one that no other keepalived on this network has",
        ));
    }
    useless(inventory, found);
}

fn first_node(inventory: &Inventory, address: Option<IpAddr>, found: &mut Vec<Finding>) {
    let mut control_planes = inventory.hosts.iter().filter(|h| h.role.is_control_plane());
    let Some(first) = control_planes.next() else { return };
    if inventory.endpoint.host.is_some() && address != Some(first.address) {
        found.push(Finding::error(
            at(["endpoint", "host"]),
            format!("with mode \"first-node\" the host is the first control plane's own address, {}", first.address),
            "remove the key; a name or another address is mode \"external\"",
        ));
    }
    if control_planes.next().is_some() {
        found.push(Finding::warning(
            at(["endpoint", "mode"]),
            "the API is lost with the first control plane, although there are others",
            "with mode \"haproxy\" the others continue to serve, without a load balancer outside of the cluster",
        ));
    }
}

fn virtual_address(inventory: &Inventory, address: Option<IpAddr>, found: &mut Vec<Finding>) {
    let endpoint = &inventory.endpoint;
    let mode = if endpoint.mode == EndpointMode::KubeVip { "kube-vip" } else { "keepalived-haproxy" };
    match (endpoint.host.as_deref(), address) {
        (None, _) => found.push(missing(
            "host",
            &format!("mode \"{mode}\" needs the virtual address as `host`"),
            "add host = \"192.168.10.10\": a free address in the network of the control planes",
        )),
        (Some(_), None) => found.push(Finding::error(
            at(["endpoint", "host"]),
            format!("with mode \"{mode}\" the host is an address, not a name"),
            "use a free address in the network of the control planes",
        )),
        (Some(_), Some(vip)) => {
            if let Some(host) = inventory.hosts.iter().find(|h| h.address == vip || h.second_address == Some(vip)) {
                found.push(Finding::error(
                    at(["endpoint", "host"]),
                    format!("the virtual address {vip} is the address of host \"{}\"", shown(&host.name)),
                    "use a free address in the network of the control planes",
                ));
            }
            // keepalived ignores a virtual address whose family is not that of its own address (`alloc_vrrp_vip`).
            let other = |h: &&Host| h.role.is_control_plane() && h.address.is_ipv4() != vip.is_ipv4();
            if endpoint.mode == EndpointMode::KeepalivedHaproxy
                && let Some(host) = inventory.hosts.iter().find(other)
            {
                found.push(Finding::error(
                    at(["endpoint", "host"]),
                    format!(
                        "the virtual address {vip} is of another family than {} of host \"{}\"",
                        host.address,
                        shown(&host.name)
                    ),
                    "use an address of the same family as the addresses of the control planes",
                ));
            }
        }
    }
    let own = inventory.hosts.iter().enumerate().map(|(n, h)| (host_interface(n), &h.endpoint_interface));
    for (place, name) in std::iter::once((at(["endpoint", "interface"]), &endpoint.interface)).chain(own) {
        if let Some(name) = name.as_deref().filter(|name| !is_interface(name)) {
            found.push(Finding::error(
                place,
                format!("\"{}\" is not a name of a network interface", shown(name)),
                "`ip -br link` on a control plane lists them",
            ));
        }
    }
}

fn host_interface(index: usize) -> Path {
    under(&under(&at(["hosts"]), index), "endpoint_interface")
}

fn missing(key: &str, message: &str, help: &str) -> Finding {
    Finding::error(at(["endpoint", key]), message, help)
}

// Warns about keys that the mode does not read, because another mode may have been intended.
fn useless(inventory: &Inventory, found: &mut Vec<Finding>) {
    let endpoint = &inventory.endpoint;
    let virtual_address = matches!(endpoint.mode, EndpointMode::KeepalivedHaproxy | EndpointMode::KubeVip);
    let keepalived = endpoint.mode == EndpointMode::KeepalivedHaproxy;
    for (n, host) in inventory.hosts.iter().enumerate() {
        if host.endpoint_interface.is_some() && !(virtual_address && host.role.is_control_plane()) {
            found.push(Finding::warning(
                host_interface(n),
                "`endpoint_interface` has no effect, because this host carries no virtual address",
                "remove it",
            ));
        }
    }
    let pods = !matches!(endpoint.mode, EndpointMode::FirstNode | EndpointMode::External);
    for (key, set, read) in [
        ("interface", endpoint.interface.is_some(), virtual_address),
        ("virtual_router_id", endpoint.virtual_router_id.is_some(), keepalived),
        ("keepalived_image", endpoint.keepalived_image.is_some(), keepalived),
        ("image", endpoint.image.is_some(), pods),
        ("replace_balancers", endpoint.replace_balancers, endpoint.mode == EndpointMode::Local),
    ] {
        if set && !read {
            found.push(Finding::warning(
                at(["endpoint", key]),
                format!("`{key}` has no effect with this endpoint mode"),
                "remove it, or choose the mode that reads it",
            ));
        }
    }
}
