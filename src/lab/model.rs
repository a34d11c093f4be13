//! The options of a lab, and what was created for it.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::node::Os;

/// The options of a lab.
#[derive(Debug, Clone)]
pub struct LabOptions {
    /// The name: a DNS label.
    pub name: String,
    /// The number of control planes.
    pub control_planes: u8,
    /// The number of workers.
    pub workers: u8,
    /// The source of Kubernetes, see `Source::choose`.
    pub source: Option<String>,
    /// The endpoint mode: `haproxy`, `first-node` or `keepalived-haproxy`.
    pub endpoint: String,
    /// A file with more settings, which is merged into the inventory of the lab.
    pub with: Option<PathBuf>,
    /// An OCI layout with more images for the local upstream.
    pub images: Option<PathBuf>,
    /// The operating system of the nodes.
    pub os: Os,
    /// An image of the user for the nodes, in place of that of `os`.
    pub node_image: Option<String>,
    /// Whether the nodes are virtual machines and not containers.
    pub vm: bool,
}

impl LabOptions {
    /// The number of control planes when the user names none.
    #[must_use]
    pub fn default_control_planes(vm: bool) -> u8 {
        if vm { 1 } else { 3 }
    }

    /// The number of workers when the user names none.
    #[must_use]
    pub fn default_workers(vm: bool) -> u8 {
        if vm { 0 } else { 2 }
    }

    /// The nodes in the network with these first three octets. They have no host keys yet.
    pub(super) fn nodes(&self, prefix: &str) -> Vec<MadeNode> {
        let node = |name: String, role: &str, last_octet: u16| MadeNode {
            name,
            address: format!("{prefix}.{last_octet}"),
            role: role.to_owned(),
            host_key: String::new(),
        };
        let control_planes =
            (1..=self.control_planes).map(|n| node(format!("cp{n}"), "control-plane", 10 + u16::from(n)));
        let workers = (1..=self.workers).map(|n| node(format!("w{n}"), "worker", 100 + u16::from(n)));
        control_planes.chain(workers).collect()
    }
}

/// A node that was created.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct MadeNode {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) role: String,
    pub(super) host_key: String,
}

/// The parts of a lab that stay the same when its hosts get another version of Kubernetes.
pub struct Made {
    pub(super) nodes: Vec<MadeNode>,
    /// The path of the private SSH key.
    pub(super) key_file: String,
    /// The public key that verifies the signatures of the bundle.
    pub(super) signer: String,
}

impl Made {
    /// The first three octets of the network of the nodes.
    pub(super) fn prefix(&self) -> Option<&str> {
        Some(self.nodes.first()?.address.rsplit_once('.')?.0)
    }

    /// A free address for keepalived or kube-vip. This machine has the address .1, and the first node .11.
    pub(super) fn virtual_address(&self) -> Option<String> {
        self.prefix().map(|prefix| format!("{prefix}.10"))
    }

    /// The file with the key for Secrets, which is next to the key of SSH.
    pub(super) fn encryption_file(&self) -> PathBuf {
        Path::new(&self.key_file).with_file_name("encryption.yaml")
    }
}
