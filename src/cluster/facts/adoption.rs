//! Whether `apply` takes a host over from a kubeadm cluster that provision did not install. Pure.

use crate::cluster::state::NodeState;
use crate::core::Digest;
use crate::core::node_paths::{CONTAINERD_CONFIG, CONTAINERD_UNIT};
use crate::host::{Answer, Probe};
use crate::inventory::{Inventory, Node};

/// Exists from the first change of an adopted host until it has passed its gate.
pub const ADOPTING_FILE: &str = "/etc/provision/adopting";

/// The CA, and the files whose settings an adoption replaces by those of the inventory.
const REVIEWED: [&str; 16] = [
    "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/manifests/etcd.yaml",
    "/etc/kubernetes/manifests/kube-apiserver.yaml",
    "/etc/kubernetes/manifests/kube-controller-manager.yaml",
    "/etc/kubernetes/manifests/kube-scheduler.yaml",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/kubeadm-flags.env",
    "/etc/default/kubelet",
    "/etc/sysconfig/kubelet",
    "/etc/kubernetes/kubelet-config.yaml",
    "/etc/systemd/system/kubelet.service",
    "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf",
    CONTAINERD_CONFIG,
    CONTAINERD_UNIT,
    "/etc/etcd.env",
    "/etc/kubernetes/kubelet.env",
];
/// How many of them the digest covers in an inventory of a release before 0.9.
const REVIEWED_BEFORE: usize = 14;

/// How far the adoption of a host is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Adoption {
    /// The host is not to be adopted, or its adoption is complete.
    #[default]
    None,
    /// The inventory allows the adoption, and the host is as `provision adopt` read it.
    Reviewed,
    /// The inventory allows the adoption, but the host has other files than `provision adopt` read.
    Changed,
    /// provision has changed the host, and the host has not passed its gate yet.
    Begun,
}

impl Adoption {
    /// `answer` returns the answers to [`adoption_probes`].
    pub(super) fn read<'a>(
        inv: &Inventory,
        node: &Node,
        state: &NodeState,
        answer: impl Fn(&Probe) -> &'a Answer,
    ) -> Self {
        if state.claim.is_some() {
            return if *answer(&Probe::File(ADOPTING_FILE.into())) == Answer::Absent {
                Self::None
            } else {
                Self::Begun
            };
        }
        let of_first = |count: usize| fingerprint(fingerprint_probes().iter().take(count).map(&answer));
        let is_edited = |(path, copied): (&String, &String)| match answer(&Probe::File(path.clone())) {
            // A link has no digest.
            Answer::File(file) => file.digest.as_ref().is_some_and(|digest| digest.to_string() != *copied),
            _ => true,
        };
        match inv.adopt.get(&node.name).filter(|_| state.kubelet_conf) {
            Some(_) if copied_files(inv, node).any(is_edited) => Self::Changed,
            Some(digest) if [REVIEWED.len(), REVIEWED_BEFORE].map(of_first).contains(digest) => Self::Reviewed,
            Some(_) => Self::Changed,
            None => Self::None,
        }
    }

    /// Whether the next plan has the steps that take the host over.
    #[must_use]
    pub fn is_pending(self) -> bool {
        matches!(self, Self::Reviewed | Self::Begun)
    }

    /// The state from which the membership follows. A host that is adopted counts as joined, so that no plan resets it.
    pub(super) fn state(self, state: &NodeState, cluster: &str) -> NodeState {
        let mut state = state.clone();
        if self == Self::Reviewed {
            (state.claim, state.joined) = (Some(cluster.to_owned()), true);
        }
        state
    }
}

/// The probes for [`Adoption::read`].
pub(super) fn adoption_probes(inv: &Inventory, node: &Node) -> Vec<Probe> {
    let reviewed = if inv.adopt.contains_key(&node.name) { fingerprint_probes() } else { Vec::new() };
    let copied = copied_files(inv, node).map(|(path, _)| Probe::File(path.clone())).collect();
    [vec![Probe::File(ADOPTING_FILE.into())], reviewed, copied].concat()
}

/// The path and the digest of each file that `provision adopt` copied from the node.
fn copied_files<'a>(inv: &'a Inventory, node: &Node) -> impl Iterator<Item = (&'a String, &'a String)> {
    inv.adopt_files.get(&node.name).into_iter().flatten()
}

/// The probes for [`fingerprint`].
#[must_use]
pub fn fingerprint_probes() -> Vec<Probe> {
    REVIEWED.map(|path| Probe::File(path.into())).into()
}

/// The value of a host in `[adopt]`, from the answers to [`fingerprint_probes`].
pub fn fingerprint<'a>(answers: impl IntoIterator<Item = &'a Answer>) -> String {
    let line = |answer: &Answer| match answer {
        Answer::File(file) => {
            format!("{} {}\n", file.digest.as_ref().map_or("", Digest::hex), file.target.as_deref().unwrap_or_default())
        }
        _ => "absent\n".into(),
    };
    Digest::of(answers.into_iter().map(line).collect::<String>().as_bytes()).to_string()
}
