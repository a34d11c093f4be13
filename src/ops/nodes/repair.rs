//! Takes a node out of service for a repair, and returns it to service.

use async_trait::async_trait;

use crate::cluster::kubeadm::NodeObject;
use crate::cluster::state::etcd::space::member_hosts;
use crate::cluster::state::nodes::repair::{LONGEST_REASON, Repair};
use crate::cluster::state::{is_marked, plain_version};
use crate::core::error::{Error, Kind, Result};
use crate::core::escape::{shell_quote, visible};
use crate::inventory::{Inventory, Node};
use crate::ops::driver::env::together;
use crate::ops::driver::exercise::refuse_restoring;
use crate::ops::driver::quorum::refuse_unless_spared;
use crate::ops::pending::ApiServers;
use crate::ops::{Consent, Env, Hosts, Need, Operation, Run, Site};
use crate::plan::{Plan, bring_back_steps, take_out_steps};

/// `provision node drain`
pub struct DrainNode {
    node: Node,
    reason: String,
}

impl DrainNode {
    /// Errors: the inventory has no such node (`Invalid`), or the reason is not one short line (`Usage`).
    pub fn new(inv: &Inventory, name: &str, reason: &str) -> Result<Self> {
        let is_plain = visible(reason) == reason && !reason.contains(char::is_control);
        if reason.trim().is_empty() || reason.chars().count() > LONGEST_REASON || !is_plain {
            let message = format!("--reason must be one line of at most {LONGEST_REASON} characters");
            return Err(Error::new(Kind::Usage, message));
        }
        Ok(Self { node: node_named(inv, name)?, reason: reason.to_owned() })
    }

    fn warnings(&self, inv: &Inventory, is_ready: bool) -> Vec<String> {
        let name = &self.node.name;
        let members = member_hosts(inv);
        let is_only_plane = self.node.role.is_control_plane() && inv.control_planes().len() == 1;
        let stops_api = is_only_plane || members.len() < 3 && members.iter().any(|member| member.name == *name);

        let all = [
            (!is_ready).then(|| format!("{name} is not Ready, so it is cordoned and not drained")),
            stops_api.then(|| format!("the API does not answer while {name} is turned off")),
        ];
        all.into_iter().flatten().collect()
    }
}

#[async_trait(?Send)]
impl Operation for DrainNode {
    type Planned = ();
    type Done = ();

