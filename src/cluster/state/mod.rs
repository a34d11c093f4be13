//! Compares the desired with the observed state: the read-only probes of an action (`probes`), and whether their
//! answers show that nothing is left to do (`satisfied`). Pure: the planner and the engine call the same functions.

pub(crate) mod addons;
#[cfg(test)]
mod answers_tests;
pub(crate) mod cluster;
pub(crate) mod disturbed;
pub(crate) mod dns;
pub mod effects;
pub(crate) mod etcd;
pub mod etcd_space;
pub(crate) mod file;
pub(crate) mod firewall;
mod identity;
pub mod kubeadm_addons;
pub(crate) mod leave;
pub mod manifest_objects;
pub mod network;
pub mod node_metrics;
pub(crate) mod node_state;
pub(crate) mod packages;
pub(crate) mod pki;
pub(crate) mod placed;
mod readable;
pub(crate) mod registry;
mod render;
pub(crate) mod runtimes;
mod serving;
pub mod site_firewall;
pub(crate) mod starts;
pub(crate) mod static_pods;
pub mod stored;
pub mod survivor;
pub(crate) mod system;
pub mod template;
pub mod transaction;
pub(crate) mod unit;
mod unmanaged;
pub(crate) mod upgrade;
pub mod vitals;
mod workloads;

pub(crate) use addons::RELEASE_LABEL;
pub use addons::{left_over_releases, release_mark, releases_probe};
pub(crate) use cluster::node_object;
pub use cluster::{
    ControlPlaneHealth, certs_probe, cluster_status, cluster_status_probe, control_plane_health, control_plane_probe,
    etcd_probe, etcd_quorum_probe, health_of_etcd, is_unanswered, members_of_etcd, node_objects, nodes_probe,
    reports_no_answer,
};
pub use dns::{CoreDns, Resolver};
pub(crate) use dns::{Crowded, DNS, DNS_MARK, crowded};
pub use etcd::{
    ETCD_CLIENT, ETCD_UNIT, EtcdHost, SiteMember, etcd_client_probe, etcd_host, etcd_host_probe, etcd_identity_probe,
    external_etcd, external_etcd_probe,
};
pub use file::{block_of, with_block};
pub use firewall::{firewall_rules, firewall_unit};
pub use identity::{RENEW_DAYS, is_valid_ca};
pub(crate) use leave::kubeadm_status;
pub use leave::kubeadm_status_probe;
pub use node_state::{Membership, NodeState, ca_digests, local_state_probe, membership, node_state, node_state_probe};
pub(crate) use pki::place_words;
pub use pki::{NodeKeys, SERVICE_ACCOUNTS, node_keys, node_keys_probe};
pub use readable::readable;
pub use registry::{registry_ca, registry_probe};
pub(crate) use serving::KUBELETS_IN_A_PROBE;
pub use serving::{Approval, Kubelet, Serving, serving_probes};
pub use system::{ModuleState, module_probe, module_state};
pub use unmanaged::{SiteBalancer, Unmanaged, unmanaged, unmanaged_probe};
pub use upgrade::{UpgradeState, is_marked, plain_version, upgrade_probe, upgrade_state};
pub use workloads::{Workload, Workloads};
