//! The state of a cluster that must be known before nodes are removed from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::gather::{gather, observe};
use crate::cluster::kubeadm::{Members, NodeObject};
use crate::cluster::state::{etcd_probe, members_of_etcd, node_objects, nodes_probe};
use crate::core::error::{Error, Result};
use crate::host::{Answer, Host, Probe, Query};
use crate::inventory::Inventory;

/// The state of a cluster from which nodes are removed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterState {
    /// The control plane that reported this state. It stays in the cluster.
    pub api_host: String,
    /// The nodes of the cluster.
    pub nodes: Vec<NodeObject>,
    /// The members of etcd; `None` when etcd is not on the control planes.
    pub members: Option<Members>,
    /// The hosts to remove that answer.
    pub answering: BTreeSet<String>,
    /// The nodes to remove whose kubelet answers. The condition Ready is not enough, because a node keeps it for a
    /// while after its host failed.
    pub kubelets: BTreeSet<String>,
}

impl ClusterState {
    /// Whether the inventory or the cluster has a node of this name.
    #[must_use]
    pub fn knows(&self, inv: &Inventory, name: &str) -> bool {
        inv.hosts.iter().any(|h| h.name == name) || self.has(name)
    }

    /// Whether the cluster has a node object or a member of etcd of this name.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.nodes.iter().any(|n| n.name == name) || self.members.as_ref().is_some_and(|m| m.of(name, None).is_some())
    }

    /// Whether the cluster has a control plane of this name, whether it runs or not.
    #[must_use]
    pub fn has_control_plane(&self, name: &str) -> bool {
        self.nodes.iter().any(|n| n.name == name && n.is_control_plane())
            || self.members.as_ref().is_some_and(|m| m.of(name, None).is_some())
    }
}

/// Returns the state of the cluster and of the nodes in `leaving`, from the first control plane of `stay` whose API and
/// etcd answer; `None` when no API answers.
///
/// Errors (`Refused`): an API server answers, but etcd answers on no control plane.
pub async fn cluster_state(
    stay: &Inventory,
    hosts: &BTreeMap<String, Arc<dyn Host>>,
    leaving: &[String],
    concurrency: usize,
) -> Result<Option<ClusterState>> {
    let facts = gather(stay, hosts, concurrency).await?;
    let has_members = stay.hosts.iter().any(|host| host.role.is_control_plane() && stay.has_member_on(host));
    let kubelet = |name: &String| Query::Kubelet.probe(&[name]);
    let asked: Vec<Probe> = [nodes_probe(), etcd_probe()].into_iter().chain(leaving.iter().map(kubelet)).collect();
    let ours = |name: &String| {
        facts.hosts.get(name).is_some_and(|h| h.state.admin_conf && h.state.claim.as_ref() == Some(&stay.cluster.name))
    };
    let planes: Vec<String> = stay.control_planes().into_iter().map(|n| n.name).filter(ours).collect();
    let questions = planes.iter().map(|name| (name.clone(), asked.clone())).collect();
    let answers = observe(hosts, &questions, concurrency).await?;
    let said = |host: &String, probe: &Probe| answers.get(host).and_then(|a| a.get(probe)).unwrap_or(&Answer::Absent);
    let mut without_etcd = None;
    for api_host in planes {
        let Ok(nodes) = node_objects(said(&api_host, &nodes_probe())) else { continue };
        let members = members_of_etcd(said(&api_host, &etcd_probe())).ok().filter(|_| has_members);
        if has_members && members.is_none() {
            without_etcd = Some(api_host);
            continue;
        }
        let kubelets = leaving.iter().filter(|n| said(&api_host, &kubelet(n)).output().is_ok()).cloned().collect();
        let answering = leaving.iter().filter(|n| hosts.contains_key(*n)).cloned().collect();
        return Ok(Some(ClusterState { api_host, nodes, members, answering, kubelets }));
    }
    without_etcd.map_or(Ok(None), |host| {
        Err(Error::refused(
            "etcd does not answer, so provision cannot check whether it keeps its quorum without a member",
        )
        .on(host)
        .hint("repair etcd first: see `provision status` and `journalctl -u kubelet`"))
    })
}
