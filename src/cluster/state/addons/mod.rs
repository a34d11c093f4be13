//! The state of Helm releases, of manifests, and of the addons of kubeadm.

pub mod kubeadm_addons;
pub mod manifest_objects;
pub(crate) mod releases;
pub mod removal;
pub(super) mod workloads;
