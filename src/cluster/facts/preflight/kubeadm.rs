//! Finds the reasons for which the preflight checks of `kubeadm init` and `kubeadm join` would refuse a host, as far as
//! its facts show them. Pure.
//!
//! Source: cmd/kubeadm/app/preflight/checks.go and checks_linux.go of Kubernetes 1.35 and 1.36 (`InitNodeChecks`,
//! `JoinNodeChecks`, `addCommonChecks`), and `DefaultSysSpec` of k8s.io/system-validators. A check that the inventory
//! skips or ignores is skipped here too. What `provision` itself sets up on a host (programs, sysctls, swap, the
//! runtime) is not checked, because that is done before kubeadm runs.

use super::Subject;
use super::programs::installs_program;
use crate::cluster::facts::finding::Report;
use crate::cluster::facts::model::{CgroupVersion, KERNEL_OPTIONS};
use crate::core::kubernetes::external_etcd_floor;
use crate::core::version::Release;
use crate::inventory::{EtcdMode, Inventory};

/// `ControlPlaneNumCPU` and `ControlPlaneMem` (MiB) in cmd/kubeadm/app/constants/constants.go.
const CONTROL_PLANE_CPUS: u64 = 2;
const CONTROL_PLANE_MEMORY_MIB: u64 = 1700;
/// The first minor version of kubeadm with the lists of kernel options, controllers and programs below. For earlier
/// versions only the checks are made that all versions have in common.
const LIST_FROM: u32 = 35;

