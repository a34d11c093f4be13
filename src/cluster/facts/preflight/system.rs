//! Checks the operating system of a host. Pure.

use super::Subject;
use super::kubeadm::refused_by_kubeadm;
use crate::cluster::facts::finding::{Report, SLOW_HOST};
use crate::cluster::facts::model::{CgroupVersion, INOTIFY};
use crate::core::kubernetes::CGROUP_V2_FROM;
use crate::inventory::CgroupDriver;
use crate::inventory::SelinuxMode::{Enforcing, Permissive};

pub(super) fn unreadable(subject: &Subject<'_>, report: &mut Report) {
    for what in &subject.host.unreadable {
        report.error(what, SLOW_HOST);
    }
}

pub(super) fn distribution_and_login(subject: &Subject<'_>, report: &mut Report) {
    if matches!(subject.host.os_id.as_str(), "" | "unknown") {
        report.warning("no /etc/os-release", "use a distribution with systemd and os-release");
    }

    if subject.host.site.unprivileged {
        let remedy = "log in as root, or set sudo = { method = \"passwordless\" }: the method \"none\" runs no sudo";
        report.error("the user of the login is not root", remedy);
    }
}

pub(super) fn architecture(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, host, .. } = subject;
    if !host.arch().is_some_and(|arch| inv.cluster.arch.contains(&arch)) {
        let message = format!("its machine is `{}`, the inventory's cluster.arch has no such entry", host.machine);
        report.error(message, "add the architecture to cluster.arch, then lock and build the bundle again");
    }
}

pub(super) fn systemd(subject: &Subject<'_>, report: &mut Report) {
    let state = subject.host.systemd.as_str();
    if !matches!(state, "running" | "degraded" | "starting") {
        let message = format!("systemd is not the running init (`systemctl is-system-running`: {state:?})");
        report.error(message, "provision needs systemd as PID 1");
    }
}

pub(super) fn hostname(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { node, host, .. } = subject;

    // The hostname of a host with a domain is often only the first label.
    if host.hostname != node.name && node.name.split('.').next() != Some(host.hostname.as_str()) {
        report.warning(
            format!("its hostname is `{}`, its node name will be `{}`", host.hostname, node.name),
            "`hostnamectl set-hostname` makes logs easier to read; kubeadm uses the node name in both cases",
        );
    }
}

pub(super) fn memory(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let limits = &inv.preflight;
    let wanted = if node.role.is_control_plane() { limits.control_plane_memory_mib } else { limits.worker_memory_mib };

    if host.memory_mib < wanted {
        let message = format!("{} MiB of memory, {wanted} MiB required", host.memory_mib);
        report.add(subject.for_new_hosts, message, "add memory to the host, or lower preflight.*_memory_mib");
    }
}

pub(super) fn cgroup(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, host, .. } = subject;
    let minor = inv.cluster.version.parsed().map_or(0, |version| version.minor);

    if host.cgroup != CgroupVersion::V2 && minor >= CGROUP_V2_FROM {
        let remedy = "boot with systemd.unified_cgroup_hierarchy=1, or set kubelet.config.failCgroupV1 = false and add \
                      \"SystemVerification\" to kubeadm.ignore_preflight_errors";
        if !inv.kubelet.accepts_cgroup_v1() {
            report.error(format!("cgroup v1: the kubelet of 1.{minor} does not start on it"), remedy);
        }
        if subject.joins() && refused_by_kubeadm(inv, "SystemVerification") {
            report.error(format!("cgroup v1: kubeadm 1.{minor} refuses it (SystemVerification)"), remedy);
        }
    }

    if host.cgroup == CgroupVersion::V1 && inv.runtime.cgroup_driver == CgroupDriver::Systemd {
        report.warning("cgroup v1 with the systemd driver", "use cgroup v2, for which the systemd driver is meant");
    }
}

pub(super) fn selinux(subject: &Subject<'_>, report: &mut Report) {
    let wanted = subject.inv.security.selinux.as_ref().map(|selinux| selinux.mode);
    match (subject.host.selinux, wanted) {
        (None, Some(_)) => report.error(
            "SELinux is disabled, and the inventory sets its mode",
            "enable SELinux, label the file systems (`fixfiles -F onboot`) and reboot; or remove [security.selinux]",
        ),
        // All nodes would change at the same time, and the policy may deny what their pods do.
        (Some(Permissive), Some(Enforcing)) if !subject.joins() => report.error(
            "SELinux is permissive on a running node, and the inventory sets it to enforcing",
            "check the denials (`ausearch -m avc`), and run `setenforce 1` on one node after the other; then run apply",
        ),
        (Some(Enforcing), None) | (_, Some(Enforcing)) if subject.joins() => report.warning(
            "the node will run with SELinux enforcing, and provision was not tested with it",
            "install container-selinux and test a cluster first; or set mode = \"permissive\" in [security.selinux]",
        ),
        _ => {}
    }
}

/// If the host can change a setting, `apply` does so.
pub(super) fn inotify(subject: &Subject<'_>, report: &mut Report) {
    let host = subject.host;
    for (key, least) in INOTIFY {
        if let Some(now) = host.inotify.get(key).filter(|now| **now < least && host.inotify_read_only) {
            report.error(
                format!("fs.inotify.{key} is {now}, {least} required, and it cannot be changed from this host"),
                "set it on the machine that this host runs on, with a file in /etc/sysctl.d there",
            );
        }
    }
}
