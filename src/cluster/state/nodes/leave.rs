//! Checks how far a node has left the cluster.

use std::net::IpAddr;

use crate::cluster::api::{Pod, items};
use crate::cluster::kubeadm::{DISTURBED, LEAVING, names_endpoint};
use crate::cluster::state::{members_of_etcd, node_objects};
use crate::host::{Answer, Probe, Query};

/// The probe for kubeadm's ClusterStatus, on a control plane. kubeadm before 1.22 keeps the endpoints of all control
/// planes there.
#[must_use]
pub fn kubeadm_status_probe() -> Probe {
    Query::KubeadmStatus.probe(&[])
}

/// The answer to [`kubeadm_status_probe`]. Empty when kubeadm keeps no ClusterStatus, `None` when the probe failed.
#[must_use]
pub(crate) fn kubeadm_status(answer: &Answer) -> Option<&str> {
    answer.output().ok()
}

/// Whether the node is cordoned and its applications are back, or it has no node object. A pod that tolerates the cordon
/// may have returned to it.
pub(crate) fn is_evacuated(answers: &[Answer], name: &str) -> bool {
    let [nodes, pods] = answers else { return false };
    node_objects(nodes).is_ok_and(|nodes| match nodes.iter().find(|n| n.name == name) {
        None => true,
        Some(node) => {
            node.unschedulable
                && node.marks.contains_key(LEAVING)
                && !node.marks.contains_key(DISTURBED)
                && items::<Pod>(pods)
                    .is_ok_and(|pods| pods.iter().all(|pod| !pod.is_evicted() || pod.placement.tolerates_cordon()))
        }
    })
}

/// Whether etcd has no member of the node, and all members in `healthy` are healthy.
pub(crate) fn has_left_etcd(answer: &Answer, node: &str, address: Option<IpAddr>, healthy: &[String]) -> bool {
    members_of_etcd(answer).is_ok_and(|members| {
        members.of(node, address).is_none() && healthy.iter().all(|name| members.names(true).any(|n| n == name))
    })
}

/// Whether the cluster has no node object, no pods and no ClusterStatus endpoint of the node.
pub(crate) fn is_forgotten(answers: &[Answer], name: &str) -> bool {
    let [nodes, pods, status] = answers else {
        return false;
    };
    node_objects(nodes).is_ok_and(|nodes| !nodes.iter().any(|n| n.name == name))
        && items::<Pod>(pods).is_ok_and(|pods| pods.is_empty())
        && kubeadm_status(status).is_some_and(|status| !names_endpoint(status, name))
}
