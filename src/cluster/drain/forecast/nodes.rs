//! The nodes on which evicted pods could start.

use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;

use super::scope::Scope;
use crate::bundle::thousandths;
use crate::cluster::api::{Api, Condition, Metadata, NodeSelector, Pod, Requests, Resource, Taint};
use crate::cluster::kubeadm::{CORDONED_BY, MARK_PREFIX};
use crate::core::error::Result;
use crate::inventory::Inventory;

/// The default of `nodeStatusMaxImages`: a kubelet reports only its largest images.
const REPORTED_IMAGES: usize = 50;

#[derive(Deserialize)]
pub(super) struct Node {
    pub metadata: Metadata,
    #[serde(default)]
    spec: NodeSpec,
    #[serde(default)]
    status: NodeStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeSpec {
    unschedulable: bool,
    taints: Vec<Taint>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeStatus {
    conditions: Vec<Condition>,
    allocatable: BTreeMap<String, String>,
    images: Vec<NodeImage>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeImage {
    names: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Volume {
    spec: VolumeSpec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeSpec {
    claim_ref: Option<Claim>,
    node_affinity: VolumeAffinity,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeAffinity {
    required: Option<NodeSelector>,
}

#[derive(Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
struct Claim {
    namespace: String,
    name: String,
}

impl Node {
    /// A cordon of provision ends with the turn of the node.
    fn accepts_pods(&self) -> bool {
        let is_in_turn = self.metadata.annotations.contains_key(&format!("{MARK_PREFIX}{CORDONED_BY}"));
        let is_ready = self.status.conditions.iter().any(|condition| condition.is("Ready", "True"));
        is_ready && (!self.spec.unschedulable || is_in_turn)
    }

    pub(super) fn matches(&self, pod: &Pod) -> bool {
        pod.placement.allows(&self.metadata, &self.spec.taints)
    }

    pub(super) fn allocatable(&self) -> Requests {
        self.status.allocatable.iter().filter_map(|(name, amount)| Some((name.clone(), thousandths(amount)?))).collect()
    }

    pub(super) fn images(&self) -> impl Iterator<Item = &String> {
        self.status.images.iter().flat_map(|image| &image.names).flatten()
    }

    pub(super) fn reports_all_images(&self) -> bool {
        (1..REPORTED_IMAGES).contains(&self.status.images.len())
    }
}

/// The nodes that accept pods after the change, and the volumes that only some nodes reach.
pub(super) struct Targets {
    pub nodes: Vec<Node>,
    volumes: HashMap<Claim, NodeSelector>,
}

impl Targets {
    pub(super) async fn read(api: Api<'_>, inv: &Inventory, scope: &Scope, pods: &[Pod]) -> Result<Self> {
        let mut nodes: Vec<Node> = api.list(&Resource::NODES.all()).await?;
        nodes.retain(|node| {
            let name = &node.metadata.name;
            let is_held = node.spec.unschedulable && inv.skips(name);
            node.accepts_pods() && !is_held && !scope.leaving.contains(name)
        });

        let mut volumes = HashMap::new();
        if pods.iter().any(|pod| !pod.claims.is_empty() && scope.evicts(pod)) {
            let all: Vec<Volume> = api.list(&Resource::PERSISTENT_VOLUMES.all()).await?;
            volumes.extend(all.into_iter().filter_map(|one| one.spec.claim_ref.zip(one.spec.node_affinity.required)));
        }
        Ok(Self { nodes, volumes })
    }

    /// The test whether the selectors, the tolerations and the volumes of the pod allow a node.
    pub(super) fn allowed_for<'a>(&'a self, pod: &'a Pod) -> impl Fn(&Node) -> bool + 'a {
        let claims = pod.claims.iter().map(|name| Claim { namespace: pod.namespace.clone(), name: name.clone() });
        let ties: Vec<&NodeSelector> = claims.filter_map(|claim| self.volumes.get(&claim)).collect();
        move |node| node.matches(pod) && ties.iter().all(|tie| tie.matches(&node.metadata))
    }
}
