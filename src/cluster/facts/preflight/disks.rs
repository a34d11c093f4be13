//! Checks the file systems that the cluster writes to and runs programs from. Pure.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Subject;
use crate::bundle::quantity;
use crate::cluster::facts::finding::{Finding, Report, Severity};
use crate::cluster::facts::model::{Facts, HostFacts};
use crate::cluster::facts::site::{BIN_DIR, CNI_DIR, KUBELET_DIR, Place, SBIN_DIR, containerd_dir, etcd_dir};
use crate::cluster::state::Membership;
use crate::core::node_paths::STATE_DIR;
use crate::core::refusal::listed;
use crate::host::DiskFault;
use crate::inventory::{Check, Inventory, Node, Role};

/// What a new member of etcd allocates at once: two files of its log with 64 MB each, and the database.
const ETCD_MIB: u64 = 160;
/// For settings, the volumes of the system's pods and their first logs.
const SMALL_MIB: u64 = 16;

/// The file systems that overlayfs refuses as its upper layer.
const NO_UPPER_LAYER: [&str; 12] =
    ["9p", "ceph", "cifs", "ecryptfs", "exfat", "msdos", "nfs", "nfs4", "overlay", "smb3", "vboxsf", "vfat"];

/// Returns a description of each file system that has less space than its directories need together, in MiB.
fn too_small(host: &HostFacts, needs: &BTreeMap<&str, u64>) -> Vec<String> {
    let mut devices: BTreeMap<&str, (&Place, u64, Vec<&str>)> = BTreeMap::new();
    for (dir, mib) in needs {
        let Some(place) = host.site.places.get(*dir) else { continue };
        let (_, sum, dirs) = devices.entry(&place.device).or_insert((place, 0, Vec::new()));
        *sum = sum.saturating_add(*mib);
        dirs.push(dir);
    }
    let small = devices.into_values().filter(|(place, sum, _)| place.free_mib < *sum);
    small
        .map(|(Place { free_mib, mount, .. }, sum, dirs)| {
            format!("{free_mib} MiB free on {mount}, {sum} MiB required for {}", dirs.join(", "))
        })
        .collect()
}

/// Describes a file system on which the kubelet would evict pods when the directories have got what they need.
fn under_pressure(inv: &Inventory, node: &Node, host: &HostFacts, needs: &BTreeMap<&str, u64>) -> Option<String> {
    let kubelet = inv.kubelet_of(node.pool.as_deref());
    if node.role == Role::Etcd || kubelet.extra_args.contains_key("eviction-hard") {
        return None;
    }

    let signals = [("imagefs.available", containerd_dir(inv), "15%"), ("nodefs.available", KUBELET_DIR, "10%")];
    signals.into_iter().find_map(|(signal, dir, default)| {
        // A configuration with any limit has none of the defaults.
        let limit = kubelet.config.get("evictionHard").map_or(Some(default), |all| all[signal].as_str())?;
        let least = limit_mib(limit, *host.site.sizes.get(dir)?)?;

        let place = host.site.places.get(dir)?;
        let is_here = |dir: &str| host.site.places.get(dir).is_some_and(|other| other.device == place.device);
        let left = needs
            .iter()
            .filter(|(dir, _)| is_here(dir))
            .fold(place.free_mib, |left, (_, mib)| left.saturating_sub(*mib));
        (left < least).then(|| {
            format!(
                "the kubelet evicts pods below {least} MiB ({signal} {limit}), and {left} MiB stay free on {}",
                place.mount
            )
        })
    })
}

/// A limit like `10%` or `5Gi`. The kubelet ignores `100%`.
fn limit_mib(limit: &str, size_mib: u64) -> Option<u64> {
    match limit.strip_suffix('%') {
        Some("100") => None,
        Some(percent) => Some(size_mib.saturating_mul(percent.split('.').next()?.parse().ok()?) / 100),
        None => Some(quantity(limit)? >> 20),
    }
}

/// What a host that joins needs in addition to the content of the bundle, in MiB by directory.
fn to_start(inv: &Inventory, node: &Node) -> BTreeMap<&'static str, u64> {
    let small = ["/etc", KUBELET_DIR, "/var/log/pods"].map(|dir| (dir, SMALL_MIB));
    small.into_iter().chain(etcd_dir(inv, node).map(|dir| (dir, ETCD_MIB))).collect()
}

/// Checks the free space of a host that is new to the cluster. `preflight.free_disk_mib` is for the directory that grows:
/// that of containerd, or that of etcd on a host without Kubernetes.
pub(super) fn free_space(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let wanted = inv.preflight.free_disk_mib;
    let dir = etcd_dir(inv, node).filter(|_| node.role == Role::Etcd).unwrap_or(containerd_dir(inv));
    let free = host.site.places.get(dir).map_or(host.disk_free_mib, |place| place.free_mib);
    if free < wanted {
        let message = format!("{free} MiB free for {dir}, {wanted} MiB required");
        report.add(subject.for_new_hosts, message, "free some space, or lower preflight.free_disk_mib");
    }
    let needs = to_start(inv, node);
    for message in too_small(host, &needs).into_iter().chain(under_pressure(inv, node, host, &needs)) {
        report.add(subject.for_new_hosts, message, "free some space, or enlarge the file system");
    }
}

