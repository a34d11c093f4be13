//! Compares the networks of the site with those of the cluster. Pure.

use std::net::IpAddr;

use ipnet::IpNet;

use super::Subject;
use crate::cluster::facts::finding::{Report, Severity};
use crate::cluster::facts::model::HostFacts;
use crate::cluster::facts::site::{NAME_SERVER, Route};
use crate::inventory::{CniPlugin, Inventory, Node};

/// How the names of the interfaces of pod networks and of kube-proxy begin. They stay on a host until it reboots.
const OF_PODS: [&str; 13] = [
    "cni",
    "kube-",
    "cali",
    "tunl",
    "vxlan",
    "wireguard.cali",
    "wg-v6.cali",
    "cilium",
    "lxc",
    "flannel",
    "ovn",
    "antrea",
    "nodelocaldns",
];

pub(super) fn is_of_pods(interface: &str) -> bool {
    OF_PODS.iter().any(|start| interface.starts_with(start))
}

fn overlap(a: &IpNet, b: &IpNet) -> bool {
    a.contains(b) || b.contains(a)
}

/// The MAC addresses that must be unique: those of the interfaces with the node's addresses. Others, like that of a
/// management controller or of a hypervisor's NAT, are often the same on all hosts.
pub(super) fn macs(node: &Node, host: &HostFacts) -> Vec<String> {
    let own =
        host.site.addresses.iter().filter(|a| !a.mac.is_empty() && node.addresses().any(|own| own == a.net.addr()));
    let mut own: Vec<String> = own.map(|a| a.mac.clone()).collect();
    own.dedup();
    if host.site.addresses.is_empty() { host.macs.clone() } else { own }
}

/// The servers that the inventory names by their address.
fn servers(inv: &Inventory) -> impl Iterator<Item = (IpAddr, &str)> {
    let mirrors =
        inv.registry.urls.iter().chain(inv.runtime.mirrors.values().flatten()).map(|url| (url, "the registry"));
    mirrors.chain(inv.etcd.endpoints.iter().map(|url| (url, "etcd at"))).filter_map(|(url, what)| {
        let url = reqwest::Url::parse(url).ok()?;
        Some((url.host_str()?.trim_matches(['[', ']']).parse().ok()?, what))
    })
}

pub(super) fn addresses(subject: &Subject<'_>, report: &mut Report) {
    let own = &subject.host.addresses;
    for address in subject.node.addresses().filter(|address| !own.is_empty() && !own.contains(&address.to_string())) {
        report.error(
            format!("{address} is not an address of this host (it has {})", own.join(", ")),
            "correct the host's address or second_address; use ssh_address for one that only SSH uses",
        );
    }
}

/// Reports what the networks of the pods and of the Services would hide from a host.
pub(super) fn hidden(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, host, for_new_hosts, .. } = subject;
    let site = &host.site;
    let pods = inv.network.pods.iter().map(|net| ("pods", net));
    for (key, net) in pods.chain(inv.network.services.iter().map(|net| ("services", net))) {
        let remedy =
            format!("choose a network.{key} that the site does not use; it cannot be changed after the installation");
        let mut overlaps =
            |severity, what: String| report.add(severity, format!("network.{key} {net} overlaps {what}"), &remedy);
        let addresses: Vec<_> =
            site.addresses.iter().filter(|a| !is_of_pods(&a.interface) && overlap(net, &a.net)).collect();
        for address in &addresses {
            overlaps(for_new_hosts, format!("the address {} of {}", address.net, address.interface));
        }
        let peers = site.peers.iter().map(|(ip, what)| (*ip, what.as_str())).chain(servers(inv));
        // Kubespray lists the DNS of the cluster in /etc/resolv.conf of its nodes.
        let is_cluster_dns = |what: &str| key == "services" && what == NAME_SERVER && host.state.kubelet_conf;
        for (ip, what) in peers.filter(|(ip, what)| net.contains(ip) && !is_cluster_dns(what)).take(5) {
            overlaps(for_new_hosts, format!("{what} {ip}"));
        }
        let of_cluster = |route: &Route| {
            is_of_pods(&route.interface)
                || host.state.claim.is_some() && net.contains(&route.to)
                || inv.hosts.iter().any(|other| Some(other.address) == route.via && net.contains(&route.to))
        };
        let reported = |route: &Route| addresses.iter().any(|address| address.net.trunc() == route.to);
        let routes = site.routes.iter().filter(|route| route.to.prefix_len() > 1 && overlap(net, &route.to));
        for route in routes.filter(|route| !of_cluster(route) && !reported(route)).take(5) {
            // The site may use no address of the part of a wider route that is hidden. A route to all of the network, or
            // to the share of one node, may be meant for the cluster.
            let length = if net.addr().is_ipv6() { inv.network.node_prefix_v6 } else { inv.network.node_prefix };
            let share = key == "pods" && route.to.prefix_len() == length;
            let maybe = route.to == *net || route.via.is_some() && (route.to.contains(net) || share);
            let via = route.via.map(|via| format!(" via {via}")).unwrap_or_default();
            overlaps(
                if maybe { Severity::Warning } else { for_new_hosts },
                format!("the route to {}{via} on {}", route.to, route.interface),
            );
        }
    }
}

/// Reports a node that this host reaches only through a router. The routes of `bridge` need each node as their next hop.
pub(super) fn other_subnet(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, for_new_hosts, .. } = subject;
    let site = &host.site;
    // The subnet of an address on the loopback interface says nothing about the link.
    let known = site.addresses.iter().any(|a| a.net.addr() == node.address && a.interface != "lo");
    if inv.cni.plugin != CniPlugin::Bridge || !known {
        return;
    }
    let direct = site.routes.iter().filter(|route| route.via.is_none()).map(|route| route.to);
    let on_link: Vec<IpNet> = site.addresses.iter().map(|a| a.net).chain(direct).collect();
    let routed = |ip: &IpAddr| {
        inv.network.pods.iter().any(|pods| pods.addr().is_ipv4() == ip.is_ipv4())
            && !on_link.iter().any(|net| net.contains(ip))
    };
    let mut nodes = inv.hosts.iter().filter(|other| other.role != crate::inventory::Role::Etcd);
    let far = nodes.find_map(|other| {
        Some((&other.name, std::iter::once(other.address).chain(other.second_address).find(routed)?))
    });
    if let Some((name, ip)) = far.filter(|(name, _)| **name != node.name) {
        report.add(
            for_new_hosts,
            format!("{name} ({ip}) is in another subnet, and the pod network `bridge` needs all nodes in one"),
            "put all nodes into one subnet, or set platform.cni to a pod network with tunnels, like \"cilium\"",
        );
    }
}

/// Reports pods whose packets would be too large for the interface of their node.
pub(super) fn mtu(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, for_new_hosts, .. } = subject;
    let Some((link, most)) = host.site.link_of(node.address).filter(|_| inv.cni.plugin == CniPlugin::Bridge) else {
        return;
    };
    if let Some(mtu) = inv.cni.mtu.filter(|mtu| *mtu > most) {
        let remedy = "lower cni.mtu, or remove it: the default fits the interface";
        report.add(for_new_hosts, format!("cni.mtu is {mtu}, and its interface {link} has an MTU of {most}"), remedy);
    }
}
