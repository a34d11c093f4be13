//! Finds what a host has that is known to break its pods or a component of the platform. Pure.

use serde_json::json;

use super::Subject;
use crate::cluster::facts::finding::{Report, Severity};
use crate::core::node_paths::CNI_CONF;
use crate::core::version::Release;
use crate::inventory::CniPlugin;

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

/// The profile that is built into containerd lacks the stacked label that the processes of `kubectl exec` get:
/// <https://github.com/containerd/containerd/issues/12886>.
pub(super) fn apparmor(subject: &Subject<'_>, report: &mut Report) {
    let kernel = subject.host.kernel.parse::<Release>().ok();
    if subject.host.site.default_apparmor && kernel >= Some(Release::new(6, 17, 0)) {
        report.warning(
            "with this kernel, AppArmor may deny the signals between the processes of a container",
            "if `provision verify` reports that, copy the profile of containerd to /etc/apparmor.d/cri-containerd.apparmor.d, \
             add `signal (send,receive) peer=cri-containerd.apparmor.d//&unconfined,`, and load it with `apparmor_parser -r`",
        );
    }
}

/// Reports the conflicts that components declare for the check of the report.
pub(super) fn declared(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let site = &host.site;
    let own = site.addresses.iter().find(|own| own.net.addr() == node.address).map(|own| &own.interface);
    let is_default = own.zip(site.default_link.as_ref()).map(|(own, default)| own == default);
    let facts = [
        ("kernel", json!(host.kernel)),
        ("workloads", json!(node.role.runs_workloads())),
        ("multipathd", json!(site.multipath)),
        ("node-interface", json!(own)),
        ("default-interface", json!(site.default_link)),
        ("on-default-interface", json!(is_default)),
    ];

    for chart in &inv.charts {
        for conflict in inv.conflicts(chart, Some(report.check), &facts) {
            let severity = if conflict.refuses_new_hosts { subject.for_new_hosts } else { Severity::Warning };
            report.add(severity, conflict.message, conflict.remedy);
        }
    }
}
