//! The nodes on which evicted pods could start.

use std::collections::{BTreeSet, HashMap};

use serde::Deserialize;

use crate::cluster::api::{Api, Metadata, Node, NodeSelector, Pod, Resource, devices_of_drivers};
use crate::cluster::kubeadm::{CORDONED_BY, MARK_PREFIX};
use crate::core::error::Result;
use crate::inventory::Inventory;

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Volume {
    metadata: Option<Metadata>,
    spec: VolumeSpec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeSpec {
    claim_ref: Option<Claim>,
    node_affinity: VolumeAffinity,
    host_path: Option<HostPath>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HostPath {
    path: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeAffinity {
    required: Option<NodeSelector>,
}

#[derive(Clone, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
struct Claim {
    namespace: String,
    name: String,
}

/// The resource of a device plugin that was removed stays in the node object, with the amount 0.
fn offers(node: &Node, resource: &str) -> bool {
    node.status.allocatable.get(resource).is_some_and(|amount| amount != "0")
}

/// A cordon of provision ends with the turn of the node.
fn accepts_pods(node: &Node) -> bool {
    let is_in_turn = node.metadata.annotations.contains_key(&format!("{MARK_PREFIX}{CORDONED_BY}"));
    node.is_ready() && (!node.spec.unschedulable || is_in_turn)
}

/// The nodes of the cluster, and the volumes that only some nodes reach.
pub struct Targets {
    /// Those that accept pods after the change.
    pub nodes: Vec<Node>,
    others: Vec<Node>,
    volumes: HashMap<Claim, NodeSelector>,
    /// The volumes that are a directory of whichever node their pod has.
    host_paths: HashMap<Claim, String>,
    /// The names of all volumes.
    names: HashMap<Claim, String>,
}

impl Targets {
    /// Reads the nodes, and the volumes if one of the pods `evicted` has a claim.
    pub async fn read(api: Api<'_>, inv: &Inventory, leaving: &BTreeSet<String>, evicted: &[&Pod]) -> Result<Self> {
        let all: Vec<Node> = api.list(&Resource::NODES.all()).await?;
        let (nodes, others) = all.into_iter().partition(|node: &Node| {
            let name = &node.metadata.name;
            let is_held = node.spec.unschedulable && inv.skips(name);
            accepts_pods(node) && !is_held && !leaving.contains(name)
        });

        let mut targets =
            Self { nodes, others, volumes: HashMap::new(), host_paths: HashMap::new(), names: HashMap::new() };
        targets.add_devices_of_drivers(api, evicted).await?;
        if evicted.iter().any(|pod| !pod.claims.is_empty()) {
            for Volume { metadata, spec } in api.list(&Resource::PERSISTENT_VOLUMES.all()).await? {
                targets.names.extend(spec.claim_ref.clone().zip(metadata.map(|metadata| metadata.name)));
                match (spec.claim_ref, spec.node_affinity.required, spec.host_path) {
                    (Some(claim), Some(nodes), _) => _ = targets.volumes.insert(claim, nodes),
                    (Some(claim), None, Some(HostPath { path })) => _ = targets.host_paths.insert(claim, path),
                    _ => {}
                }
            }
        }
        Ok(targets)
    }

    /// A pod that runs with an extended resource which its node does not report has it from a driver of DRA. Each node then
    /// counts as offering as many of it as that driver has devices there.
    async fn add_devices_of_drivers(&mut self, api: Api<'_>, evicted: &[&Pod]) -> Result<()> {
        let mut unreported: BTreeSet<(&String, &String)> = BTreeSet::new();
        for pod in evicted {
            let is_missing = |name: &&String| {
                name.contains('/') && self.all().any(|own| own.metadata.name == pod.node && !offers(own, name))
            };
            unreported.extend(pod.requests.keys().filter(is_missing).map(|name| (&pod.node, name)));
        }
        if unreported.is_empty() {
            return Ok(());
        }

        let mut drivers = HashMap::new();
        for node in self.all() {
            drivers.insert(node.metadata.name.clone(), devices_of_drivers(api, &node.metadata.name).await?);
        }
        for (holder, resource) in unreported {
            for node in self.nodes.iter_mut().filter(|node| !offers(node, resource)) {
                let same =
                    drivers[&node.metadata.name].iter().filter(|(driver, _)| drivers[holder].contains_key(*driver));
                node.status
                    .allocatable
                    .insert(resource.clone(), same.map(|(_, count)| count).sum::<usize>().to_string());
            }
        }
        Ok(())
    }

    /// The test whether the selectors, the tolerations and the volumes of the pod allow a node.
    pub fn allowed_for<'a>(&'a self, pod: &'a Pod) -> impl Fn(&Node) -> bool + 'a {
        let ties = self.ties(pod);
        move |node| node.matches(pod) && ties.iter().all(|tie| tie.matches(&node.metadata))
    }

    /// All nodes, whether they accept pods or not.
    pub fn all(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().chain(&self.others)
    }

    /// Whether the cluster reports this node as not Ready.
    pub fn is_down(&self, node: &str) -> bool {
        self.all().any(|one| one.metadata.name == node && !one.is_ready())
    }

    /// Whether the pod may run on no other node, even if all nodes were healthy and schedulable.
    pub fn is_tied(&self, pod: &Pod) -> bool {
        self.ever_allowed(pod).all(|node| node.metadata.name == pod.node)
    }

    /// Whether the pod may run on this node when that is healthy and schedulable.
    pub fn suits(&self, node: &str, pod: &Pod) -> bool {
        self.ever_allowed(pod).any(|allowed| allowed.metadata.name == node)
    }

    /// The paths of the pod's volumes that do not follow it to another node.
    pub fn host_paths_of_claims<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = &'a String> {
        claims(pod).filter_map(|claim| self.host_paths.get(&claim))
    }

    /// The names of the pod's persistent volumes.
    pub fn volumes_of<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = &'a String> {
        claims(pod).filter_map(|claim| self.names.get(&claim))
    }

    fn ever_allowed<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = &'a Node> {
        let ties = self.ties(pod);
        self.all().filter(move |node| {
            pod.placement.allows_when_healthy(&node.metadata, &node.spec.taints)
                && ties.iter().all(|tie| tie.matches(&node.metadata))
        })
    }

    fn ties(&self, pod: &Pod) -> Vec<&NodeSelector> {
        claims(pod).filter_map(|claim| self.volumes.get(&claim)).collect()
    }
}

fn claims(pod: &Pod) -> impl Iterator<Item = Claim> {
    pod.claims.iter().map(|name| Claim { namespace: pod.namespace.clone(), name: name.clone() })
}
