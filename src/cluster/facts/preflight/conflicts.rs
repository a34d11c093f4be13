//! Finds what a host has that is known to break its pods or a component of the platform. Pure.

use super::Subject;
use crate::cluster::facts::finding::Report;
use crate::core::node_paths::CNI_CONF;
use crate::core::version::Release;
use crate::inventory::{Chart, CniPlugin, Inventory};

/// Reports the file of another pod network that containerd would use in place of the cluster's.
pub(super) fn earlier_pod_network(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, host, .. } = subject;
    let paths = inv.platform.pod_network().into_iter().flat_map(|entry| &entry.leaves.paths);
    let of_component = paths.map(String::as_str).filter(|path| path.starts_with("/etc/cni/net.d/")).min();
    let Some(own) = of_component.or((inv.cni.plugin == CniPlugin::Bridge).then_some(CNI_CONF)) else { return };

    let is_foreign = |path: &&String| path.as_str() < own && inv.files.iter().all(|file| file.path != **path);
    for path in host.site.cni_files.iter().filter(is_foreign) {
        let message = format!("containerd would use {path} in place of {own}");
        report.add(subject.for_new_hosts, message, "remove the file of the earlier pod network, and reboot the host");
    }
}

/// See <https://github.com/containerd/containerd/issues/14485>.
pub(super) fn apparmor(subject: &Subject<'_>, report: &mut Report) {
    let host = subject.host;
    let kernel = host.kernel.parse::<Release>().ok();

    if host.os_id == "ubuntu" && host.site.default_apparmor && kernel >= Some(Release::new(7, 0, 0)) {
        let remedy = "if `provision verify` reports that, install an /etc/apparmor.d/cri-containerd.apparmor.d that \
                      allows the peer cri-containerd.apparmor.d//&unconfined";
        report.warning("with this kernel, AppArmor may deny the signals between the processes of a container", remedy);
    }
}

/// See <https://github.com/cilium/cilium/issues/48016>.
pub(super) fn cilium(subject: &Subject<'_>, report: &mut Report) {
    let kernel = subject.host.kernel.parse::<Release>().ok();
    let cilium = release(subject.inv, "cilium").and_then(|chart| chart.version.as_ref()?.parse::<Release>().ok());
    let broken = Release::new(1, 19, 0)..Release::new(1, 19, 8);

    if let Some(version) = cilium.filter(|version| broken.contains(version) && kernel >= Some(Release::new(7, 2, 0))) {
        let remedy = "set cni = { name = \"cilium\", version = \"1.19.10\" } in [platform], and build a new bundle";
        report.warning(format!("Cilium {version} does not start on Linux {}", subject.host.kernel), remedy);
    }
}

pub(super) fn multipath(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    if host.site.multipath && node.role.runs_workloads() && release(inv, "longhorn").is_some() {
        let remedy = "disable multipathd, or add the devices of Longhorn to the blacklist of /etc/multipath.conf";
        report.warning("multipathd would claim the volumes of Longhorn", remedy);
    }
}

fn release<'a>(inv: &'a Inventory, name: &str) -> Option<&'a Chart> {
    inv.charts.iter().find(|chart| chart.name == name)
}

pub(super) fn flannel_interface(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let Some(values) = release(inv, "flannel").map(|chart| chart.values_texts().concat()) else { return };
    let own = host.site.addresses.iter().find(|own| own.net.addr() == node.address).map(|own| &own.interface);
    let Some((own, default)) = own.zip(host.site.default_link.as_ref()) else { return };

    if own != default && !values.contains("--iface=") && !values.contains("--iface-regex=") {
        let message = format!("flannel would use {default}, and the address of the node is on {own}");
        let remedy = format!("set cni = {{ name = \"flannel\", interface = \"^{own}$\" }} in [platform]");
        report.warning(message, remedy);
    }
}
