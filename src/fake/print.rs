//! Prints typed answers as their scripts do. Each type is taken apart completely, so that a new field must be modelled.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::cluster::state::network::NetworkPrograms;
use crate::cluster::state::{EtcdHost, NodeState, UpgradeState};

/// A line that the script always prints.
pub(super) fn flag(key: &str, value: bool) -> String {
    format!("{key}={}\n", if value { "yes" } else { "no" })
}

/// A line that the script prints in some states.
fn optional(key: &str, value: Option<impl std::fmt::Display>) -> String {
    value.map_or_else(String::new, |value| format!("{key}={value}\n"))
}

/// The digests of `ca` cannot be printed, so `ca_file` has the certificates.
pub(super) fn node_state(state: NodeState, ca_file: Option<&[u8]>) -> String {
    let NodeState {
        kubelet_conf,
        bootstrap_conf,
        admin_conf,
        etcd_data,
        manifests,
        ca: _,
        rotation,
        restoring,
        recovering,
        renewing,
        stopped,
        lost_certificate,
        claim,
        bundle,
        joined,
        running,
        upgrading,
        node,
        control_plane_label,
    } = state;
    [
        flag("kubelet_conf", kubelet_conf),
        flag("bootstrap_conf", bootstrap_conf),
        flag("admin_conf", admin_conf),
        flag("etcd_data", etcd_data),
        format!("manifests={}\n", manifests.join(",")),
        optional("ca", ca_file.map(|file| STANDARD.encode(file))),
        optional("rotation", rotation),
        optional("restoring", restoring.then_some("yes")),
        optional("recovering", recovering.then_some("yes")),
        optional("renewing", renewing.then_some("yes")),
        optional("stopped", stopped.then_some("yes")),
        optional("lost_certificate", lost_certificate.then_some("yes")),
        optional("claim", claim),
        optional("bundle", (bundle > 0).then_some(bundle)),
        flag("joined", joined),
        optional("running", running),
        optional("upgrading", upgrading.then_some("yes")),
        node.map_or_else(|| optional("node", kubelet_conf.then_some("unknown")), |exists| flag("node", exists)),
        optional("role", control_plane_label.then_some("control-plane")),
    ]
    .concat()
}

/// `immutable` and `kept_arguments` are read from `configuration`, the ClusterConfiguration.
pub(super) fn upgrade_state(state: UpgradeState, configuration: Option<&str>) -> String {
    let UpgradeState {
        mark,
        running,
        components,
        etcd,
        has_encryption,
        has_audit_log,
        configured,
        immutable: _,
        kept_arguments: _,
        addons_read,
        proxy,
        coredns,
    } = state;
    [
        format!("mark={}\n", mark.unwrap_or_default()),
        optional("running", running.then_some("yes")),
        optional("etcd", etcd),
        components.iter().map(|(name, tag)| optional(name, Some(tag))).collect(),
        optional("encryption", has_encryption.then_some("yes")),
        optional("audit", has_audit_log.then_some("yes")),
        optional("cluster", configuration.map(|text| STANDARD.encode(text))),
        optional("configured", configured),
        optional("addons", addons_read.then_some("read")),
        optional("proxy", proxy),
        optional("coredns", coredns),
    ]
    .concat()
}

/// `initial` is the initial state of the member. Another query reads `ca`.
pub(super) fn etcd_host(host: EtcdHost, initial: Option<&str>) -> String {
    let EtcdHost { ca: _, data, formed, unit, active, version, site } = host;
    let site = site.map(|site| {
        let ca = optional("site_ca", site.ca.as_ref().map(|ca| ca.hex()));
        format!("site_name={}\n{}{ca}", site.name, flag("site_active", site.active))
    });
    let flags = [flag("data", data), flag("formed", formed), flag("unit", unit), flag("active", active)];
    flags.concat() + &optional("version", version) + &optional("initial", initial) + &site.unwrap_or_default()
}

pub(super) fn network_programs(programs: NetworkPrograms) -> String {
    let NetworkPrograms { network_manager, networkd, firewall, passes_pods, own_rules } = programs;
    [
        flag("NetworkManager", network_manager),
        flag("systemd-networkd", networkd),
        flag("own_rules", own_rules),
        format!("firewall={}\n", firewall.map_or("none", |firewall| firewall.name())),
        flag("passes_pods", passes_pods),
    ]
    .concat()
}
