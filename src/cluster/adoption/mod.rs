//! Describes a kubeadm cluster that provision did not install: as an inventory, and as a report of all differences to a
//! cluster of provision. Pure.

mod answers;
mod cluster;
mod containerd;
mod draft;
mod endpoint;
mod etcd;
mod files;
mod kubelets;
mod layout;
mod nodes;
mod report;
mod static_pods;
mod tree;
mod units;

pub use answers::{
    FoundCluster, FoundFile, FoundMember, FoundNode, Manifests, Nodes, cluster_probe, manifests, manifests_probe,
    node_probes,
};
pub use cluster::describe_cluster;
pub use draft::Draft;
pub use files::take_component_files;
pub use layout::normalize;
pub use nodes::describe_nodes;
pub use report::{Difference, Report, Verdict};
pub use static_pods::{compare_pods, take_arguments, take_patches};
