//! Checks how far a node has left the cluster.

use std::net::IpAddr;

use super::upgrade::movable_pods;
use crate::cluster::kubeadm::{self, LEAVING, Members, names_endpoint};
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
    match answer {
        Answer::Shell { code: 0, stdout, .. } => Some(stdout),
        _ => None,
    }
}

/// Whether the node is cordoned and has no pods left to evict, or has no node object.
pub(crate) fn is_evacuated(answers: &[Answer], name: &str) -> bool {
    let [Answer::Shell { code: 0, stdout, .. }, pods] = answers else { return false };
    kubeadm::nodes(stdout).is_ok_and(|nodes| match nodes.iter().find(|n| n.name == name) {
        None => true,
        Some(node) => {
            node.unschedulable
                && node.marks.contains_key(LEAVING)
                && movable_pods(pods).is_some_and(|pods| pods.is_empty())
        }
    })
}

/// Whether etcd has no member of the node, and all members in `healthy` are healthy.
pub(crate) fn has_left_etcd(answer: &Answer, node: &str, address: Option<IpAddr>, healthy: &[String]) -> bool {
    let Answer::Shell { code: 0, stdout, .. } = answer else { return false };
    Members::read(stdout).is_ok_and(|members| {
        members.of(node, address).is_none() && healthy.iter().all(|name| members.names(true).any(|n| n == name))
    })
}

/// Whether the cluster has no node object, no pods and no ClusterStatus endpoint of the node.
pub(crate) fn is_forgotten(answers: &[Answer], name: &str) -> bool {
    let [Answer::Shell { code: 0, stdout, .. }, Answer::Shell { code: 0, stdout: pods, .. }, status] = answers else {
        return false;
    };
    kubeadm::nodes(stdout).is_ok_and(|nodes| !nodes.iter().any(|n| n.name == name))
        && pods.trim().is_empty()
        && kubeadm_status(status).is_some_and(|status| !names_endpoint(status, name))
}
