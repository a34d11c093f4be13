//! Checks that the hosts have what the components of the platform declare. Pure.

use super::programs::listed;
use crate::bundle::{human, quantity};
use crate::cluster::facts::finding::{Finding, Severity};
use crate::cluster::facts::model::{Facts, HostFacts};
use crate::cluster::state::Membership;
use crate::inventory::{CatalogEntry, Inventory, NeededPackage, Node, PackageKind};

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

/// Reports missing packages, and volumes that do not fit.
pub(in crate::cluster::facts) fn components(inv: &Inventory, facts: &Facts) -> Vec<Finding> {
    let mut all = Vec::new();
    let nodes = inv.nodes();
    let hosts: Vec<(&Node, &HostFacts)> =
        nodes.iter().filter(|n| n.role.runs_workloads()).filter_map(|n| Some((n, facts.hosts.get(&n.name)?))).collect();
    let entries = inv.declared_components();
    for (entry, (node, host)) in entries.iter().flat_map(|entry| hosts.iter().map(move |host| (entry, *host))) {
        let names = lacking_packages(inv, node, host, entry).join(", ");
        if !names.is_empty() {
            all.push(Finding {
                check: "commands".into(),
                host: node.name.clone(),
                severity: facts.for_new_hosts(host),
                message: format!("{} needs packages that are not installed: {names}", entry.name),
                remedy: format!("install {names}, or list them in [packages]"),
            });
        }
    }
    // In a running cluster the volumes may exist, and then the free space says nothing.
    if nodes.iter().all(|node| facts.membership(inv, node) == Membership::Absent) {
        all.extend(volumes(&entries, &hosts));
    }
    all
}

/// Reports the largest volume that too few hosts can store, volumes that do not fit together, and sizes that are no numbers.
fn volumes(entries: &[CatalogEntry], hosts: &[(&Node, &HostFacts)]) -> Vec<Finding> {
    let storage = entries.iter().find_map(|entry| Some((&entry.name, entry.hosts.disk.as_ref()?)));
    let (Some((storage, disk)), Some((first, _))) = (storage, hosts.first()) else { return Vec::new() };
    let finding = |node: &Node, severity, message, remedy| Finding {
        check: "disk".into(),
        host: node.name.clone(),
        severity,
        message,
        remedy,
    };
    let unchecked = |what: String| {
        let message = format!("{what} is not a number, so the space for it on {} is not checked", disk.path);
        finding(first, Severity::Warning, message, "correct the option of the component in [platform]".into())
    };
    let Some(copies) = disk.copies.as_u64() else {
        return vec![unchecked(format!("the number of copies of {storage}"))];
    };
    let with_reserve =
        |bytes: u64| bytes.saturating_mul(100).div_ceil(100_u64.saturating_sub(disk.reserved_percent.into()).max(1));
    let (mut all, mut claims) = (Vec::new(), Vec::new());
    for (owner, size) in entries.iter().flat_map(|entry| entry.volumes.iter().map(move |size| (&entry.name, size))) {
        match quantity(size) {
            Some(bytes) => claims.push((with_reserve(bytes), owner, size)),
            None => all.push(unchecked(format!("the size `{size}` of a volume of {owner}"))),
        }
    }
    let Some((largest, owner, size)) = claims.iter().max() else { return all };
    let free = |host: &HostFacts| {
        host.site.places.get(&disk.path).map_or(host.disk_free_mib, |place| place.free_mib).saturating_mul(1 << 20)
    };
    let small: Vec<_> = hosts.iter().filter(|(_, host)| free(host) < *largest).collect();
    let needed = claims.iter().map(|(bytes, ..)| *bytes).fold(0, u64::saturating_add).saturating_mul(copies);
    let available = hosts.iter().map(|(_, host)| free(host)).fold(0, u64::saturating_add);
    if let Some((node, host)) = small.first().filter(|_| ((hosts.len() - small.len()) as u64) < copies) {
        let message = format!(
            "{} free for {}; {storage} needs {} on {copies} hosts for the volume of {size} of {owner}",
            human(free(host)),
            disk.path,
            human(*largest)
        );
        let remedy = format!("mount a larger disk on {}, or give {owner} a smaller volume", disk.path);
        all.push(finding(node, Severity::Error, message, remedy));
    } else if available < needed {
        // Only a warning, because the values of the storage may let it promise more space than it has.
        let message = format!(
            "{} free for {} on all hosts; {storage} needs {} for {copies} copies of all volumes",
            human(available),
            disk.path,
            human(needed)
        );
        let remedy = format!("mount larger disks on {}, or give the components smaller volumes", disk.path);
        all.push(finding(first, Severity::Warning, message, remedy));
    }
    all
}
