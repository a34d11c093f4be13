//! Checks that the hosts have what the components of the platform declare. Pure.

use super::Subject;
use super::programs::listed;
use crate::bundle::{human, quantity};
use crate::cluster::facts::finding::Report;
use crate::cluster::facts::model::{Facts, HostFacts};
use crate::cluster::state::Membership;
use crate::inventory::{CatalogEntry, Inventory, NeededPackage, Node, PackageKind, VolumeDisk};

fn package_name<'a>(package: &'a NeededPackage, host: &HostFacts) -> &'a str {
    if host.package_kind() == Some(PackageKind::Rpm) { &package.rpm } else { &package.deb }
}

/// The packages of a component that a host neither has nor gets from `[packages]`.
#[must_use]
pub fn lacking_packages<'a>(inv: &Inventory, node: &Node, host: &HostFacts, entry: &'a CatalogEntry) -> Vec<&'a str> {
    let missing = entry.hosts.packages.iter().filter(|package| host.missing_commands.contains(&package.program));
    let coming = listed(inv, node, host);
    missing.map(|package| package_name(package, host)).filter(|name| !coming.contains(name)).collect()
}

/// Those of the nodes that run workloads, with their facts.
fn workload_hosts<'a>(nodes: &'a [Node], facts: &'a Facts) -> Vec<(&'a Node, &'a HostFacts)> {
    let nodes = nodes.iter().filter(|node| node.role.runs_workloads());
    nodes.filter_map(|node| Some((node, facts.hosts.get(&node.name)?))).collect()
}

pub(super) fn packages(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let nodes = inv.nodes();
    for entry in inv.declared_components() {
        for (node, host) in workload_hosts(&nodes, facts) {
            let names = lacking_packages(inv, node, host, &entry).join(", ");
            if !names.is_empty() {
                let message = format!("{} needs packages that are not installed: {names}", entry.name);
                let remedy = format!("install {names}, or list them in [packages]");
                report.on(&node.name).add(facts.for_new_hosts(host), message, remedy);
            }
        }
    }
}

pub(super) fn linux(subject: &Subject<'_>, report: &mut Report) {
    let mut numbers = subject.host.kernel.split(|c: char| !c.is_ascii_digit()).map_while(|n| n.parse::<u32>().ok());
    let Some(has) = numbers.next().zip(numbers.next()) else { return };

    for entry in subject.inv.platform.entries() {
        if let Some((major, minor)) = entry.linux_from.filter(|from| has < *from) {
            report.error(
                format!("{} needs Linux {major}.{minor} or later, and the host has {}.{}", entry.name, has.0, has.1),
                "upgrade the kernel; if its vendor supports the component, add \"kernel\" to preflight.ignore",
            );
        }
    }
}

pub(super) fn cpu_level(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, for_new_hosts, .. } = subject;
    for entry in inv.platform.entries().filter(|entry| entry.layer == "cni" || node.role.runs_workloads()) {
        let Some(level) = entry.hosts.cpu else { continue };
        let missing: Vec<&str> =
            level.flags().filter(|flag| host.site.missing_cpu_flags.iter().any(|f| f == flag)).collect();

        if !missing.is_empty() {
            report.add(
                for_new_hosts,
                format!("{} needs a CPU with {}, and the host's lacks {}", entry.name, level.name(), missing.join(", ")),
                "give a virtual machine a newer type of CPU, like `host`; if your version of the component runs without \
                 that level, add \"cpus\" to preflight.ignore",
            );
        }
    }
}

/// Only a warning, because a storage may work on more file systems than its project supports.
pub(super) fn file_system(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let nodes = inv.nodes();
    for entry in inv.declared_components() {
        let Some(disk) = entry.hosts.disk.filter(|disk| !disk.file_systems.is_empty()) else { continue };
        let supported = disk.file_systems.join(" or ");

        for (node, host) in workload_hosts(&nodes, facts) {
            if let Some(kind) = host.site.file_systems.get(&disk.path).filter(|kind| !disk.file_systems.contains(kind))
            {
                let message = format!("{} is on {kind}, and {} supports only {supported}", disk.path, entry.name);
                report.on(&node.name).warning(message, format!("mount a disk with {supported} on {}", disk.path));
            }
        }
    }
}

