//! Compares the desired with the observed state: the read-only probes of an action (`probes`), and whether their
//! answers show that nothing is left to do (`satisfied`). Pure: the planner and the engine call the same functions.

pub mod addons;
#[cfg(test)]
mod answers_tests;
pub(crate) mod certificates;
pub mod control_plane;
pub mod etcd;
pub mod files;
pub mod monitoring;
pub mod network;
pub(crate) mod nodes;
mod readable;
pub(crate) mod registry;
pub mod system;
pub(crate) mod upgrade;

pub(crate) use addons::releases::RELEASE_LABEL;
pub use addons::releases::{left_over_releases, release_mark, releases_probe, updated_releases};
pub use addons::workloads::{Workload, Workloads};
pub(crate) use certificates::external::place_words;
pub use certificates::external::{NodeKeys, SERVICE_ACCOUNTS, node_keys, node_keys_probe};
pub use certificates::identity::{RENEW_DAYS, is_valid_ca};
pub(crate) use certificates::serving::KUBELETS_IN_A_PROBE;
pub use certificates::serving::{Approval, Kubelet, Serving, serving_probes};
pub(crate) use control_plane::cluster::node_object;
pub use control_plane::cluster::{
    ControlPlaneHealth, certs_probe, cluster_status, cluster_status_probe, control_plane_health, control_plane_probe,
    etcd_probe, etcd_quorum_probe, health_of_etcd, is_unanswered, members_of_etcd, node_objects, nodes_probe,
    reports_no_answer,
};
pub use etcd::external::{
    ETCD_CLIENT, ETCD_UNIT, EtcdHost, SiteMember, etcd_client_probe, etcd_host, etcd_host_probe, etcd_identity_probe,
    external_etcd, external_etcd_probe,
};
pub use files::file::{block_of, with_block};
pub use files::unmanaged::{SiteBalancer, Unmanaged, unmanaged, unmanaged_probe};
pub use network::dns::{CoreDns, Resolver};
pub(crate) use network::dns::{Crowded, DNS, DNS_MARK, crowded};
pub use network::firewall::{firewall_rules, firewall_unit};
pub(crate) use nodes::leave::kubeadm_status;
pub use nodes::leave::kubeadm_status_probe;
pub use nodes::node_state::{
    Membership, NodeState, ca_digests, local_state_probe, membership, node_state, node_state_probe,
};
pub use readable::readable;
pub use registry::{registry_ca, registry_probe};
pub use system::kernel::{ModuleState, module_probe, module_state};
pub use upgrade::{UpgradeState, is_marked, plain_version, upgrade_probe, upgrade_state};
