//! Reads the certificates of a node.

use std::collections::BTreeMap;

use crate::action::execute::Context;
use crate::cluster::kubeadm::{Certificate, Expired, certificates, expired, pem_blocks};
use crate::cluster::state::certs_probe;
use crate::core::error::{Error, Result};
use crate::core::node_paths::RENEWING;
use crate::host::{Answer, Probe};

/// The certificates of one node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct NodeState {
    /// All certificates of Kubernetes.
    pub(super) all: Vec<Certificate>,
    /// The expired ones.
    pub(super) expired: Vec<Expired>,
    /// The expired client certificates of the kubelet in DER, by file.
    pub(super) kubelet: BTreeMap<String, Vec<u8>>,
    /// Whether a renewal started on this node and did not end.
    pub(super) begun: bool,
}

/// Probes a node. `now` is the time of its clock in seconds since the epoch.
pub(super) async fn read_node(ctx: &Context, host: &str, now: i64) -> Result<NodeState> {
    let answers = ctx.host(host)?.probe(&[certs_probe(&[]), Probe::File(RENEWING.into())]).await?;
    read(&answers, now).map_err(|e| e.on(host))
}

fn read(answers: &[Answer], now: i64) -> Result<NodeState> {
    let failed = || Error::failed("failed to read the certificates");
    let [found, begun] = answers else { return Err(failed()) };
    let stdout = found.output().map_err(|e| failed().source(e))?;
    let all = certificates(stdout)?;
    let expired = expired(&all, now);
    let mut kubelet = BTreeMap::new();
    for (path, block) in pem_blocks(stdout)? {
        if expired.iter().any(|e| e.is_of_kubelet() && e.path == path) {
            kubelet.entry(path).or_insert(block.contents);
        }
    }
    Ok(NodeState { all, expired, kubelet, begun: matches!(begun, Answer::File(_)) })
}
