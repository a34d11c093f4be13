//! Checks that compare the hosts with the cluster of which they are members. Pure.

use std::collections::BTreeMap;

use super::Subject;
use super::certificates::remedy_of_silence;
use crate::cluster::facts::finding::{Finding, Report};
use crate::cluster::facts::{Adoption, Facts, Rebuild, contradictions};
use crate::cluster::rotation::{continue_with, unfinished};
use crate::cluster::state::Membership;
use crate::core::Reading;
use crate::core::node_paths::CNI_CONF;
use crate::inventory::{CniPlugin, EtcdMode, Inventory, Node};

/// Reports a host of another cluster, and a member that is down.
pub(super) fn membership(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, facts, host, .. } = subject;
    match &subject.membership {
        Membership::Foreign(_) if host.adoption == Adoption::Changed => report.error(
            "its CA, static pods, kubelet or containerd differ from what `provision adopt` read",
            "run `provision adopt` again, and review its inventory: this one would drop the change",
        ),
        Membership::Foreign(why) if host.state.claim.is_none() && host.state.node == Some(true) => report.error(
            why,
            "take its cluster over with `provision adopt`; or remove the host from the inventory, or run `provision \
             reset --host NAME` if nothing on it is needed",
        ),
        Membership::Foreign(why) => report.error(
            why,
            "remove the host from the inventory, or run `provision reset --host NAME` if nothing on it is needed",
        ),
        Membership::Down(why) if host.state.node == Some(false) => report.error(
            why,
            "run `systemctl restart kubelet` on the host to register the node again; or run `provision reset --host \
             NAME`, and the next `provision apply` joins it",
        ),
        Membership::Down(why) => {
            let remedy = "check `systemctl status kubelet containerd` on the host and the API endpoint; `provision apply` \
                          never resets a node that was a member";
            report.error(why, remedy_of_silence(inv, facts).unwrap_or(remedy));
        }
        Membership::Absent | Membership::Partial(_) | Membership::Member => {}
    }
}

/// Reports the hosts about which the inventory and the cluster disagree.
pub(super) fn identities(inv: &Inventory, facts: &Facts, report: &mut Report) {
    for Finding { host, message, remedy, .. } in contradictions_of(inv, facts, report) {
        report.on(&host).error(message, remedy);
    }
}

/// The contradictions that belong to the check of the report.
fn contradictions_of(inv: &Inventory, facts: &Facts, report: &Report) -> Vec<Finding> {
    let findings = contradictions(inv, facts).into_iter().map(|contradiction| contradiction.finding);
    findings.filter(|finding| finding.check == report.check).collect()
}

/// Checks that the CA of every member is one that the cluster trusts. During the rotation of a CA the nodes trust both
/// CAs, and then only the new one.
pub(super) fn authorities(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let contradictions = contradictions_of(inv, facts, report);
    let api_host = facts.api_host.as_ref().and_then(|name| facts.hosts.get(name));
    let cluster_cas = api_host.map(|host| host.state.ca.as_slice()).unwrap_or_default();

    for Finding { host, message, remedy, .. } in &contradictions {
        report.on(host).error(message, remedy);
    }

    for node in inv.nodes().iter().filter(|node| contradictions.iter().all(|finding| finding.host != node.name)) {
        if facts.hosts.get(&node.name).is_some_and(|host| host.has_other_ca(cluster_cas)) {
            let remedy = "the host belongs to another or an earlier cluster: run `provision reset --host NAME` if nothing \
                          on it is needed";
            report.on(&node.name).error("its cluster CA is not that of this cluster", remedy);
        }
    }
}

/// Until a rotation has ended, nothing else is changed.
pub(super) fn rotation(subject: &Subject<'_>, report: &mut Report) {
    if let Some(name) = &subject.host.state.rotation {
        let remedy = format!("run `{}`: it continues; then run this command again", continue_with(name));
        report.error(unfinished(name), remedy);
    }
}

/// Until a restore has ended, nothing else is changed.
pub(super) fn restore(subject: &Subject<'_>, report: &mut Report) {
    if subject.host.state.restoring && subject.node.role.is_control_plane() {
        let rebuild = subject.facts.rebuild(subject.inv).unwrap_or(Rebuild::Restore);
        report.error(rebuild.unfinished(), rebuild.remedy());
    }
}

/// Reports the workers of a cluster of which the inventory lists no control plane.
pub(super) fn unlisted_control_planes(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let is_absent = |node: &Node| facts.membership(inv, node) == Membership::Absent;
    if facts.api_host.is_some() || !inv.control_planes().iter().all(is_absent) {
        return;
    }

    for worker in inv.workers().iter().filter(|node| facts.membership(inv, node) == Membership::Member) {
        report.on(&worker.name).error(
            "it is in a cluster of which the inventory lists no control plane, so `provision apply` would create \
             another cluster",
            "add the running control plane to the inventory next to the new one, then run `provision node replace \
             OLD NEW`",
        );
    }
}

/// Explains in advance why the join of a control plane would fail: kubeadm itself adds no member to such an etcd.
pub(super) fn lost_etcd_members(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let (Reading::Known(nodes), Reading::Known(members)) = (&facts.nodes, &facts.members) else { return };
    let joins = |node: &Node| facts.hosts.contains_key(&node.name) && facts.membership(inv, node) != Membership::Member;
    if inv.etcd.mode != EtcdMode::Stacked || !inv.control_planes().iter().any(joins) {
        return;
    }

    for member in &members.0 {
        let name = &member.name;
        if name.is_empty() {
            // etcd accepts no new learner while it has a member that never started.
            if inv.hosts.iter().all(|host| host.address.to_string() != member.host) {
                report.on(&member.host).error(
                    "etcd has a member at this address that never started, and no host of the inventory has the address: \
                     no control plane can join before it is removed",
                    format!("run `provision node remove {}`", member.host),
                );
            }
        } else if !inv.hosts.iter().any(|host| host.name == *name) && (!member.healthy || nodes.named(name).is_none()) {
            report.on(name).error(
                "etcd has a member of this name that is not healthy or not a node, and the inventory does not list it: \
                 no control plane can join before it is removed",
                format!("run `provision node replace {name} NEW` or `provision node remove {name}`"),
            );
        }
    }
}

/// Reports hosts with the same pod subnet: one of them would receive the traffic to the pods of the other.
pub(super) fn pod_subnets(inv: &Inventory, facts: &Facts, report: &mut Report) {
    if inv.cni.plugin != CniPlugin::Bridge {
        return;
    }

    let remedy = format!(
        "`ip route` on a control plane shows which of the two has it; remove {CNI_CONF} on the other one before `provision apply`"
    );
    let mut holders: BTreeMap<&str, &str> = BTreeMap::new();
    for (name, host) in inv.hosts.iter().filter_map(|host| facts.hosts.get_key_value(host.name.as_str())) {
        for subnet in &host.pod_cidrs {
            let first = *holders.entry(subnet).or_insert(name);
            if first != name {
                report.on(name).warning(format!("{first} has the pod subnet {subnet} too"), &remedy);
            }
        }
    }
}
