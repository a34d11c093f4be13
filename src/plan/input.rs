//! What the planners of all phases read.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;

use super::model::StepId;
use super::parts::Parts;
use crate::action;
use crate::action::PlaceFile;
use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::kubeadm::{ClusterImages, ControlPlaneSettings, settings_documents};
use crate::cluster::state::Membership;
use crate::core::error::Result;
use crate::inventory::{Inventory, Node};

/// The input for planning the steps of a host.
pub(crate) struct Input<'a> {
    pub inv: &'a Inventory,
    pub facts: &'a Facts,
    /// The node objects of the facts.
    pub nodes: &'a NodeList,
    /// The control planes of the inventory.
    pub planes: Vec<Node>,
    pub parts: Parts<'a>,
    pub images: ClusterImages,
    pub pod_cidrs: BTreeMap<String, Vec<IpNet>>,
    /// The names of the members that are not completely upgraded to the version of the inventory.
    pub upgrading: BTreeSet<String>,
    /// The names of the members whose containerd or runc differs from the bundle's.
    pub new_runtime: BTreeSet<String>,
    /// By name, the members whose packages are updated.
    pub updates: BTreeMap<String, Update>,
    /// The files of the site, by host.
    pub(super) site_files: BTreeMap<String, Vec<Wanted>>,
}

/// The update of the packages of a member.
pub(crate) struct Update {
    pub packages: action::InstallPackages,
    pub why: String,
}

/// A file of the site on a host.
#[derive(Debug, Clone)]
pub(super) struct Wanted {
    pub file: PlaceFile,
    pub why: &'static str,
    /// Whether its content is not on this machine. The file stays as it is then, so that no repair is blocked.
    pub is_unknown: bool,
}

/// The preflight errors that kubeadm ignores: `own` and `more`. kubeadm does not accept `all` together with other
/// names.
pub(super) fn ignored_checks(own: &[String], more: &[&str]) -> Vec<String> {
    if own.iter().any(|check| check.eq_ignore_ascii_case("all")) {
        return vec!["all".into()];
    }
    own.iter().cloned().chain(more.iter().map(|check| (*check).to_owned())).collect()
}

/// The ids of the steps that join a host and that write [`JOINED_FILE`].
pub(super) struct Joined {
    pub step: StepId,
    pub marker: StepId,
}

/// Whether the configuration of containerd changes only when it is the node's turn in the rolling change. This requires
/// a member whose containerd runs, and a member that answers for the cluster. Where containerd does not run, an
/// immediate change disrupts nothing.
pub(super) fn has_runtime_turn(input: &Input<'_>, node: &Node) -> bool {
    let member = |n: &Node| input.facts.membership(input.inv, n) == Membership::Member;
    let speaks = |api_host: &String| input.planes.iter().any(|n| n.name == *api_host && member(n));
    input.facts.hosts.get(&node.name).is_some_and(|h| h.runs_containers)
        && input.facts.api_host.as_ref().is_some_and(speaks)
        && member(node)
}

/// Whether a kubelet restarts for its changed unit or program only in the turn of its node. A node that is not Ready has
/// nothing to lose, and its drain would not end.
pub(super) fn has_kubelet_turn(input: &Input<'_>, node: &Node) -> bool {
    has_runtime_turn(input, node) && input.nodes.named(&node.name).is_some_and(|object| object.ready)
}

/// The change of a control plane to these settings, while the others of `planes` are healthy.
pub(super) fn control_plane_settings(
    input: &Input<'_>,
    node: &Node,
    planes: &[Node],
    wanted: &ControlPlaneSettings,
) -> Result<action::ControlPlaneSettings> {
    let others = planes.iter().filter(|n| n.name != node.name);
    Ok(action::ControlPlaneSettings {
        node: node.name.clone(),
        address: node.address.to_string(),
        others: others.map(|n| (n.name.clone(), n.address.to_string())).collect(),
        config: settings_documents(input.inv, node, &input.images)?,
        wanted: wanted.text()?,
        timeout_s: input.inv.upgrade.gate_timeout_s,
    })
}