/// Reports the file systems of a host that are too small for `writes`, which are directories with a number of bytes.
#[must_use]
pub fn lacks_space(inv: &Inventory, facts: &Facts, node: &Node, writes: &[(&str, u64)]) -> Vec<Finding> {
    let Some(host) = facts.hosts.get(&node.name).filter(|_| !writes.is_empty()) else { return Vec::new() };
    let mut needs: BTreeMap<&str, u64> = BTreeMap::new();
    for (dir, bytes) in writes {
        let sum = needs.entry(dir).or_default();
        *sum = sum.saturating_add(*bytes);
    }
    needs.values_mut().for_each(|bytes| *bytes = bytes.div_ceil(1 << 20));
    if facts.membership(inv, node) == Membership::Absent {
        needs.extend(to_start(inv, node));
    }

    let mut report = Report::new(inv, Check::Disk);
    for message in too_small(host, &needs).into_iter().chain(under_pressure(inv, node, host, &needs)) {
        let remedy = "free some space, or enlarge the file system";
        report.on(&node.name).add(facts.for_new_hosts(host), format!("{message} with this bundle"), remedy);
    }
    report.into_findings()
}

/// Reports file systems that are unknown or read-only.
pub(super) fn writable(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { host, for_new_hosts, .. } = subject;
    if !host.site.unmeasured.is_empty() {
        let dirs = listed(host.site.unmeasured.iter().map(String::as_str));
        let message = format!("the free space and the mount options of {dirs} are unknown");
        report.add(for_new_hosts, message, "run `stat -f` for each directory on the host: it shows the cause");
    }

    let message = |dirs: &[String]| format!("its file system is read-only at {}", dirs.join(", "));
    let places = host.site.places.iter().filter(|(_, place)| place.read_only);
    let read_only: Vec<String> = places.map(|(dir, _)| dir.clone()).collect();
    if host.read_only.is_empty() && !read_only.is_empty() {
        report.add(for_new_hosts, message(&read_only), DiskFault::ReadOnly.remedy());
    } else if !host.read_only.is_empty() && !host.site.unprivileged {
        report.error(message(&host.read_only), DiskFault::ReadOnly.remedy());
    }
}

/// Reports a file system on which the default snapshotter of containerd does not work.
pub(super) fn overlayfs(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, host, for_new_hosts, .. } = subject;
    let dir = containerd_dir(inv);
    let Some((place, kind)) = host.site.places.get(dir).zip(host.site.file_systems.get(dir)) else { return };
    if inv.runtime.containerd_config.values().any(names_other_snapshotter) {
        return;
    }

    let lack = if host.site.without_d_type.contains(&place.device) {
        " without d_type"
    } else if NO_UPPER_LAYER.contains(&kind.as_str()) {
        ""
    } else {
        return;
    };
    report.add(
        for_new_hosts,
        format!("the overlayfs snapshotter of containerd does not work in {dir}: {} is {kind}{lack}", place.mount),
        format!("mount a disk on {dir} with ext4, or with XFS from `mkfs.xfs -n ftype=1`"),
    );
}

fn names_other_snapshotter(settings: &Value) -> bool {
    let is_other = settings["snapshotter"].as_str().is_some_and(|name| !matches!(name, "" | "overlayfs"));
    is_other || settings.as_object().is_some_and(|table| table.values().any(names_other_snapshotter))
}

/// Reports file systems that do not run programs.
pub(super) fn noexec(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, host, for_new_hosts, .. } = subject;
    let keys = if inv.certificates.is_external() { for_new_hosts } else { Severity::Warning };

    // The overlay that is the root of a container does not inherit noexec. Bind mounts do.
    for (dir, severity, what) in [
        (BIN_DIR, for_new_hosts, "the programs of the bundle"),
        (SBIN_DIR, for_new_hosts, "runc"),
        (CNI_DIR, for_new_hosts, "the plugins of the pod network"),
        (STATE_DIR, keys, "the programs that create keys for external CAs and help old versions of kubeadm"),
        (containerd_dir(inv), Severity::Warning, "programs in the volumes that images declare"),
        (KUBELET_DIR, Severity::Warning, "programs in emptyDir, ConfigMap and Secret volumes"),
    ] {
        if let Some(place) = host.site.places.get(dir).filter(|place| place.noexec) {
            let remedy = format!(
                "run `mkdir -p {dir} && mount --bind {dir} {dir} && mount -o remount,bind,exec,nosuid,nodev {dir}`, and \
                 add `{dir} {dir} none bind,exec,nosuid,nodev` to /etc/fstab"
            );
            report.add(severity, format!("{} is mounted noexec, so {what} cannot run from {dir}", place.mount), remedy);
        }
    }
}