/// A volume of a component.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Volume<'a> {
    /// What one copy needs on a disk, with the reserve of the storage.
    bytes: u64,
    owner: &'a str,
    size: &'a str,
}

/// Reports the largest volume that too few hosts can store, or else volumes that do not fit together.
pub(super) fn volumes(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let nodes = inv.nodes();
    // In a running cluster the volumes may exist, and then the free space says nothing.
    if nodes.iter().any(|node| facts.membership(inv, node) != Membership::Absent) {
        return;
    }

    let entries = inv.declared_components();
    let Some((storage, disk)) = entries.iter().find_map(|e| Some((&e.name, e.hosts.disk.as_ref()?))) else { return };
    let hosts = workload_hosts(&nodes, facts);
    let Some((first, _)) = hosts.first() else { return };
    report.on(&first.name);

    let Some(copies) = disk.copies.as_u64() else {
        return not_a_number(&format!("the number of copies of {storage}"), disk, report);
    };
    let volumes = volumes_of(&entries, disk, report);
    let Some(Volume { bytes: largest, owner, size }) = volumes.iter().max() else { return };

    let path = &disk.path;
    let has_space = hosts.iter().filter(|(_, host)| free_bytes(host, disk) >= *largest).count() as u64;
    let too_small = hosts.iter().find(|(_, host)| free_bytes(host, disk) < *largest);
    if let Some((node, host)) = too_small.filter(|_| has_space < copies) {
        let free = human(free_bytes(host, disk));
        let need = format!("{} on {copies} hosts for the volume of {size} of {owner}", human(*largest));
        let remedy = format!("mount a larger disk on {path}, or give {owner} a smaller volume");
        return report.on(&node.name).error(format!("{free} free for {path}; {storage} needs {need}"), remedy);
    }

    let needed = volumes.iter().map(|volume| volume.bytes).fold(0, u64::saturating_add).saturating_mul(copies);
    let free = hosts.iter().map(|(_, host)| free_bytes(host, disk)).fold(0, u64::saturating_add);
    if free < needed {
        // Only a warning, because the values of the storage may let it promise more space than it has.
        let need = format!("{} for {copies} copies of all volumes", human(needed));
        let remedy = format!("mount larger disks on {path}, or give the components smaller volumes");
        report.warning(format!("{} free for {path} on all hosts; {storage} needs {need}", human(free)), remedy);
    }
}

/// The volumes of all components. A size that is no number is reported.
fn volumes_of<'a>(entries: &'a [CatalogEntry], disk: &VolumeDisk, report: &mut Report) -> Vec<Volume<'a>> {
    let usable_percent = 100_u64.saturating_sub(disk.reserved_percent.into()).max(1);

    let mut volumes = Vec::new();
    for CatalogEntry { name: owner, volumes: sizes, .. } in entries {
        for size in sizes {
            match quantity(size).map(|bytes| bytes.saturating_mul(100).div_ceil(usable_percent)) {
                Some(bytes) => volumes.push(Volume { bytes, owner, size }),
                None => not_a_number(&format!("the size `{size}` of a volume of {owner}"), disk, report),
            }
        }
    }
    volumes
}

fn free_bytes(host: &HostFacts, disk: &VolumeDisk) -> u64 {
    host.site.places.get(&disk.path).map_or(host.disk_free_mib, |place| place.free_mib).saturating_mul(1 << 20)
}

fn not_a_number(what: &str, disk: &VolumeDisk, report: &mut Report) {
    let message = format!("{what} is not a number, so the space for it on {} is not checked", disk.path);
    report.warning(message, "correct the option of the component in [platform]");
}
