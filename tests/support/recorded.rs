//! The probes of a real cluster that are recorded, and their hosts. `@cp1` is replaced by the address of that host.

pub mod shape;

/// Host, probe and arguments.
pub const RECORDED: [(&str, &str, &[&str]); 11] = [
    ("cp1", "cluster-settings", &["kubelet-config"]),
    ("cp1", "cluster-status", &[]),
    ("cp1", "control-plane", &["@cp1"]),
    ("cp1", "dns", &[]),
    ("cp1", "etcd", &[]),
    ("cp1", "node-state", &["cp1"]),
    ("cp1", "nodes", &[]),
    ("cp1", "static-pods", &["cp1"]),
    ("cp1", "upgrade", &[]),
    ("w1", "node-state", &["w1"]),
    ("w1", "upgrade", &[]),
];

/// The name of the file that contains the answer.
pub fn file(host: &str, probe: &str) -> String {
    format!("{host}-{probe}.txt")
}
