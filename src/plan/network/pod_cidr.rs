//! The subnets of the pod network for each node (CNI plugin `bridge`). Pure; property-tested.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;

use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::kubeadm::LEAVING;
use crate::core::error::{Error, Result};
use crate::core::node_paths::CNI_CONF;
use crate::inventory::{CniPlugin, Inventory, Node};

/// Allots every node one subnet of each pod network. A host keeps the subnets that it has, wherever the inventory lists
/// it. The other hosts get the lowest free subnets in the order of the inventory. So the removal or another order of
/// hosts never changes the subnets of a node that serves.
///
/// Errors: a pod network is too small (`Invalid`); two nodes of the cluster have the same subnet (`Refused`).
pub fn allot(inv: &Inventory, facts: &Facts) -> Result<BTreeMap<String, Vec<IpNet>>> {
    let mut allotted: BTreeMap<String, Vec<IpNet>> = BTreeMap::new();
    let nodes = inv.all_nodes();
    // The subnet of a host comes from a file on that host. Hosts with a node object come first, because only they can
    // have pods.
    let objects = facts.nodes.require()?;
    let in_cluster: BTreeSet<&str> = objects.iter().map(|o| o.name.as_str()).collect();
    let routed = |host: &Node| inv.cni.plugin == CniPlugin::Bridge && in_cluster.contains(host.name.as_str());
    let mut claiming: Vec<&Node> = nodes.iter().collect();
    claiming.sort_by_key(|host| (!routed(host), inv.skips(&host.name)));
    for pods in &inv.network.pods {
        let prefix = match pods {
            IpNet::V4(_) => inv.network.node_prefix,
            IpNet::V6(_) => inv.network.node_prefix_v6,
        };
        let mut taken: BTreeMap<IpNet, &str> = BTreeMap::new();
        let mut own: BTreeMap<&str, IpNet> = BTreeMap::new();
        for host in &claiming {
            let kept = subnets(inv, facts, host).into_iter().find(|c| pods.contains(c) && c.prefix_len() == prefix);
            if kept.is_none() && routed(host) && objects.absent(inv).any(|o| o.name == host.name && o.ready) {
                return Err(Error::refused(format!("no host that answers has the pod subnet of {}", host.name))
                    .hint("run `provision apply` once without skipping this node"));
            }
            // `10.244.1.7/24` is the same subnet as `10.244.1.0/24`.
            let Some(cidr) = kept.map(|c| c.trunc()) else { continue };
            match taken.get(&cidr) {
                None => {
                    taken.insert(cidr, &host.name);
                    own.insert(&host.name, cidr);
                }
                Some(first) if routed(host) && !inv.skips(&host.name) => return Err(same(first, &host.name, cidr)),
                // A cloned machine, or a host that was away while another one got its subnet. It gets a new subnet.
                Some(_) => {}
            }
        }
        for (cidr, name) in of_unlisted_nodes(inv, facts, objects) {
            taken.entry(cidr).or_insert(name);
        }
        let mut free = pods.subnets(prefix).map_err(|_| {
            Error::invalid(format!("the pod network {pods} cannot be divided into /{prefix} subnets"))
                .hint("set network.node_prefix to a longer prefix than the pod network's")
        })?;
        for host in &nodes {
            let cidr = match own.get(host.name.as_str()) {
                Some(cidr) => *cidr,
                None => free.find(|c| !taken.contains_key(c)).ok_or_else(|| {
                    Error::invalid(format!("the pod network {pods} has no free /{prefix} subnet for {}", host.name))
                        .hint("build a new cluster with a larger pod network or a longer network.node_prefix")
                })?,
            };
            taken.insert(cidr, &host.name);
            allotted.entry(host.name.clone()).or_default().push(cidr);
        }
    }
    Ok(allotted)
}

/// The subnets in the routes to nodes that the inventory does not list. Such a node may be down only for a while.
fn of_unlisted_nodes<'a>(inv: &Inventory, facts: &Facts, objects: &'a NodeList) -> Vec<(IpNet, &'a str)> {
    let listed: BTreeSet<&String> = inv.hosts.iter().map(|host| &host.name).collect();
    let mut all = Vec::new();
    for object in objects.iter().filter(|object| !listed.contains(&object.name) && !object.marks.contains_key(LEAVING))
    {
        let address = object.address.as_ref().and_then(|address| address.parse().ok());
        let routes = facts.hosts.values().flat_map(|host| &host.pod_routes);
        all.extend(routes.filter(|(_, via)| Some(*via) == address).map(|(cidr, _)| (*cidr, object.name.as_str())));
    }
    all
}

/// The subnets that a host has. Those of a skipped one are in the routes of the others, of which control planes come first.
fn subnets(inv: &Inventory, facts: &Facts, node: &Node) -> Vec<IpNet> {
    if let Some(host) = facts.hosts.get(&node.name) {
        return host.pod_cidrs.iter().filter_map(|net| net.parse().ok()).collect();
    }
    let planes =
        inv.hosts.iter().filter(|h| h.role.is_control_plane()).filter_map(|h| facts.hosts.get(h.name.as_str()));
    let routes = planes.chain(facts.hosts.values()).flat_map(|host| &host.pod_routes);
    let own = routes.filter(|(_, via)| node.addresses().any(|address| address == *via));
    own.map(|(net, _)| *net).take(inv.network.pods.len()).collect()
}

/// The error for two nodes with the same subnet. One of them would get the traffic to the pods of the other.
fn same(first: &str, second: &str, cidr: IpNet) -> Error {
    Error::refused(format!("{first} and {second} both have the pod subnet {cidr} in {CNI_CONF}")).hint(
        "`ip route` on a control plane shows which of the two has it; remove the other one with `provision node remove NAME`, and the next `provision apply` joins it with a new subnet",
    )
}
