//! The facts of hosts and of the cluster: a pure model with checks, and the read-only code that gathers it.

mod capacity;
mod certificate_checks;
mod certificates;
mod cluster_state;
mod disk_checks;
mod dns_checks;
mod endpoint_checks;
mod finding;
mod firewall_checks;
mod gather;
mod glibc;
mod kubeadm_checks;
mod kubeconfig;
mod members;
mod model;
mod network_checks;
mod preflight;
mod program_checks;
mod reach;
mod runtime_checks;
mod site;
mod site_checks;

pub use capacity::{Capacity, capacity};
pub use certificates::gather_certificates;
pub use cluster_state::{ClusterState, cluster_state};
pub use disk_checks::lacks_space;
pub use finding::{Finding, Severity};
pub use gather::{Patience, gather, gather_settled, observe, observe_answered, reach};
pub use glibc::glibc_findings;
pub use kubeconfig::kubeconfig;
pub use model::{CgroupVersion, Facts, HostCertificates, HostFacts, INOTIFY, RUNTIME_FILES};
pub use preflight::preflight;
pub use program_checks::installs_modules;
pub use reach::{Between, Firewall, needed, reach_findings, reach_questions};
pub(crate) use reach::{filtered_ports, reach_probe};
pub use site::{Site, containerd_dir};
