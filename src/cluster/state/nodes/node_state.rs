//! Whether a host is a member of a cluster, of which one, and whether its join is complete.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use x509_parser::pem::Pem;

use crate::core::Digest;
use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};

/// The answer of the node-state probe.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeState {
    /// `/etc/kubernetes/kubelet.conf` exists.
    pub kubelet_conf: bool,
    /// `/etc/kubernetes/bootstrap-kubelet.conf` exists: a join has started and not ended.
    pub bootstrap_conf: bool,
    /// `/etc/kubernetes/admin.conf` exists.
    pub admin_conf: bool,
    /// `/var/lib/etcd` has data of a member.
    pub etcd_data: bool,
    /// The components whose static pod manifests of kubeadm exist.
    pub manifests: Vec<String>,
    /// The digests of the cluster CAs that the host trusts: one, or two during a rotation.
    pub ca: Vec<Digest>,
    /// The name of the CA whose rotation has started and not ended.
    #[serde(default)]
    pub rotation: Option<String>,
    /// A restore of etcd has started here and not ended.
    #[serde(default)]
    pub restoring: bool,
    /// That restore is a part of `etcd recover`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovering: bool,
    /// The renewal of expired certificates has started here, and not all components of the node use the new ones yet.
    #[serde(default)]
    pub renewing: bool,
    /// `cluster stop` has stopped the cluster, or begun to.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// The file with the client certificate of the kubelet and its key is gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost_certificate: bool,
    /// The name of the cluster to which `provision` assigned this host.
    pub claim: Option<String>,
    /// The serial number of the newest bundle that the cluster has used; 0 when the host records none.
    #[serde(default)]
    pub bundle: u64,
    /// The file exists that records a complete join.
    pub joined: bool,
    /// The name of the transient unit that runs kubeadm init or join now.
    pub running: Option<String>,
    /// `kubeadm upgrade` runs now.
    #[serde(default)]
    pub upgrading: bool,
    /// Whether the node object exists. `None` when the API did not answer.
    pub node: Option<bool>,
    /// The node object has the label of a control plane.
    pub control_plane_label: bool,
}

/// The probe for the state of a host whose node object is `node`.
#[must_use]
pub fn node_state_probe(node: &str) -> Probe {
    Query::NodeState.probe(&[node])
}

/// As [`node_state_probe`], without the node object, so that it does not wait for the API.
#[must_use]
pub fn local_state_probe() -> Probe {
    node_state_probe("")
}

/// Reads the answer to [`node_state_probe`].
pub fn node_state(answer: &Answer) -> Result<NodeState> {
    let fields = answer.fields()?;
    Ok(NodeState {
        kubelet_conf: fields.flag("kubelet_conf")?,
        bootstrap_conf: fields.flag("bootstrap_conf")?,
        admin_conf: fields.flag("admin_conf")?,
        etcd_data: fields.flag("etcd_data")?,
        manifests: fields.list("manifests")?,
        ca: fields.optional("ca").map_or_else(Vec::new, |text| authorities(&text)),
        rotation: fields.optional("rotation"),
        restoring: fields.has("restoring", "yes"),
        recovering: fields.has("recovering", "yes"),
        renewing: fields.has("renewing", "yes"),
        stopped: fields.has("stopped", "yes"),
        lost_certificate: fields.has("lost_certificate", "yes"),
        claim: fields.optional("claim"),
        bundle: fields.parsed("bundle").unwrap_or(0),
        joined: fields.flag("joined")?,
        running: fields.optional("running"),
        upgrading: fields.has("upgrading", "yes"),
        node: fields.flag("node").ok(),
        control_plane_label: fields.has("role", "control-plane"),
    })
}

/// The digest of each certificate in a file. A file without a readable certificate counts with its own
/// digest, so that it is not taken for missing and matches no other host.
#[must_use]
pub fn ca_digests(file: &[u8]) -> Vec<Digest> {
    let all: Vec<Digest> = Pem::iter_from_buffer(file).flatten().map(|block| Digest::of(&block.contents)).collect();
    if all.is_empty() { vec![Digest::of(file)] } else { all }
}

/// The digests of the CAs in a file that comes in base64.
fn authorities(text: &str) -> Vec<Digest> {
    ca_digests(&STANDARD.decode(text).unwrap_or_else(|_| text.into()))
}

/// The relation of a host to the cluster of the inventory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Membership {
    /// The host has no files of a cluster.
    Absent,
    /// An init or join of provision is running, or has failed. provision waits for it, or clears the host and starts
    /// again.
    Partial(String),
    /// A complete member.
    Member,
    /// The host was a complete member, but the API does not confirm that now. `apply` never resets such a host.
    Down(String),
    /// The host belongs to another cluster or to another tool.
    Foreign(String),
}

