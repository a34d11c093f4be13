//! The errors for nodes that cannot leave the cluster or be replaced. Pure.

use super::Leaving;
use crate::cluster::facts::ClusterState;
use crate::cluster::kubeadm::{Member, Members};
use crate::core::PhaseId;
use crate::core::error::{Error, Kind, Result};
use crate::inventory::{EndpointMode, Inventory, RegistryMode, Role};
use crate::plan::model::Step;

/// The inventory after these hosts are removed from it.
///
/// Errors (`Refused`): one of them runs only a member of etcd, or the other hosts could not replace what only
/// these hosts do.
pub fn without(inv: &Inventory, names: &[String]) -> Result<Inventory> {
    let gone = |name: &String| names.contains(name);
    if let Some(member) = inv.etcd_nodes().iter().find(|n| n.role == Role::Etcd && gone(&n.name)).map(|n| &n.name) {
        return Err(Error::refused(format!("{member} runs a member of the etcd of [etcd] hosts; nothing was changed"))
            .on(member)
            .hint(format!(
                "to reinstall the host, run `provision reset --host {member}`, which removes its member from etcd \
                 first, then `provision apply`"
            ))
            .hint(
                "to remove the host for good, run `etcdctl member remove` while the other members are healthy, remove \
                 it from [etcd] hosts, then run this command again",
            ));
    }
    let mut rest = inv.clone();
    rest.hosts.retain(|h| !gone(&h.name));
    rest.registry.hosts.retain(|h| !gone(h));
    rest.etcd.hosts.retain(|h| !gone(h));
    if rest.control_planes().is_empty() {
        return Err(Error::refused(format!("without {} the inventory has no control plane", names.join(", ")))
            .hint("to end the cluster, run `provision reset --all`")
            .hint(
                "to move the control plane, add another one to the inventory and run `provision node replace OLD NEW`, \
                 which joins the new one first",
            ));
    }
    if rest.etcd_nodes().is_empty() && !inv.etcd_nodes().is_empty() {
        return Err(Error::refused(format!("without {} etcd has no member", names.join(", ")))
            .hint("add another control plane to [etcd] hosts, then run this command again"));
    }
    if rest.registry.mode == RegistryMode::Builtin && rest.registry.hosts.is_empty() {
        return Err(Error::refused(format!("{} serves all images of the built-in registry", names.join(", ")))
            .hint("add another host to [registry] hosts, run `provision apply`, then run this command again"));
    }
    if rest.api_endpoint() != inv.api_endpoint() {
        return Err(endpoint(names, &inv.api_endpoint().authority()));
    }
    // With `first-node`, a host that the inventory no longer lists may be the one that serves the API endpoint.
    if inv.endpoint.mode == EndpointMode::FirstNode && names.iter().any(|n| !inv.hosts.iter().any(|h| h.name == *n)) {
        return Err(endpoint(names, "the first control plane (endpoint.mode = \"first-node\")")
            .hint("add the host to the inventory again, at its previous position"));
    }
    Ok(rest)
}

fn endpoint(names: &[String], authority: &str) -> Error {
    Error::refused(format!(
        "without {} no host serves the API endpoint, which is {authority} and is part of every kubeconfig and \
         certificate",
        names.join(", ")
    ))
    .hint(
        "repair or restore this host: it cannot be replaced; with endpoint.mode \"haproxy\", \"keepalived-haproxy\", \
         \"kube-vip\" or \"external\" the endpoint does not depend on one control plane",
    )
}

/// The error when none of the remaining control planes answers. `leaving` is true when one that leaves does.
#[must_use]
pub fn api_unreachable(leaving: bool) -> Error {
    if leaving {
        return Error::refused(
            "none of the remaining control planes is in the cluster and answers, so the cluster would end",
        )
        .hint(
            "run `provision apply` first: it joins the other control planes of the inventory; `provision status` shows \
             their state",
        )
        .hint("to end the cluster, run `provision reset --all`");
    }
    Error::refused("none of the remaining control planes answers: etcd may have lost its quorum")
        .hint(
            "start the control planes that can be started, and run this command again when more than half of etcd's \
             members are healthy",
        )
        .hint("when the majority is lost for good, run `provision etcd recover`, or `provision etcd restore SNAPSHOT`")
}

