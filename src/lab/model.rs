//! The options of a lab, and what was created for it.

use std::path::{Path, PathBuf};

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
    /// Whether the nodes are virtual machines and not containers.
    pub vm: bool,
}

/// A node that was created.
pub(super) struct MadeNode {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) role: &'static str,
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
    /// The file with the key for Secrets, which is next to the key of SSH.
    pub(super) fn encryption_file(&self) -> PathBuf {
        Path::new(&self.key_file).with_file_name("encryption.yaml")
    }
}
