//! The facts of hosts and of the cluster: a pure model with checks, and the read-only code that gathers it.

mod adoption;
mod certificates;
mod cluster_state;
mod conflist;
mod finding;
mod fsync;
mod gather;
mod identity;
mod kubeconfig;
mod model;
mod nodes;
mod preflight;
mod reach;
mod read;
mod rebuild;
mod site;
mod split;
mod stopped;
mod takeover;

pub use adoption::{ADOPTING_FILE, Adoption, fingerprint, fingerprint_probes};
pub use certificates::gather_certificates;
pub use cluster_state::{ClusterState, cluster_state};
pub use conflist::MeshedConflist;
pub use finding::{Checked, Finding, Report, Severity, by_cause};
pub use fsync::{SyncLatency, fsync_findings};
pub use gather::{
    Patience, gather, gather_settled, gather_some, gather_without_api, measure_fsync, observe, observe_answered, reach,
};
pub use identity::{Contradiction, Mismatch, contradictions};
pub use kubeconfig::kubeconfig;
pub use model::{CgroupVersion, Facts, HostCertificates, HostFacts, INOTIFY, RUNTIME_FILES, TIME_UNITS};
pub use nodes::NodeList;
pub use preflight::capacity::{Capacity, capacity};
pub use preflight::certificates::remedy_of_silence;
pub use preflight::components::lacking_packages;
pub use preflight::disks::lacks_space;
pub use preflight::glibc::glibc_findings;
pub use preflight::packages::package_findings;
pub use preflight::programs::installs_modules;
pub use preflight::{check_facts, preflight};
pub use reach::{Between, Firewall, needed, reach_findings, reach_questions};
pub(crate) use reach::{filtered_ports, reach_probe};
pub use rebuild::Rebuild;
pub use site::{Site, containerd_dir};
pub use split::Split;
