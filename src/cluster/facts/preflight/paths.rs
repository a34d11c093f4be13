//! The files of hosts that the inventory names and that provision does not write. Pure.

use serde_json::Value;

use super::Subject;
use crate::cluster::facts::finding::{Report, Severity};
use crate::core::node_paths::CLUSTER_CA;
use crate::inventory::{EtcdMode, Inventory, Node};

/// The keys of the kubelet's configuration that name a file without which it does not start.
const OF_KUBELET: [&str; 3] = ["/authentication/x509/clientCAFile", "/tlsCertFile", "/tlsPrivateKeyFile"];

/// Whether the node is a control plane of a cluster with an external etcd that provision does not build.
pub(in crate::cluster::facts) fn asks_external_etcd(inv: &Inventory, node: &Node) -> bool {
    inv.etcd.mode == EtcdMode::External && inv.etcd.hosts.is_empty() && node.role.is_control_plane()
}

/// The files with which a control plane connects to such an etcd.
pub(super) fn etcd_files(inv: &Inventory, node: &Node) -> Vec<String> {
    let files = [&inv.etcd.ca_file, &inv.etcd.cert_file, &inv.etcd.key_file].into_iter().flatten();
    files.filter(|_| asks_external_etcd(inv, node)).cloned().collect()
}

/// The paths that must exist on a node. The settings of an adopted cluster name paths of the tool that built it.
pub(in crate::cluster::facts) fn named_paths(inv: &Inventory, node: &Node) -> Vec<String> {
    let mut all = etcd_files(inv, node);
    if inv.adopt.is_empty() {
        return all;
    }
    let kubelet = inv.kubelet_of(node.pool.as_deref());
    let (config, runtime) = (Value::from_iter(kubelet.config), Value::from_iter(inv.runtime.containerd_config.clone()));
    let mut named: Vec<&str> = OF_KUBELET.iter().filter_map(|key| config.pointer(key)?.as_str()).collect();
    named.extend(kubelet.extra_args.get("image-credential-provider-config").map(String::as_str));
    named.extend(runtime_specs(&runtime));
    let specs = inv.kubeadm.patches.iter().filter(|_| node.role.is_control_plane()).filter_map(|p| p.patch.get("spec"));
    let volumes = specs.filter_map(|spec| spec["volumes"].as_array()).flatten().map(|volume| &volume["hostPath"]);
    let needed = volumes.filter(|volume| !volume["type"].as_str().is_some_and(|kind| kind.ends_with("OrCreate")));
    named.extend(needed.filter_map(|volume| volume["path"].as_str()));
    let is_written = |path: &str| path == CLUSTER_CA || inv.files.iter().any(|file| file.path == path);
    all.extend(named.into_iter().filter(|path| path.starts_with('/') && !is_written(path)).map(str::to_owned));
    all
}

/// The values of `base_runtime_spec` in settings of containerd.
fn runtime_specs(settings: &Value) -> Vec<&str> {
    let below = settings.as_object().into_iter().flat_map(|table| table.values()).flat_map(runtime_specs);
    settings["base_runtime_spec"].as_str().into_iter().chain(below).collect()
}

/// Reports the missing ones of [`named_paths`] in an adopted cluster. A host that joins may still get them from a
/// package, a hook or kubeadm.
pub(super) fn missing_paths(subject: &Subject<'_>, report: &mut Report) {
    let missing = &subject.host.missing_files;
    if !subject.inv.adopt.is_empty() && !missing.is_empty() {
        report.add(
            if subject.joins() { Severity::Warning } else { Severity::Error },
            format!("the inventory names paths that the host lacks: {}", missing.join(", ")),
            "copy them from another node, or correct the paths in the inventory",
        );
    }
}
