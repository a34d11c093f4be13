//! Refuses a plan that takes something from a member which the inventory does not list. Pure.

use std::collections::HashSet;

use crate::action::Action;
use crate::cluster::facts::Facts;
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{CNI_CONF, NETWORK_CONF};
use crate::core::refusal::listed_up_to;
use crate::inventory::{CniPlugin, Inventory};
use crate::plan::model::{Plan, Step};

/// How many members an error names.
const NAMED: usize = 10;

/// A member of the cluster that serves, and that the inventory does not list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unlisted {
    /// `None` when only the routes of other nodes show the member.
    pub name: Option<String>,
    pub address: String,
    /// Whether it is a control plane or a member of etcd.
    pub controls: bool,
}

impl std::fmt::Display for Unlisted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at {}", self.name.as_deref().unwrap_or("a node"), self.address)
    }
}

/// The Ready nodes and the healthy members of etcd that the inventory does not list, as far as the API reports them.
#[must_use]
pub fn unlisted(inv: &Inventory, facts: &Facts) -> Vec<Unlisted> {
    let names: HashSet<&String> = inv.hosts.iter().map(|host| &host.name).collect();
    let mut all = Vec::new();
    if let Reading::Known(objects) = &facts.nodes {
        for object in objects.iter().filter(|object| object.ready && !names.contains(&object.name)) {
            let address = object.address.clone().unwrap_or_else(|| "an unknown address".into());
            all.push(Unlisted { name: Some(object.name.clone()), address, controls: object.is_control_plane() });
        }
    }

    if let (Reading::Known(members), true) = (&facts.members, inv.etcd.is_ours()) {
        for member in members.0.iter().filter(|member| member.healthy && !names.contains(&member.name)) {
            // A member of Kubespray has another name than its host.
            let has_host = inv.hosts.iter().any(|host| host.address.to_string() == member.host);
            if !has_host && all.iter().all(|node| node.address != member.host) {
                all.push(Unlisted { name: Some(member.name.clone()), address: member.host.clone(), controls: true });
            }
        }
    }
    all
}

/// The workers that the inventory does not list and that are not Ready, while other nodes have routes to their pods. Such a
/// worker may only be rebooting.
#[must_use]
pub fn unlisted_and_down(inv: &Inventory, facts: &Facts) -> Vec<Unlisted> {
    let Reading::Known(objects) = &facts.nodes else { return Vec::new() };
    let routes = facts.hosts.values().flat_map(|host| &host.pod_routes);
    let mut routed: HashSet<String> = routes.map(|(_, via)| via.to_string()).collect();
    for host in &inv.hosts {
        routed.remove(&host.address.to_string());
    }

    let is_listed = |name: &str| inv.hosts.iter().any(|host| host.name == name);
    let down = objects.iter().filter(|object| !object.ready && !object.is_control_plane() && !is_listed(&object.name));
    down.filter_map(|object| {
        let address = object.address.clone().filter(|address| routed.contains(address))?;
        Some(Unlisted { name: Some(object.name.clone()), address, controls: false })
    })
    .collect()
}

/// What the step would take from the member. The content of these steps follows from the hosts of the inventory.
fn loss(inv: &Inventory, step: &Step, member: &Unlisted) -> Option<&'static str> {
    match &step.action {
        Action::WriteFile(file) if [NETWORK_CONF, CNI_CONF].contains(&file.path.as_str()) => {
            (inv.cni.plugin == CniPlugin::Bridge).then_some("the routes to its pods")
        }
        Action::LoadFirewall(_) | Action::OpenFirewall(_) => Some("the firewall rules that accept it"),
        Action::ReplaceEndpointPod(_) if member.controls => Some("its place behind the endpoint of the API"),
        Action::StopContainers(_) => Some("the API while its pods run"),
        Action::ClearControlPlane(_) if member.controls => Some("the other members of its etcd"),
        _ => None,
    }
}

/// Errors (`Refused`): a step of the plan would take something from one of these members.
pub fn refuse_losses(inv: &Inventory, plan: &Plan, members: &[Unlisted]) -> Result<()> {
    for member in members {
        let Some(loss) = plan.steps.iter().chain(&plan.later).find_map(|step| loss(inv, step, member)) else {
            continue;
        };

        let others: Vec<String> = members.iter().filter(|other| *other != member).map(Unlisted::to_string).collect();
        let more = if others.is_empty() { String::new() } else { format!(" (nor {})", listed_up_to(NAMED, others)) };
        let remove = match &member.name {
            Some(name) => format!("to remove it from the cluster, run `provision node remove {name}` first"),
            None => "if it is not needed any more, switch it off first".into(),
        };
        let message =
            format!("the inventory does not list {member}{more}, which would lose {loss}; nothing was changed");
        return Err(Error::refused(message)
            .hint("use the current inventory, or add the host to this one")
            .hint(remove));
    }
    Ok(())
}