/// Returns whether the API lists the host's node and kubeadm has finished on it. kubeadm labels a control plane last.
pub(crate) fn is_complete(state: &NodeState, control_plane: bool) -> bool {
    let components = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];
    let has = |name: &&str| state.manifests.iter().any(|m| m == name);
    state.node == Some(true)
        && state.running.is_none()
        && state.kubelet_conf
        && !state.bootstrap_conf
        && (!control_plane || (state.control_plane_label && components.iter().all(has)))
}

/// Derives the membership of a host of `cluster` from its state. `stacked` is true when control planes run etcd.
///
/// A host that was once a complete member (`joined`) is never `Partial`, because partial hosts are reset. A reset while
/// the whole cluster is down would destroy its data.
#[must_use]
pub fn membership(state: &NodeState, cluster: &str, control_plane: bool, stacked: bool) -> Membership {
    let traces = state.kubelet_conf
        || state.bootstrap_conf
        || state.admin_conf
        // Any other etcd is the site's, and outlasts a reset.
        || state.etcd_data && stacked && control_plane
        || state.manifests.iter().any(|name| stacked || name != "etcd")
        || !state.ca.is_empty();
    match &state.claim {
        Some(claim) if claim != cluster => {
            return Membership::Foreign(format!("it belongs to cluster `{claim}` of provision"));
        }
        None if traces => {
            return Membership::Foreign(
                "it has Kubernetes configuration under /etc/kubernetes or /var/lib/etcd that provision did not create"
                    .into(),
            );
        }
        _ => {}
    }
    if let Some(unit) = &state.running {
        return Membership::Partial(format!("{unit} is running"));
    }
    if !traces {
        return Membership::Absent;
    }
    let wanted: &[&str] = if stacked {
        &["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"]
    } else {
        &["kube-apiserver", "kube-controller-manager", "kube-scheduler"]
    };
    let missing: Vec<&str> = wanted.iter().copied().filter(|w| !state.manifests.iter().any(|m| m == w)).collect();
    let whole = state.kubelet_conf
        && !state.bootstrap_conf
        && (!control_plane || (missing.is_empty() && state.control_plane_label));
    match (state.node, state.joined) {
        (Some(true), true) => Membership::Member,
        (Some(true), false) if whole => Membership::Member,
        (Some(true), false) => Membership::Partial("its node object exists, but kubeadm did not finish".into()),
        (Some(false), true) => Membership::Down("it was a member, but its node object is missing".into()),
        (Some(false), false) => Membership::Partial("kubeadm wrote its files, but there is no node object".into()),
        (None, true) => Membership::Down("it was a member, but the API does not answer it".into()),
        (None, false) => Membership::Partial("kubeadm started, but the API does not answer".into()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn complete_member() -> NodeState {
        NodeState {
            kubelet_conf: true,
            admin_conf: true,
            etcd_data: true,
            manifests: ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"].map(String::from).into(),
            ca: vec![Digest::of(b"aa")],
            claim: Some("lab".into()),
            node: Some(true),
            control_plane_label: true,
            ..NodeState::default()
        }
    }

    #[test]
    fn only_fully_joined_node_is_complete() {
        assert!(is_complete(&complete_member(), true) && is_complete(&complete_member(), false));
        for half in [
            NodeState { control_plane_label: false, ..complete_member() },
            NodeState { node: None, ..complete_member() },
            NodeState { bootstrap_conf: true, ..complete_member() },
            NodeState { manifests: vec!["etcd".into()], ..complete_member() },
        ] {
            assert!(!is_complete(&half, true), "{half:?}");
        }
    }

    #[test]
    fn membership_distinguishes_absent_partial_down_and_foreign_nodes() {
        assert_eq!(membership(&NodeState::default(), "lab", true, true), Membership::Absent);
        assert_eq!(membership(&complete_member(), "lab", true, true), Membership::Member);
        let foreign = NodeState { claim: None, ..complete_member() };
        assert!(matches!(membership(&foreign, "lab", true, true), Membership::Foreign(_)));
        assert!(matches!(membership(&complete_member(), "other", true, true), Membership::Foreign(_)));
        let half = NodeState { control_plane_label: false, ..complete_member() };
        assert!(matches!(membership(&half, "lab", true, true), Membership::Partial(_)));
        let down = NodeState { node: None, joined: true, ..complete_member() };
        assert!(matches!(membership(&down, "lab", true, true), Membership::Down(_)));
    }

    proptest! {
        #[test]
        fn node_that_has_joined_is_never_partial(
            kubelet_conf: bool, bootstrap_conf: bool, admin_conf: bool, etcd_data: bool, label: bool,
            node in proptest::option::of(any::<bool>()), control_plane: bool,
        ) {
            let state = NodeState {
                kubelet_conf, bootstrap_conf, admin_conf, etcd_data, node, control_plane_label: label,
                joined: true, claim: Some("lab".into()), ..NodeState::default()
            };
            let membership = membership(&state, "lab", control_plane, true);
            prop_assert!(!matches!(membership, Membership::Partial(_)));
        }
    }
}
