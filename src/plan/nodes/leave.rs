//! The order in which nodes leave the cluster, so that etcd keeps its quorum and no pods are lost. Pure.

pub(in crate::plan) mod refusals;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use super::POD_NETWORK;
use super::reset::{evacuate, uninstall};
use crate::action;
use crate::action::Action;
use crate::cluster::facts::ClusterState;
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::{CniPlugin, Host, Inventory};
use crate::plan::model::{Plan, Step};
use crate::plan::steps::Steps;
use refusals::{hides, loses_quorum, not_joined, unknown};

/// A part of a removal. Each stage starts when the previous one has succeeded. A stage changes nothing when it was
/// completed before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// The steps, in their order.
    Steps(Vec<Step>),
    /// Change all other hosts so that they match the inventory without these hosts.
    Settle {
        /// The names of the hosts to ignore.
        without: Vec<String>,
    },
}

/// What comes first when a node is replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// The new node joins while the old one is still a member.
    JoinFirst {
        /// The nodes that do not get the changes of the other hosts while the new node joins: the old one, if it cannot
        /// get them.
        without: Vec<String>,
        /// The steps of the old node before the new one joins.
        first: Vec<Step>,
    },
    /// The old node leaves first, because it serves nothing and only counts against the quorum of etcd.
    LeaveFirst,
}

/// Whether the old node leaves before or after the new one joins. A live node serves until the new one has joined, so
/// etcd never has fewer healthy voters than before the replacement.
#[must_use]
pub fn order(inv: &Inventory, cluster_state: &ClusterState, old: &str) -> Order {
    let old = Leaving::new(inv, cluster_state, old);
    if !old.alive {
        return Order::LeaveFirst;
    }
    // The pod subnets are read on the hosts. So the subnet of a host that the inventory does not list may be allotted
    // to the new node, and the pods of that host must be evicted first.
    let shares = old.host.is_none() && old.ready && inv.cni.plugin == CniPlugin::Bridge;
    if shares && !cluster_state.has_control_plane(old.name) {
        return Order::LeaveFirst;
    }
    let mut first = Steps::default();
    if shares {
        let what = format!("evacuate-{}", old.name);
        first.add(
            PhaseId::Leave,
            &cluster_state.api_host,
            &what,
            evacuate(inv, old.name),
            "the new node may get the pod subnet of this node",
        );
    }
    // A node whose kubelet is down cannot get the changes of the other hosts. But the only control plane that answers
    // must take part, because the cluster is changed through it.
    let follows = old.serves || cluster_state.api_host == old.name;
    // Its member would remain in an etcd whose hosts do not include it.
    if !follows && inv.etcd.runs_on(old.name) {
        return Order::LeaveFirst;
    }
    let without = if follows { Vec::new() } else { vec![old.name.to_owned()] };
    Order::JoinFirst { without, first: first.all }
}

/// Checks that the new node has joined etcd as a voter and is healthy, before the old node leaves. Returns `Ok` when
/// the new node runs no member of etcd.
///
/// Errors (`Refused`): the new node has not joined etcd as a voter, or is not healthy.
pub fn has_joined(inv: &Inventory, cluster_state: &ClusterState, old: &str, new: &str) -> Result<()> {
    let plane = inv.hosts.iter().find(|h| h.name == new).filter(|h| inv.has_member_on(h));
    let (Some(members), Some(host)) = (&cluster_state.members, plane) else { return Ok(()) };
    if members.of(new, Some(host.address)).is_some_and(|m| m.voter && m.healthy) {
        return Ok(());
    }
    Err(not_joined(old, new))
}