/// Checks whether the host `new` can replace the node `old`.
///
/// Errors: `new` is not a host of the inventory, or is `old` (`Usage`); the roles differ, `new` has the address of a
/// live node, provision cannot log in to the host of `old`, or another member of etcd is not healthy (`Refused`).
pub fn may_replace(inv: &Inventory, cluster_state: &ClusterState, old: &str, new: &str) -> Result<()> {
    let Some(host) = inv.hosts.iter().find(|h| h.name == new).filter(|_| old != new) else {
        return Err(Error::new(Kind::Usage, format!("the inventory has no other host {new}")).hint(
            "add it to [[hosts]] with a name of its own: next to the old host, or in its place when the old host is \
             dead",
        ));
    };
    if host.role == Role::Etcd {
        return Err(Error::refused(format!("{new} has the role etcd, so it cannot replace a node of the cluster"))
            .hint("add it to [etcd] hosts and run `provision apply`: it becomes a member of etcd"));
    }
    if cluster_state.has_control_plane(old) != host.role.is_control_plane() && cluster_state.has(old) {
        let (was, is) =
            if host.role.is_control_plane() { ("worker", "control plane") } else { ("control plane", "worker") };
        return Err(Error::refused(format!("{old} is a {was}, and {new} would be a {is}")).hint(format!(
            "set the role of {new} to that of {old}, or run `provision apply`, then `provision node remove {old}`"
        )));
    }
    if !inv.has_member_on(host) && cluster_state.members.as_ref().is_some_and(|all| all.of(old, None).is_some()) {
        return Err(Error::refused(format!("{old} runs a member of etcd, and {new} would not"))
            .hint(format!("add {new} to [etcd] hosts, then run this command again")));
    }
    let leaving = Leaving::new(inv, cluster_state, old);
    if leaving.hidden {
        return Err(hides(old));
    }
    if leaving.alive && leaving.address == Some(host.address) {
        return Err(Error::refused(format!("{new} has the address {} of {old}, which still serves", host.address))
            .on(new)
            .hint(format!("give {new} a host and an address of its own"))
            .hint(format!(
                "to give the host of {old} another name, list it as {old}, run `provision node remove {old}`, then rename it and run `provision apply`"
            )));
    }
    // The member of the new node may still be starting, because an earlier run was killed while the node joined.
    let others = cluster_state.members.iter().flat_map(|m| {
        let new = m.of(new, Some(host.address)).map(|m| m.id);
        m.0.iter().filter(move |m| !m.healthy && m.name != old && Some(m.id) != new)
    });
    let others: Vec<&str> = others.map(|m| if m.name.is_empty() { &*m.host } else { &*m.name }).collect();
    if leaving.alive && host.role.is_control_plane() && !others.is_empty() {
        return Err(Error::refused(format!(
            "the etcd member {} is not healthy, so {old}, which is healthy, cannot be replaced now",
            others.join(", ")
        ))
        .hint(format!("repair {0}, or replace it first: `provision node replace {0} {new}`", others[0])));
    }
    if !cluster_state.has(old) && !others.is_empty() {
        return Err(Error::refused(format!(
            "{old} is not in the cluster, and no member can be added to etcd while its member {} is not healthy; \
             nothing was changed",
            others.join(", ")
        ))
        .hint(format!("to replace {0}, run `provision node replace {0} {new}`", others[0])));
    }
    Ok(())
}

/// The error when etcd would have no quorum without the member of this node.
#[must_use]
pub fn loses_quorum(name: &str, members: &Members, leaving: &Member) -> Error {
    let left = members.without(leaving.id);
    if left.voters == 0 {
        return Error::refused(format!("{name} is the last member of etcd, so the cluster would end"))
            .hint("add another control plane to the inventory and run `provision apply` first")
            .hint("to end the cluster, run `provision reset --all`");
    }
    let ill: Vec<&str> =
        members.0.iter().filter(|m| !m.healthy && m.id != leaving.id).map(|m| m.name.as_str()).collect();
    let error = Error::refused(format!(
        "without {name} etcd would lose its quorum: of the {} remaining members {} would be healthy; nothing was \
         changed",
        left.voters, left.healthy
    ));
    let repair =
        format!("repair {0} first, or remove what is lost for good: `provision node remove {0}`", ill.join(" "));
    let error = if leaving.healthy { error.hint(repair) } else { error };
    error.hint("when a majority is lost for good, run `provision etcd recover`, or `provision etcd restore SNAPSHOT`")
}

/// The error for a node that still serves but to whose host provision cannot log in. Removed without a reset, it would
/// continue to use addresses and data that the cluster gives to other nodes.
pub(super) fn hides(name: &str) -> Error {
    Error::refused(format!(
        "{name} still serves, its kubelet or its etcd answers, but provision cannot log in to its host to reset it"
    ))
    .on(name)
    .hint("repair SSH to the host, or switch the host off")
    .hint("to remove the node without a reset of its host, remove the host from the inventory first")
}

/// The error when the new node is not a healthy voter of etcd yet.
pub(super) fn not_joined(old: &str, new: &str) -> Error {
    Error::refused(format!("{new} is not a healthy voter of etcd yet, so {old} stays in the cluster"))
        .on(new)
        .hint(format!("`provision status` shows etcd's members; run `provision node replace {old} {new}` again when {new} is healthy"))
}

pub(super) fn unknown(name: &str, inv: &Inventory, cluster_state: &ClusterState) -> Error {
    let hosts = inv.hosts.iter().map(|h| h.name.as_str());
    let mut all: Vec<&str> = hosts.chain(cluster_state.nodes.iter().map(|n| n.name.as_str())).collect();
    all.sort_unstable();
    all.dedup();
    Error::new(Kind::Usage, format!("neither the inventory nor the cluster has a node {name}"))
        .hint(format!("known nodes: {}", all.join(", ")))
        .hint("if the node was removed before, `provision apply` completes the removal")
}

/// Refuses steps other than those that remove nodes or join the replacement.
///
/// Errors (`Refused`): the inventory has other pending changes.
pub fn beyond(steps: &[Step], joins: Option<&str>) -> Result<()> {
    let more = |s: &&Step| match s.phase {
        PhaseId::Snapshot | PhaseId::UpgradeControlPlane | PhaseId::UpgradeWorker | PhaseId::Init => true,
        PhaseId::JoinControlPlane | PhaseId::JoinWorker => s.id.what() == "kubeadm" && joins != Some(s.host.as_str()),
        _ => false,
    };
    match steps.iter().find(more) {
        None => Ok(()),
        Some(step) => Err(Error::refused(format!(
            "the inventory has other pending changes: {} on {}; nothing was changed",
            step.phase.as_str(),
            step.host
        ))
        .hint("run `provision apply` first, or run this command with an inventory without these changes")
        .hint("while the control planes are upgraded, `provision node remove` removes a lost one before its successor is listed")),
    }
}
