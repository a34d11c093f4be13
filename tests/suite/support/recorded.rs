//! The probes of a real cluster that are recorded, and their hosts. `@cp1` is replaced by the address of that host.

pub mod shape;

use provision::host::Query;

/// Host, probe and arguments.
pub const RECORDED: [(&str, Query, &[&str]); 11] = [
    ("cp1", Query::ClusterSettings, &["kubelet-config"]),
    ("cp1", Query::ClusterStatus, &[]),
    ("cp1", Query::ControlPlane, &["@cp1"]),
    ("cp1", Query::Dns, &[]),
    ("cp1", Query::Etcd, &[]),
    ("cp1", Query::NodeState, &["cp1"]),
    ("cp1", Query::Nodes, &[]),
    ("cp1", Query::StaticPods, &["cp1"]),
    ("cp1", Query::Upgrade, &[]),
    ("w1", Query::NodeState, &["w1"]),
    ("w1", Query::Upgrade, &[]),
];

/// The name of the file that contains the answer.
pub fn file(host: &str, probe: &str) -> String {
    format!("{host}-{probe}.txt")
}
