//! The network of a node: what it keeps, the steps that install this, and the effects that show that it works. Pure.

pub(super) mod dns;
#[cfg(test)]
mod dual_stack_tests;
pub(super) mod endpoint;
pub(super) mod firewall;
pub(super) mod pod_cidr;
pub(super) mod pod_network;

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::desired::{Desired, HostSteps, When};
use super::input::{Input, Joined};
use super::model::StepId;
use super::system::sysctls::forwarding;
use crate::action::{self, Action};
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::state::files::template;
use crate::cluster::state::network::effects::Effect;
use crate::cluster::state::network::{KEEP_NETWORK, NETWORK_MANAGER_CONF, NETWORKD_CONF, Network, routes_unit};
use crate::cluster::state::{Membership, ModuleState};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::core::kubernetes::FILTER_BRIDGES;
use crate::core::node_paths::{
    CNI_CONF, NETWORK_CONF, NETWORK_MANAGER_DROP_IN, NETWORK_PROGRAM, NETWORKD_DROP_IN, UNIT_DIR,
};
use crate::inventory::{CniPlugin, Inventory, Node, NodeCheck, Profile};
use pod_network::record_network;

/// The unit that keeps the routes and the other network settings of a node.
pub const ROUTES_UNIT: &str = "provision-pod-routes.service";

/// The pod subnets of nodes, by name.
type Subnets = BTreeMap<String, Vec<IpNet>>;

fn in_family(node: &Node, net: &IpNet) -> Option<IpAddr> {
    node.addresses().find(|address| address.is_ipv4() == net.addr().is_ipv4())
}

/// The gateway that the pod network declares, with the address of the node.
fn pod_gateway(inv: &Inventory, node: &Node) -> Option<(IpAddr, IpAddr)> {
    let gateway = IpAddr::from(inv.platform.entries().find_map(|entry| entry.pod_gateway)?);
    Some((gateway, in_family(node, &gateway.into())?))
}

fn network(inv: &Inventory, nodes: &[Node], node: &Node, subnets: &Subnets) -> Network {
    let mut network = Network {
        forwarding: forwarding(inv),
        services: inv.network.services.iter().filter_map(|net| Some((*net, in_family(node, net)?))).collect(),
        gateway: pod_gateway(inv, node),
        endpoint: inv.endpoint.mode.is_on_every_node().then(|| inv.api_endpoint().host),
        ..Network::default()
    };
    if inv.cni.plugin != CniPlugin::Bridge {
        return network;
    }
    let of = |node: &Node| subnets.get(&node.name).into_iter().flatten();
    for other in nodes.iter().filter(|other| other.name != node.name) {
        network.pods.extend(of(other).filter_map(|net| Some((*net, in_family(other, net)?))));
    }
    if inv.cni.masquerade != Some(false) {
        network.masquerade = of(node).copied().collect();
        // Nodes see the addresses of pods, so that their firewalls can distinguish pods from hosts.
        let hosts = nodes.iter().flat_map(Node::addresses).map(IpNet::from);
        let multicast = ["224.0.0.0/4", "ff00::/8"].into_iter().filter_map(|net| net.parse().ok());
        network.inside = inv.network.pods.iter().copied().chain(multicast).chain(hosts).collect();
    }
    network
}

/// The configuration of the CNI plugin `bridge`, and the unit that keeps the network of the node.
pub(super) fn cni(input: &Input<'_>, nodes: &[Node], node: &Node, steps: &mut HostSteps<'_>) -> Result<()> {
    let inv = input.inv;
    record_network(inv, node, steps);
    let mut write = |what: &str, path: &str, content: String, mode: u32, why: &str| {
        steps.add(PhaseId::Cni, what, Action::WriteFile(action::WriteFile { path: path.into(), content, mode }), why);
        path.to_owned()
    };
    if inv.cni.plugin == CniPlugin::Bridge {
        let own = input.pod_cidrs.get(&node.name).map(Vec::as_slice).unwrap_or_default();
        let mode = if inv.security.profile == Profile::Hardened { 0o600 } else { 0o644 };
        let host = input.facts.hosts.get(&node.name);
        let link = host.and_then(|host| host.site.link_of(node.address));
        let conflist = template::cni_conflist(inv, own, link.map(|(_, mtu)| mtu))?;

        // Until a mesh has added its plugin to a new file, pods start outside the mesh.
        let meshed = host.and_then(|host| host.meshed_conflist.as_ref());
        if !meshed.is_some_and(|meshed| meshed.extends(&conflist)) {
            write("conflist", CNI_CONF, conflist, mode, "pod subnet of this node");
        }
    }
    let programs = input.facts.hosts.get(&node.name).map(|host| host.network.clone()).unwrap_or_default();
    if programs.networkd {
        let why = "systemd-networkd must keep the routes of the pod network";
        write("networkd", NETWORKD_DROP_IN, NETWORKD_CONF.into(), 0o644, why);
    }
    let mut started_after = Vec::new();
    if programs.network_manager {
        let why = "NetworkManager must ignore the interfaces of the pod network";
        started_after.push(write("network-manager", NETWORK_MANAGER_DROP_IN, NETWORK_MANAGER_CONF.into(), 0o644, why));
    }
    let (conf, unit) = (network(inv, nodes, node, &input.pod_cidrs).conf()?, format!("{UNIT_DIR}/{ROUTES_UNIT}"));
    // The program reads this file again when it changes.
    write("routes-file", NETWORK_CONF, conf, 0o644, "routes to the pods of the other nodes and to Services");
    started_after.extend([
        write("routes-program", NETWORK_PROGRAM, KEEP_NETWORK.into(), 0o755, "program that keeps the routes"),
        write("routes-unit", &unit, routes_unit()?, 0o644, "unit that keeps the routes"),
    ]);
    let unit = action::Unit { name: ROUTES_UNIT.into(), enabled: true, active: Some(true), started_after };
    steps.add(PhaseId::Cni, "routes", Action::Unit(unit), "the routes must return after every boot and lost link");
    Ok(())
}

