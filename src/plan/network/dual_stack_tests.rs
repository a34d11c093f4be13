//! Plans for a cluster whose pods have IPv4 and IPv6 addresses.

use crate::action::{self, Action};
use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use proptest::prelude::*;

use crate::cluster::kubeadm::join_document;
use crate::inventory::Inventory;
use crate::plan::planner_tests::{bare, bundle, inventory};
use crate::plan::*;

/// The same hosts with an additional IPv6 address, and networks of both families. `v6_first` makes IPv6 the primary
/// family.
fn dual_stack(control_planes: usize, workers: usize, v6_first: bool) -> Inventory {
    let mut inv = inventory(control_planes, workers);
    let net = |text: &str| text.parse::<IpNet>().unwrap_or_else(|e| panic!("{text}: {e}"));
    inv.network.pods.push(net("fd00:244::/56"));
    inv.network.services.push(net("fd00:96::/112"));
    for (at, host) in inv.hosts.iter_mut().enumerate() {
        host.second_address = format!("2001:db8::{:x}", at + 1).parse().ok();
        if let Some(second) = host.second_address.as_mut().filter(|_| v6_first) {
            std::mem::swap(second, &mut host.address);
        }
    }
    if v6_first {
        inv.network.pods.reverse();
        inv.network.services.reverse();
    }
    inv
}

/// The planned content of a file on a host.
fn content(all: &[Desired], host: &str, ending: &str) -> String {
    let found = all.iter().filter(|d| d.host == host).find_map(|d| match &d.action {
        Action::WriteFile(action::WriteFile { path, content, .. }) if path.ends_with(ending) => Some(content.clone()),
        _ => None,
    });
    found.unwrap_or_else(|| panic!("no {ending} is planned for {host}"))
}

/// The routes that a host keeps, as network and next hop or source.
fn routes(conf: &str) -> BTreeSet<(IpNet, IpAddr)> {
    let words: Vec<&str> = conf.split_whitespace().collect();
    let routes = words.windows(4).filter(|w| w[0] == "route");
    routes.filter_map(|w| Some((w[1].parse().ok()?, w[3].parse().ok()?))).collect()
}

/// The pod subnets of a host.
fn shares(conflist: &str) -> Vec<IpNet> {
    let json: serde_json::Value = serde_json::from_str(conflist).unwrap_or_else(|e| panic!("{e}: {conflist}"));
    let ranges = json.pointer("/plugins/0/ipam/ranges").and_then(|r| r.as_array()).cloned().unwrap_or_default();
    ranges.iter().filter_map(|r| r.pointer("/0/subnet")?.as_str()?.parse().ok()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    /// Each node has exactly one route to each pod subnet of each other node, through that node's address of the same
    /// family, and one to the Services of each family.
    #[test]
    fn every_node_has_ipv4_and_ipv6_routes_to_pods_of_all_other_nodes(
        planes in 1usize..4, workers in 0usize..5, v6_first: bool,
    ) {
        let inv = dual_stack(planes, workers, v6_first);
        let all = desired(&inv, &bundle(), &bare(&inv)).unwrap_or_else(|e| panic!("{}", e.report()));
        let of = |host: &str| shares(&content(&all, host, "conflist"));
        for node in inv.nodes() {
            let own = of(&node.name);
            prop_assert_eq!(own.len(), 2);
            prop_assert_eq!(own[0].addr().is_ipv4(), !v6_first);
            let mut wanted = BTreeSet::new();
            for other in inv.nodes().iter().filter(|n| n.name != node.name) {
                for share in of(&other.name) {
                    let via = other.addresses().find(|a| a.is_ipv4() == share.addr().is_ipv4());
                    wanted.extend(via.map(|via| (share, via)));
                }
            }
            prop_assert_eq!(wanted.len(), 2 * (planes + workers - 1));
            let planned = routes(&content(&all, &node.name, "network.conf"));
            let (services, pods): (BTreeSet<_>, BTreeSet<_>) =
                planned.into_iter().partition(|(net, _)| inv.network.services.contains(net));
            prop_assert_eq!(pods, wanted);
            prop_assert_eq!(services.len(), 2);
            let is_own = |via: &IpAddr| node.addresses().any(|own| own == *via);
            prop_assert!(services.iter().all(|(net, via)| net.addr().is_ipv4() == via.is_ipv4() && is_own(via)));
            let joins = join_document(&inv, &node, node.role.is_control_plane()).unwrap_or_else(|e| panic!("{e}"));
            let both: Vec<String> = node.addresses().map(|a| a.to_string()).collect();
            prop_assert!(joins.contains(&both.join(",")), "{}", joins);
        }
    }

    /// A second address changes no plan when the pods have addresses of one family.
    #[test]
    fn second_host_address_does_not_change_single_stack_plan(planes in 1usize..4, workers in 0usize..4) {
        let plain = inventory(planes, workers);
        let mut more = dual_stack(planes, workers, false);
        more.network = plain.network.clone();
        let plan = |inv: &Inventory| desired(inv, &bundle(), &bare(inv)).unwrap_or_else(|e| panic!("{}", e.report()));
        let actions = |inv: &Inventory| plan(inv).into_iter().map(|d| (d.id, d.action)).collect::<Vec<_>>();
        prop_assert_eq!(actions(&plain), actions(&more));
    }
}