const ONLY_CGROUP_V1: [&str; 3] = ["CGROUP_CPUACCT", "CGROUP_DEVICE", "CGROUP_FREEZER"];
const ONLY_CGROUP_V2: [&str; 1] = ["CGROUP_BPF"];
/// One of these two is sufficient.
const REDIRECT: [&str; 2] = ["NETFILTER_XT_TARGET_REDIRECT", "IP_NF_TARGET_REDIRECT"];
const CONTROLLERS_V1: [&str; 7] = ["cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "pids"];
/// Without `devices` and `freezer`, which every kernel with cgroup v2 has but does not list.
const CONTROLLERS_V2: [&str; 4] = ["cpu", "cpuset", "memory", "pids"];

/// Programs that kubeadm requires: name, first minor version that requires it, first later one that does not, and
/// remedy. Sources: pull request 126952 of kubernetes/kubernetes for conntrack; kubeadm before 1.31 runs crictl.
const PROGRAMS: [(&str, u32, u32, &str); 4] = [
    ("conntrack", 0, 32, "install the package conntrack (conntrack-tools on RPM systems), or list it in [packages]"),
    ("crictl", 0, 31, "remove runtime.crictl_version, so that the bundle contains crictl"),
    ("losetup", LIST_FROM, u32::MAX, "install the package util-linux"),
    ("cp", LIST_FROM, u32::MAX, "install the package coreutils"),
];

/// Whether kubeadm makes this preflight check and stops when it fails.
pub(super) fn refused_by_kubeadm(inv: &Inventory, check: &str) -> bool {
    !inv.kubeadm.skips_preflight() && !inv.kubeadm.ignores(check)
}

fn minor_version(inv: &Inventory) -> u32 {
    inv.cluster.version.parsed().map_or(0, |version| version.minor)
}

fn verifies_system(inv: &Inventory) -> bool {
    minor_version(inv) >= LIST_FROM && refused_by_kubeadm(inv, "SystemVerification")
}

pub(super) fn cpus(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let has_few = (1..CONTROL_PLANE_CPUS).contains(&host.cpus);

    if node.role.is_control_plane() && has_few && refused_by_kubeadm(inv, "NumCPU") {
        let message = format!("{} CPU, kubeadm requires {CONTROL_PLANE_CPUS} on a control plane (NumCPU)", host.cpus);
        report.error(message, "add a CPU to the host, or add \"NumCPU\" to kubeadm.ignore_preflight_errors");
    }
}

/// Another rule reports less memory than the inventory's own limit.
pub(super) fn memory(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let has_little = (inv.preflight.control_plane_memory_mib..CONTROL_PLANE_MEMORY_MIB).contains(&host.memory_mib);

    if node.role.is_control_plane() && has_little && refused_by_kubeadm(inv, "Mem") {
        let message =
            format!("{} MiB of memory, kubeadm requires {CONTROL_PLANE_MEMORY_MIB} MiB (Mem)", host.memory_mib);
        report.error(message, "add memory to the host, or add \"Mem\" to kubeadm.ignore_preflight_errors");
    }
}

pub(super) fn programs(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let minor = minor_version(inv);

    for (program, from, before, remedy) in PROGRAMS {
        let is_bundled = program == "crictl" && inv.runtime.crictl_version.as_deref() != Some("");
        let is_coming = is_bundled || installs_program(inv, node, host, program);
        let is_missing = !is_coming && host.missing_for_kubeadm.iter().any(|missing| missing == program);

        let check = format!("FileExisting-{program}");
        if is_missing && (from..before).contains(&minor) && refused_by_kubeadm(inv, &check) {
            report.error(format!("kubeadm 1.{minor} requires the program {program} ({check})"), remedy);
        }
    }
}

pub(super) fn kernel_options(subject: &Subject<'_>, report: &mut Report) {
    let host = subject.host;
    // The host did not report the configuration, or kubeadm can load the module `configs` to read it.
    if !verifies_system(subject.inv) || matches!(host.kernel_config.as_str(), "" | "loadable") {
        return;
    }
    if matches!(host.kernel_config.as_str(), "none" | "unread") {
        return report.error(
            "kubeadm cannot read the kernel's configuration (SystemVerification): neither /proc/config.gz nor \
             /boot/config-RELEASE nor another file that it looks for can be read, and the module configs is missing",
            "copy the configuration of the running kernel to /boot, or add \"SystemVerification\" to \
             kubeadm.ignore_preflight_errors",
        );
    }

    let has = |option: &str| host.kernel_options.iter().any(|own| own == option);
    let mut not_needed =
        if host.cgroup == CgroupVersion::V2 { ONLY_CGROUP_V1.to_vec() } else { ONLY_CGROUP_V2.to_vec() };
    if REDIRECT.into_iter().any(has) {
        not_needed.extend(REDIRECT);
    }

    let missing: Vec<&str> = KERNEL_OPTIONS.into_iter().filter(|o| !has(o) && !not_needed.contains(o)).collect();
    if !missing.is_empty() {
        report.error(
            format!("kubeadm requires kernel options that are not set (SystemVerification): {}", missing.join(", ")),
            "use a kernel that has them, or add \"SystemVerification\" to kubeadm.ignore_preflight_errors",
        );
    }
}

pub(super) fn cgroup_controllers(subject: &Subject<'_>, report: &mut Report) {
    let host = subject.host;
    let wanted = if host.cgroup == CgroupVersion::V2 { &CONTROLLERS_V2[..] } else { &CONTROLLERS_V1[..] };
    let missing: Vec<&str> = wanted.iter().copied().filter(|w| !host.controllers.iter().any(|c| c == w)).collect();

    // An empty list means that the host did not report its controllers.
    if verifies_system(subject.inv) && !host.controllers.is_empty() && !missing.is_empty() {
        let missing = missing.join(", ");
        report.error(
            format!("kubeadm requires cgroup controllers that are not enabled (SystemVerification): {missing}"),
            "enable them on the kernel's command line, or for the container when the host is one",
        );
    }
}

/// Reports a data directory of etcd that is not empty, because kubeadm refuses it. lost+found of a file system that
/// is mounted there does not count.
pub(super) fn etcd_data(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let stacked = inv.etcd.mode == EtcdMode::Stacked && node.role.is_control_plane();
    // A restore and the clean-up after a failed join leave the site's files there, and kubeadm then skips its check.
    let was_cleared = host.state.claim.is_some() && !host.state.etcd_data;

    let check = "DirAvailable--var-lib-etcd";
    if stacked && !was_cleared && !host.etcd_dir.is_empty() && refused_by_kubeadm(inv, check) {
        let message = format!("/var/lib/etcd is not empty (it has {}), kubeadm refuses it ({check})", host.etcd_dir);
        report.error(message, format!("empty /var/lib/etcd, or add \"{check}\" to kubeadm.ignore_preflight_errors"));
    }
}

/// Checks an external etcd that provision does not build: its files on a control plane, and its version.
pub(super) fn external_etcd(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, facts, node, host, .. } = subject;
    if facts.api_host.is_some() || !super::paths::asks_external_etcd(inv, node) {
        return;
    }

    // The other control planes get the files from the first one, through the cluster.
    let first = inv.control_planes().first().is_some_and(|n| n.name == node.name);
    let mut missing = super::paths::etcd_files(inv, node);
    missing.retain(|file| host.missing_files.contains(file));
    missing.sort();
    if first && !missing.is_empty() && refused_by_kubeadm(inv, "ExternalEtcdClientCertificates") {
        let message = format!("etcd.ca_file, cert_file or key_file is not there: {}", missing.join(", "));
        report.error(message, "copy the files of the external etcd to these paths on the host");
    }

    let Ok(version) = inv.cluster.version.parsed() else { return };
    let Some(floor) = external_etcd_floor(version) else { return };
    for (endpoint, has) in &host.external_etcd {
        if has.parse::<Release>().is_ok_and(|has| has < floor) && refused_by_kubeadm(inv, "ExternalEtcdVersion") {
            report.error(
                format!("{endpoint} is etcd {has}, kubeadm {version} needs {floor} or newer (ExternalEtcdVersion)"),
                "upgrade that etcd first, one minor version at a time",
            );
        }
    }
}
