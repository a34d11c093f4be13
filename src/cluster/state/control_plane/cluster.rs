//! Probes that only a control plane can answer.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::Value;

use crate::cluster::api::items;
use crate::cluster::kubeadm::{self, EtcdHealth, EtcdStatus, Members, NodeObject, etcd_status};
use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};

/// The static pods of a control plane that have the version of Kubernetes.
pub(in crate::cluster::state) const COMPONENTS: [&str; 3] =
    ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];

/// The probe for all node objects, on a control plane.
#[must_use]
pub fn nodes_probe() -> Probe {
    Query::Nodes.probe(&[])
}

/// As [`nodes_probe`], for a list with at most the node of this name.
pub(crate) fn node_probe(name: &str) -> Probe {
    Query::Nodes.probe(&[name])
}

/// The answers to [`node_probe`] of each node, made of one answer to [`nodes_probe`].
pub(crate) fn answers_by_node(answer: &Answer) -> HashMap<String, Answer> {
    let nodes: Vec<SingleNode> = items(answer).unwrap_or_default();
    nodes.into_iter().map(|node| (node.name, node.answer)).collect()
}

#[derive(Deserialize)]
#[serde(from = "Value")]
struct SingleNode {
    name: String,
    answer: Answer,
}

impl From<Value> for SingleNode {
    fn from(item: Value) -> Self {
        let name = item["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        Self { name, answer: Answer::printed(format!(r#"{{"items":[{item}]}}"#)) }
    }
}

/// Reads the answer to [`nodes_probe`].
pub fn node_objects(answer: &Answer) -> Result<Vec<NodeObject>> {
    kubeadm::nodes(answer.output()?)
}

/// The node object of this name in the answer to [`nodes_probe`]. `None` also when the answer cannot be read.
pub(crate) fn node_object(answer: &Answer, name: &str) -> Option<NodeObject> {
    node_objects(answer).ok()?.into_iter().find(|node| node.name == name)
}

/// The probe for the members of etcd and their health, on a control plane.
#[must_use]
pub fn etcd_probe() -> Probe {
    Query::Etcd.probe(&[])
}

/// Reads the answer to [`etcd_probe`]. A member whose health is unknown is not healthy.
pub fn members_of_etcd(answer: &Answer) -> Result<Members> {
    Members::read(answer.output()?)
}

/// Reads the health of the members that have started from the answer to [`etcd_probe`]. The list is never empty.
pub fn health_of_etcd(answer: &Answer) -> Result<Vec<EtcdHealth>> {
    let line = answer.output()?.lines().filter(|line| !line.trim().is_empty()).nth(1);
    let all = line.map(kubeadm::etcd_health).transpose()?.filter(|all| !all.is_empty());
    all.ok_or_else(|| Error::failed("the answer lacks the health of the members"))
}

/// The probe whether the host's member of etcd runs and has a leader.
#[must_use]
pub fn etcd_quorum_probe() -> Probe {
    Query::EtcdQuorum.probe(&[])
}

/// The probe for all certificates of Kubernetes on a host, and those in the files `more`.
#[must_use]
pub fn certs_probe(more: &[&str]) -> Probe {
    Query::Certs.probe(more)
}

/// The probe for the API at the cluster's endpoint and for the members of etcd, on a control plane.
#[must_use]
pub fn cluster_status_probe() -> Probe {
    Query::ClusterStatus.probe(&[])
}

/// Reads the answer to [`cluster_status_probe`]: the answer of the endpoint (`ok` is healthy), and the members of etcd
/// that answered. `None` when the state of the endpoint is unknown.
#[must_use]
pub fn cluster_status(answer: &Answer) -> (Option<String>, Vec<EtcdStatus>) {
    let Ok(fields) = answer.fields() else { return (None, Vec::new()) };
    let answering = fields.optional("etcd").and_then(|json| etcd_status(&json).ok()).unwrap_or_default();
    (fields.text("endpoint").ok().map(str::to_owned), answering)
}

/// What kubectl and helm print when the API server or etcd does not answer: client-go's connection errors in
/// `k8s.io/kubectl/pkg/cmd/util/helpers.go`, reasons of `k8s.io/apimachinery/pkg/apis/meta/v1`, and helm's
/// `IsReachable`.
const NO_ANSWER: [&str; 8] = [
    "Unable to connect to the server",
    "The connection to the server",
    "Kubernetes cluster unreachable",
    "Client.Timeout exceeded",
    "Error from server (Timeout)",
    "Error from server (ServiceUnavailable)",
    "Error from server (TooManyRequests)",
    "etcdserver: ",
];

/// Whether the probe failed because the API server did not answer.
#[must_use]
pub fn is_unanswered(answer: &Answer) -> bool {
    reports_no_answer(answer.transcript().1)
}

/// Whether this error of kubectl or helm means that the API server did not answer.
#[must_use]
pub fn reports_no_answer(stderr: &str) -> bool {
    NO_ANSWER.iter().any(|words| stderr.contains(words))
}

/// The probe for the health of the control plane at this address, on that host.
#[must_use]
pub fn control_plane_probe(address: &str) -> Probe {
    Query::ControlPlane.probe(&[address])
}

/// The components of a control plane, each with its error (`ok` is healthy).
pub type ControlPlaneHealth = Vec<(String, String)>;

/// Reads the answer to [`control_plane_probe`].
pub fn control_plane_health(answer: &Answer) -> Result<ControlPlaneHealth> {
    let fields = answer.fields()?;
    COMPONENTS.iter().map(|name| Ok(((*name).to_owned(), fields.text(name)?.to_owned()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_server_timeout_is_distinguished_from_error_response() {
        let said =
            |stderr: &str| is_unanswered(&Answer::Shell { code: 1, stdout: String::new(), stderr: stderr.into() });
        for stderr in [
            "Unable to connect to the server: net/http: TLS handshake timeout",
            "The connection to the server 10.0.0.11:6443 was refused - did you specify the right host or port?",
            "Error from server (Timeout): the server was unable to return a response in the time allotted",
            "Error from server: etcdserver: request timed out",
            "Error: Kubernetes cluster unreachable: Get \"https://10.0.0.11:6443/version\": EOF",
        ] {
            assert!(said(stderr), "{stderr}");
        }
        for stderr in ["", "Error: release: not found", "Error from server (NotFound): configmaps \"x\" not found"] {
            assert!(!said(stderr), "{stderr}");
        }
        assert!(!is_unanswered(&Answer::Absent));
    }
}