/// The stages in which these nodes leave, one after the other. Nodes that serve nothing come first, because etcd counts
/// them until their members are removed. The others follow in the order of `names`.
///
/// Errors: etcd would lose its quorum at some point, or a node still serves and provision cannot log in to its host
/// (`Refused`); no node has this name (`Usage`).
pub fn removal(inv: &Inventory, cluster_state: &ClusterState, names: &[String]) -> Result<Vec<Stage>> {
    let mut leaving: Vec<Leaving<'_>> = names.iter().map(|name| Leaving::new(inv, cluster_state, name)).collect();
    if let Some(nobody) = leaving.iter().find(|l| !l.known) {
        return Err(unknown(nobody.name, inv, cluster_state));
    }
    if let Some(hidden) = leaving.iter().find(|l| l.hidden) {
        return Err(hides(hidden.name));
    }
    leaving.sort_by_key(|l| l.serves);
    let mut left = cluster_state.members.clone();
    let mut gone: Vec<String> = Vec::new();
    let mut stages = Vec::new();
    for one in leaving {
        gone.push(one.name.to_owned());
        let api_host = cluster_state.api_host.as_str();
        let mut steps = Steps::default();
        if one.ready {
            steps.add(
                PhaseId::Leave,
                api_host,
                &format!("evacuate-{}", one.name),
                evacuate(inv, one.name),
                "its pods are evicted before the node leaves the cluster",
            );
        }
        // A keepalived that its peers no longer list hears none of them, and would take the address too.
        if one.answers {
            steps.release_address(inv, PhaseId::Leave, one.name);
        }
        // The load balancers stop using the node while it still serves. No Service sends requests to its pods, because they
        // were evicted.
        let mut settle = |steps: &mut Steps| {
            stages.extend([Stage::Steps(std::mem::take(steps).all), Stage::Settle { without: gone.clone() }]);
        };
        // A plan refuses a member that is a unit unless [etcd] hosts lists it. Its API server uses the other members too.
        let is_unit = inv.etcd.runs_on(one.name);
        if one.serves && !is_unit {
            settle(&mut steps);
        }
        let member = left.as_ref().and_then(|m| m.of(one.name, one.address).cloned());
        if let (Some(member), Some(members)) = (member, left.as_mut()) {
            if !members.without(member.id).has_quorum() {
                return Err(loses_quorum(one.name, members, &member));
            }
            members.0.retain(|m| m.id != member.id);
            let action = Action::LeaveEtcd(action::LeaveEtcd {
                node: one.name.to_owned(),
                address: one.address,
                healthy: members.names(true).map(str::to_owned).collect(),
                timeout_s: inv.verify.timeout_s,
            });
            steps.add(
                PhaseId::Leave,
                api_host,
                &format!("etcd-{}", one.name),
                action,
                "etcd must not count this member for its quorum any more",
            );
        }
        if one.serves && is_unit {
            settle(&mut steps);
        }
        if one.answers {
            let more = if one.name == api_host { "" } else { ", after all previous steps have succeeded" };
            let why = format!("removes Kubernetes from the host{more}");
            steps.add(PhaseId::Leave, one.name, "uninstall", uninstall(inv, one.name), &why);
        }
        let forget = Action::ForgetNode(action::ForgetNode { node: one.name.to_owned() });
        steps.add(PhaseId::Leave, api_host, &format!("forget-{}", one.name), forget, "the node has left the cluster");
        stages.push(Stage::Steps(steps.all));
    }
    stages.push(Stage::Settle { without: gone });
    Ok(stages)
}

/// The plan without the changes of routes and firewalls, and without their checks. Until its host is reset, a node that
/// leaves forwards the requests to its node ports, and the pods of its DaemonSets are endpoints of their Services.
#[must_use]
pub fn keeping_network(plan: &Plan) -> Plan {
    let changes_routes = plan.steps.iter().any(|step| step.phase == PhaseId::Cni);
    plan.only(|step| match step.phase {
        PhaseId::Cni | PhaseId::Firewall => false,
        PhaseId::Verify => !changes_routes || !["node", POD_NETWORK].contains(&step.id.what()),
        _ => true,
    })
}

/// A node that leaves.
pub(in crate::plan) struct Leaving<'a> {
    pub(in crate::plan) name: &'a str,
    /// The host in the inventory, if it is listed.
    host: Option<&'a Host>,
    /// The address in the inventory, or else the one of the node object.
    pub(in crate::plan) address: Option<IpAddr>,
    /// The inventory, the cluster or etcd has a node of this name.
    known: bool,
    /// The host is listed and provision can log in to it, so it can be reset.
    answers: bool,
    /// The kubelet runs, so pods can be evicted.
    ready: bool,
    /// The node still serves, but provision cannot log in to its host, which the inventory lists.
    pub(in crate::plan) hidden: bool,
    /// The host answers, the node is Ready, and its member of etcd is healthy if it has one.
    serves: bool,
    /// The node is in the cluster and serves: as a healthy voter of etcd, or else with its kubelet.
    pub(in crate::plan) alive: bool,
}

impl<'a> Leaving<'a> {
    pub(in crate::plan) fn new(inv: &'a Inventory, cluster_state: &ClusterState, name: &'a str) -> Self {
        let host = inv.hosts.iter().find(|h| h.name == name);
        let object = cluster_state.nodes.iter().find(|n| n.name == name);
        let said = object.and_then(|o| o.address.as_ref()?.parse().ok());
        let address = host.map(|h| h.address).or(said);
        let member = cluster_state.members.as_ref().and_then(|m| m.of(name, address));
        let answers = host.is_some() && cluster_state.answering.contains(name);
        // The member of a control plane is removed before its node object, so this one is already leaving.
        let has_etcd = match member {
            Some(member) => member.healthy,
            None if cluster_state.members.is_none() || host.is_some_and(|host| !inv.has_member_on(host)) => true,
            None => !object.is_some_and(|o| o.is_control_plane()),
        };
        // A host that has just failed is Ready for another minute. One that answers may only be cut off from the API server.
        let ready = object.is_some_and(|o| o.ready) && (answers || cluster_state.kubelets.contains(name));
        let votes = member.is_some_and(|m| m.healthy && m.voter);
        Self {
            name,
            host,
            address,
            known: host.is_some() || object.is_some() || member.is_some(),
            answers,
            ready,
            hidden: host.is_some() && !answers && (ready || votes),
            serves: answers && ready && has_etcd,
            alive: object.is_some() && (votes || member.is_none() && ready && has_etcd),
        }
    }
}
