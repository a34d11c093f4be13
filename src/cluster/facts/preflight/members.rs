//! Checks that compare the hosts with the cluster of which they are members. Pure.

use std::collections::BTreeMap;

use crate::cluster::facts::finding::{Finding, Severity};
use crate::cluster::facts::model::Facts;
use crate::cluster::state::Membership;
use crate::core::Reading;
use crate::core::node_paths::CNI_CONF;
use crate::inventory::{CniPlugin, EtcdMode, Inventory, Node};

/// Reports members of etcd that prevent the join of a control plane, and a cluster of which the inventory lists no
/// control plane.
pub(in crate::cluster::facts) fn members(inv: &Inventory, facts: &Facts) -> Vec<Finding> {
    let mut all = Vec::new();
    let mut find = |host: &str, message: String, remedy: String| {
        let (check, host) = ("membership".to_owned(), host.to_owned());
        all.push(Finding { check, host, severity: Severity::Error, message, remedy });
    };
    let is = |node: &Node, what: Membership| facts.membership(inv, node) == what;
    let planes = inv.control_planes();
    if facts.api_host.is_none() && planes.iter().all(|n| is(n, Membership::Absent)) {
        for worker in inv.workers().iter().filter(|n| is(n, Membership::Member)) {
            find(
                &worker.name,
                "it is in a cluster of which the inventory lists no control plane, so `provision apply` would create \
                 another cluster"
                    .into(),
                "add the running control plane to the inventory next to the new one, then run `provision node replace \
                 OLD NEW`"
                    .into(),
            );
        }
    }
    let joins = planes.iter().any(|n| facts.hosts.contains_key(&n.name) && !is(n, Membership::Member));
    let known = |name: &String| inv.hosts.iter().any(|h| h.name == *name);
    // These findings only explain in advance why a join would fail: kubeadm itself adds no member to such an etcd.
    if let (Reading::Known(nodes), Reading::Known(members)) = (&facts.nodes, &facts.members)
        && joins
        && inv.etcd.mode == EtcdMode::Stacked
    {
        let is_node = |name: &String| nodes.named(name).is_some();
        let others = members.0.iter().filter(|m| !m.name.is_empty() && !known(&m.name));
        for lost in others.filter(|m| !m.healthy || !is_node(&m.name)) {
            find(
                &lost.name,
                "etcd has a member of this name that is not healthy or not a node, and the inventory does not list it: \
                 no control plane can join before it is removed"
                    .into(),
                format!("run `provision node replace {0} NEW` or `provision node remove {0}`", lost.name),
            );
        }
        // etcd accepts no new learner while it has a member that never started.
        let listed = |host: &str| inv.hosts.iter().any(|h| h.address.to_string() == host);
        let unstarted = members.0.iter().filter(|m| m.name.is_empty() && !listed(&m.host));
        for lost in unstarted {
            find(
                &lost.host,
                "etcd has a member at this address that never started, and no host of the inventory has the address: \
                 no control plane can join before it is removed"
                    .into(),
                format!("run `provision node remove {}`", lost.host),
            );
        }
    }
    all
}

/// Reports hosts with the same pod subnet: one of them would receive the traffic to the pods of the other.
pub(super) fn shares(inv: &Inventory, facts: &Facts) -> Vec<Finding> {
    let mut all = Vec::new();
    if inv.cni.plugin != CniPlugin::Bridge {
        return all;
    }
    let mut holders: BTreeMap<&str, &str> = BTreeMap::new();
    for (name, host) in inv.hosts.iter().filter_map(|h| facts.hosts.get_key_value(h.name.as_str())) {
        for share in &host.pod_cidrs {
            let first = *holders.entry(share).or_insert(name);
            if first != name {
                all.push(Finding {
                    check: "membership".into(),
                    host: name.clone(),
                    severity: Severity::Warning,
                    message: format!("{first} has the pod subnet {share} too"),
                    remedy: format!(
                        "`ip route` on a control plane shows which of the two has it; remove {CNI_CONF} on the other one before `provision apply`"
                    ),
                });
            }
        }
    }
    all
}
