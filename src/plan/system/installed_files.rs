//! The files and units that every member has after `apply`, as far as they do not depend on the bundle. `status` has no
//! bundle, so it checks only that they exist. Pure.

use crate::cluster::state::{ETCD_CLIENT, ETCD_UNIT};
use crate::core::node_paths::{
    ADMIN_CONF, APPROVALS_FILE, BEFORE_KUBELET, CLUSTER_CA, CNI_CONF, CONTAINERD_CONFIG, CONTAINERD_PROGRAM,
    CONTAINERD_UNIT, ETCD_CLIENT_DIR, ETCD_DIR, ETCD_FORMED, ETCD_INITIAL, ETCD_PROGRAM, FIREWALL_RULES,
    FIREWALL_UNIT_FILE, JOINED_FILE, KUBELET_CONF, MANIFEST_DIR, NETWORK_CONF, NETWORK_PROGRAM, SNAPSHOT_SERVICE_FILE,
    SNAPSHOT_TIMER_FILE, SYSCTL_FILE, UNIT_DIR,
};
use crate::inventory::{CniPlugin, EndpointMode, EtcdMode, Inventory, Node, Role};
use crate::plan::network::ROUTES_UNIT;

/// The units that run on every node, and start at every boot.
const NODE_UNITS: [&str; 3] = ["containerd.service", "kubelet.service", ROUTES_UNIT];

const OF_ALL_NODES: [&str; 20] = [
    "/usr/local/bin/ctr",
    "/usr/local/bin/kubeadm",
    "/usr/local/bin/kubectl",
    "/usr/local/bin/kubelet",
    "/usr/local/sbin/runc",
    "/etc/modules-load.d/provision.conf",
    "/etc/systemd/system/kubelet.service",
    "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/kubeadm-flags.env",
    BEFORE_KUBELET,
    CLUSTER_CA,
    CONTAINERD_CONFIG,
    CONTAINERD_PROGRAM,
    CONTAINERD_UNIT,
    JOINED_FILE,
    KUBELET_CONF,
    NETWORK_CONF,
    NETWORK_PROGRAM,
    SYSCTL_FILE,
];

const OF_CONTROL_PLANES: [&str; 6] = [
    ADMIN_CONF,
    "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/scheduler.conf",
    "/etc/kubernetes/pki/apiserver.crt",
    "/etc/kubernetes/pki/apiserver.key",
    "/usr/local/bin/etcdctl",
];

/// The units of a host.
#[must_use]
pub fn installed_units(inv: &Inventory, node: &Node) -> Vec<&'static str> {
    let of_node = NODE_UNITS.into_iter().filter(|_| node.role != Role::Etcd);
    of_node.chain(inv.etcd.runs_on(&node.name).then_some(ETCD_UNIT)).collect()
}

/// The paths of the files of a host.
#[must_use]
pub fn installed_files(inv: &Inventory, node: &Node) -> Vec<String> {
    let mut all = if node.role == Role::Etcd { vec!["/usr/local/bin/etcdctl".into()] } else { of_node(inv, node) };

    if inv.etcd.runs_on(&node.name) {
        all.extend([ETCD_PROGRAM.into(), ETCD_INITIAL.into(), ETCD_FORMED.into(), format!("{UNIT_DIR}/{ETCD_UNIT}")]);
        for name in ["ca", "server", "peer"] {
            all.extend([format!("{ETCD_DIR}/{name}.crt"), format!("{ETCD_DIR}/{name}.key")]);
        }
    }
    if node.role.is_control_plane() && !inv.etcd.hosts.is_empty() {
        let names = ["endpoints", "ca.crt", &format!("{ETCD_CLIENT}.crt"), &format!("{ETCD_CLIENT}.key")];
        all.extend(names.map(|name| format!("{ETCD_CLIENT_DIR}/{name}")));
    }
    all
}

fn of_node(inv: &Inventory, node: &Node) -> Vec<String> {
    let plane = node.role.is_control_plane();
    let bridge = inv.cni.plugin == CniPlugin::Bridge;
    let has_haproxy = match inv.endpoint.mode {
        EndpointMode::Haproxy => true,
        EndpointMode::KeepalivedHaproxy => plane,
        // An adopted worker may have the balancer of another tool.
        EndpointMode::Local => !plane && !inv.adopt.contains_key(&node.name),
        EndpointMode::FirstNode | EndpointMode::External | EndpointMode::KubeVip => false,
    };
    let has_keepalived = plane && inv.endpoint.mode == EndpointMode::KeepalivedHaproxy;
    let files: [(bool, &[&str]); 9] = [
        (true, &OF_ALL_NODES),
        (inv.trust.approvals > 0, &[APPROVALS_FILE]),
        (plane, &OF_CONTROL_PLANES),
        (plane && !inv.charts.is_empty(), &["/usr/local/bin/helm"]),
        (plane && inv.backup.schedule.is_some(), &[SNAPSHOT_SERVICE_FILE, SNAPSHOT_TIMER_FILE]),
        (bridge, &[CNI_CONF, "/opt/cni/bin/bridge", "/opt/cni/bin/host-local", "/opt/cni/bin/portmap"]),
        (inv.own_firewall().is_some(), &[FIREWALL_RULES, FIREWALL_UNIT_FILE]),
        (has_haproxy, &["/etc/provision/haproxy.cfg"]),
        (has_keepalived, &["/etc/provision/keepalived.conf"]),
    ];
    let pods: [(bool, &[&str]); 5] = [
        (plane, &["kube-apiserver", "kube-controller-manager", "kube-scheduler"]),
        (plane && inv.etcd.mode == EtcdMode::Stacked, &["etcd"]),
        (has_haproxy, &["haproxy"]),
        (has_keepalived, &["keepalived"]),
        (plane && inv.endpoint.mode == EndpointMode::KubeVip, &["kube-vip"]),
    ];
    let files = files.into_iter().filter(|(has, _)| *has).flat_map(|(_, paths)| paths).map(|path| (*path).to_owned());
    let pods = pods.into_iter().filter(|(has, _)| *has).flat_map(|(_, names)| names);
    let manifests = pods.map(|name| format!("{MANIFEST_DIR}/{name}.yaml"));
    files.chain(manifests).chain([format!("{UNIT_DIR}/{ROUTES_UNIT}")]).collect()
}