    fn command(&self) -> &'static str {
        "node drain"
    }

    fn arguments(&self) -> Vec<String> {
        vec![self.node.name.clone(), format!("--reason {}", shell_quote(&self.reason))]
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::yes("evicts pods")
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        // The node may need its repair because it does not answer.
        let mut nodes = other_planes(inv, &self.node);
        nodes.push(self.node.clone());
        connect_answering(env, &nodes).await
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<()>)> {
        let (through, object) = in_cluster(site, &self.node)?;
        let repair = Repair::of(object).filter(|_| !is_marked(object));
        if repair.as_ref().is_some_and(|repair| repair.reason == self.reason) {
            return Ok(site.unchanged());
        }

        refuse_unless_spared(site, &self.node.name)?;
        let drains = object.ready && repair.is_none();
        if drains {
            refuse_unfinished_upgrade(site, object)?;
        }
        if drains && !site.hosts.contains_key(&self.node.name) {
            return Err(Error::unreachable("the node is Ready, and its host does not answer; nothing was changed")
                .on(&self.node.name)
                .hint("repair the login, or turn the host off and run this command again when the node is not Ready"));
        }

        let steps = take_out_steps(site.inv, &self.node, through, &self.reason, drains);
        let warnings = self.warnings(site.inv, object.ready);
        Ok((Plan { warnings, ..Plan::of(&site.inv.cluster.name, steps) }, Some(())))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, (): &()) -> Option<String> {
        Some(format!("Take {} of cluster {} out of service?", self.node.name, plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, (): ()) -> Result<()> {
        run.execute(plan).await
    }
}

/// `provision node uncordon`
pub struct UncordonNode(Node);

impl UncordonNode {
    /// Errors (`Invalid`): the inventory has no such node.
    pub fn new(inv: &Inventory, name: &str) -> Result<Self> {
        node_named(inv, name).map(Self)
    }
}

#[async_trait(?Send)]
impl Operation for UncordonNode {
    type Planned = ();
    type Done = ();

    fn command(&self) -> &'static str {
        "node uncordon"
    }

    fn arguments(&self) -> Vec<String> {
        vec![self.0.name.clone()]
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::yes("returns a node to service")
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        if inv.skips(&self.0.name) {
            return Err(Error::refused("the inventory has `maintenance` for this host; nothing was changed")
                .on(&self.0.name)
                .hint("remove that key, run `provision apply`, and then this command again"));
        }

        let (others, errors) = env.connect_some(&other_planes(inv, &self.0)).await;
        errors.iter().for_each(|error| env.warn(error.in_short()));
        Ok(env.connect(std::slice::from_ref(&self.0)).await?.into_iter().chain(others).collect())
    }

    fn need(&self, worker: &str) -> Need {
        if worker == self.0.name { Need::Needed } else { Need::Untouched }
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<()>)> {
        let (through, object) = in_cluster(site, &self.0)?;
        if !object.unschedulable {
            return Ok(site.unchanged());
        }

        let name = &self.0.name;
        if is_marked(object) || has_missed_upgrade(site, object)? {
            let message = "the node has missed a change, or its turn has not ended; nothing was changed";
            return Err(Error::refused(message)
                .on(name)
                .hint("run `provision apply` first, or use the inventory that the cluster runs"));
        }
        if Repair::of(object).is_none() {
            return Err(Error::refused("the node is cordoned, but not by provision; nothing was changed")
                .on(name)
                .hint(format!("run `kubectl uncordon {name}` when the work on the node has ended")));
        }

        Ok((Plan::of(&site.inv.cluster.name, bring_back_steps(site.inv, site.facts, &self.0, through)), Some(())))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, (): &()) -> Option<String> {
        Some(format!("Return {} of cluster {} to service?", self.0.name, plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, (): ()) -> Result<()> {
        run.execute(plan).await
    }
}

/// Also a node that has `maintenance`.
fn node_named(inv: &Inventory, name: &str) -> Result<Node> {
    inv.all_nodes().into_iter().find(|node| node.name == name).ok_or_else(|| {
        Error::invalid(format!("the inventory has no node \"{}\"; nothing was changed", visible(name)))
            .hint("`provision inventory` lists the hosts; one that runs only etcd has no pods, and needs no drain")
    })
}

fn other_planes(inv: &Inventory, node: &Node) -> Vec<Node> {
    inv.control_planes().into_iter().filter(|plane| plane.name != node.name).collect()
}

/// Errors: none of the hosts answers.
async fn connect_answering(env: &Env, nodes: &[Node]) -> Result<Hosts> {
    let (hosts, errors) = env.connect_some(nodes).await;
    if hosts.is_empty() {
        return Err(together(errors, nodes.len()));
    }

    errors.iter().for_each(|error| env.warn(error.in_short()));
    Ok(hosts)
}

/// Whether the node has another version than the inventory, unless it waits for its turn with nodes that are in service.
fn has_missed_upgrade(site: &Site<'_>, object: &NodeObject) -> Result<bool> {
    let Site { inv, facts, .. } = *site;
    let mut in_service = facts.nodes.require()?.iter().filter(|other| other.ready && !other.unschedulable);
    let waits = ApiServers::of(inv, facts) != ApiServers::Unchanged
        && in_service.any(|other| other.kubelet_version == object.kubelet_version);

    Ok(plain_version(&object.kubelet_version) != inv.version_name() && !waits)
}

/// The control plane that answers for the cluster, and the node object.
fn in_cluster<'a>(site: &Site<'a>, node: &Node) -> Result<(&'a str, &'a NodeObject)> {
    const STATUS: &str = "`provision status` shows the state of each host";
    refuse_restoring(site.facts)?;

    let through = site.facts.api_host.as_deref();
    let through =
        through.ok_or_else(|| Error::refused("no control plane answers; nothing was changed").hint(STATUS))?;
    let object = site.facts.nodes.require()?.named(&node.name).ok_or_else(|| {
        Error::refused("the host is not a node of the cluster; nothing was changed").on(&node.name).hint(STATUS)
    })?;
    Ok((through, object))
}

/// The marks of the turn name the version of the inventory, and would replace those of an upgrade.
fn refuse_unfinished_upgrade(site: &Site<'_>, object: &NodeObject) -> Result<()> {
    let version = site.inv.version_name();
    let is_other = object.marks.get(crate::cluster::kubeadm::UPGRADING_TO).is_some_and(|marked| *marked != version);
    if !is_other {
        return Ok(());
    }

    Err(Error::refused("the node is in an upgrade to another version than that of the inventory; nothing was changed")
        .on(&object.name)
        .hint("run this command with the inventory of that upgrade"))
}
