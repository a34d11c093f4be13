//! Probes that only a control plane can answer.

use crate::cluster::kubeadm::{EtcdStatus, etcd_status};
use crate::host::{Answer, Probe, Query};

/// The probe for all node objects (`kubectl get nodes -o json`), on a control plane.
#[must_use]
pub fn nodes_probe() -> Probe {
    Query::Nodes.probe(&[])
}

/// The probe for the members of etcd and their health, on a control plane.
#[must_use]
pub fn etcd_probe() -> Probe {
    Query::Etcd.probe(&[])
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

/// Reads the answer to [`cluster_status_probe`]: the answer of the endpoint (`ok` is healthy), and the members of etcd.
#[must_use]
pub fn cluster_status(answer: &Answer) -> (Option<String>, Vec<EtcdStatus>) {
    let Answer::Shell { stdout, .. } = answer else {
        return (None, Vec::new());
    };
    let of = |key: &str| stdout.lines().find_map(|l| l.strip_prefix(key)?.strip_prefix('='));
    (of("endpoint").map(str::to_owned), of("etcd").and_then(|json| etcd_status(json).ok()).unwrap_or_default())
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
    matches!(answer, Answer::Shell { stderr, .. } if NO_ANSWER.iter().any(|words| stderr.contains(words)))
}

/// The probe for the health of the control plane at this address, on that host.
#[must_use]
pub fn control_plane_probe(address: &str) -> Probe {
    Query::ControlPlane.probe(&[address])
}

/// The components of a control plane, each with its error (`ok` is healthy).
pub type ControlPlaneHealth = Vec<(String, String)>;

/// Reads the answer to [`control_plane_probe`]. `None` when it lists no component.
#[must_use]
pub fn control_plane_health(answer: &Answer) -> Option<ControlPlaneHealth> {
    let Answer::Shell { stdout, .. } = answer else {
        return None;
    };
    let parts: ControlPlaneHealth =
        stdout.lines().filter_map(|l| l.split_once('=')).map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
    (!parts.is_empty()).then_some(parts)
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