fn effects(inv: &Inventory, facts: &Facts, nodes: &[Node], node: &Node, subnets: &Subnets) -> Vec<Effect> {
    let Network { forwarding, pods, services, gateway, masquerade, endpoint, .. } = network(inv, nodes, node, subnets);
    let bridge = inv.cni.plugin == CniPlugin::Bridge;
    let can_filter = |host: &HostFacts| host.bridge_nf || host.module("br_netfilter") == ModuleState::Loadable;
    let filters = bridge && facts.hosts.get(&node.name).is_some_and(can_filter);
    let sysctls = forwarding.into_iter().chain(FILTER_BRIDGES.into_iter().filter(|_| filters));
    // With neither, the user installs the program that implements Services, at any time.
    let service = inv.api_service().filter(|_| !inv.kubeadm.skips_kube_proxy() || inv.platform.pod_network().is_some());
    let routes = pods.into_iter().map(|(to, via)| Effect::PodRoute(to, via));
    let routes = routes.chain(gateway.map(|(to, _)| Effect::GatewayRoute(to)));
    let disks = ["/var/lib/containerd", "/var/lib/kubelet"].map(|dir| Effect::Writable(dir.into()));
    let all: [(NodeCheck, Vec<Effect>); 7] = [
        (NodeCheck::Routes, routes.chain(services.into_iter().map(|(to, _)| Effect::ServiceRoute(to))).collect()),
        (NodeCheck::Forwarding, sysctls.map(|key| Effect::Sysctl(key.into())).collect()),
        (NodeCheck::Masquerade, masquerade.into_iter().map(Effect::Masquerade).collect()),
        (NodeCheck::Endpoint, endpoint.into_iter().map(Effect::Endpoint).collect()),
        (NodeCheck::Services, service.into_iter().map(Effect::Service).collect()),
        // Another pod network may have policies that forbid the connection.
        (
            NodeCheck::Pods,
            [Effect::Plugin, Effect::Bridge]
                .into_iter()
                .chain(service.map(Effect::PodService))
                .filter(|_| bridge)
                .collect(),
        ),
        (NodeCheck::Runtime, [Effect::Runtime].into_iter().chain(disks).collect()),
    ];
    all.into_iter().filter(|(check, _)| !inv.verify.skip.contains(check)).flat_map(|(_, effects)| effects).collect()
}

/// By name, what must hold on each member. Only the pod subnets that members report count, because the others are not
/// allotted yet or cannot be read.
#[must_use]
pub fn effects_of_members(inv: &Inventory, facts: &Facts) -> BTreeMap<String, Vec<Effect>> {
    let mut members = inv.nodes();
    members.retain(|node| facts.membership(inv, node) == Membership::Member);
    let reported = |node: &Node| {
        let all = facts.hosts.get(&node.name).into_iter().flat_map(|host| &host.pod_cidrs);
        let nets = all.filter_map(|net| net.parse::<IpNet>().ok()).map(|net| net.trunc());
        let in_pods = nets.filter(|net| inv.network.pods.iter().any(|pods| pods.contains(net)));
        (node.name.clone(), in_pods.take(inv.network.pods.len()).collect())
    };
    let subnets: Subnets = members.iter().map(reported).collect();
    members.iter().map(|node| (node.name.clone(), effects(inv, facts, &members, node, &subnets))).collect()
}

/// The check of each node. It comes after `after`, which are all repairs, so that it blocks none of them.
pub(super) fn checks(input: &Input<'_>, joined: &BTreeMap<&str, Joined>, after: &[StepId]) -> Vec<Desired> {
    let (inv, nodes) = (input.inv, input.inv.all_nodes());
    let check = |node: &Node| {
        let effects = effects(inv, input.facts, &nodes, node, &input.pod_cidrs);
        let check = Action::CheckNode(action::CheckNode { effects, timeout_s: inv.verify.timeout_s });
        let mut steps = HostSteps::new(&node.name);
        steps.add(PhaseId::Verify, "node", check, "the node must work");
        steps.when(match joined.get(node.name.as_str()) {
            Some(join) if input.facts.membership(inv, node) != Membership::Member => {
                When::AlwaysWith(vec![join.step.clone()])
            }
            _ => When::DriftOrWith(
                ["routes", "routes-file"].map(|what| StepId::new(PhaseId::Cni, &node.name, what)).into(),
            ),
        });
        steps.after(after.iter().cloned());
        steps.into_steps()
    };
    nodes.iter().filter(|node| !inv.skips(&node.name)).flat_map(check).collect()
}
