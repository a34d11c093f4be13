//! Checks that the hosts have what the components of the platform declare. Pure.

use super::finding::{Finding, Severity};
use super::model::{Facts, HostFacts};
use super::program_checks::listed;
use crate::bundle::{human, quantity};
use crate::cluster::state::Membership;
use crate::inventory::{CatalogEntry, Inventory, NeededPackage, Node, PackageKind};

fn package_name<'a>(package: &'a NeededPackage, host: &HostFacts) -> &'a str {
    if PackageKind::of_os(&host.os_id) == Some(PackageKind::Rpm) { &package.rpm } else { &package.deb }
}

/// The packages of a component that a host neither has nor gets from `[packages]`.
#[must_use]
pub fn lacking_packages<'a>(inv: &Inventory, node: &Node, host: &HostFacts, entry: &'a CatalogEntry) -> Vec<&'a str> {
    let missing = entry.hosts.packages.iter().filter(|package| host.missing_commands.contains(&package.program));
    let coming = listed(inv, node, host);
    missing.map(|package| package_name(package, host)).filter(|name| !coming.contains(name)).collect()
}

/// Reports missing packages, and volumes that do not fit.
pub(super) fn components(inv: &Inventory, facts: &Facts) -> Vec<Finding> {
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

/// Reports the largest volume that too few hosts can store.
fn volumes(entries: &[CatalogEntry], hosts: &[(&Node, &HostFacts)]) -> Option<Finding> {
    let (storage, disk) = entries.iter().find_map(|entry| Some((&entry.name, entry.hosts.disk.as_ref()?)))?;
    let claims = entries.iter().flat_map(|entry| entry.volumes.iter().map(move |size| (&entry.name, size)));
    let (bytes, owner, size) = claims.filter_map(|(owner, size)| Some((quantity(size)?, owner, size))).max()?;
    let needed = bytes.saturating_mul(100).div_ceil(100_u64.saturating_sub(disk.reserved_percent.into()).max(1));
    let free = |host: &HostFacts| host.site.places.get(&disk.path).map_or(host.disk_free_mib, |place| place.free_mib);
    let small: Vec<_> = hosts.iter().filter(|(_, host)| free(host) < needed.div_ceil(1 << 20)).collect();
    let copies = usize::try_from(disk.copies.as_u64()?).ok()?;
    let (node, host) = small.first().filter(|_| hosts.len() - small.len() < copies)?;
    Some(Finding {
        check: "disk".into(),
        host: node.name.clone(),
        severity: Severity::Error,
        message: format!(
            "{} free for {}; {storage} needs {} on {copies} hosts for the volume of {size} of {owner}",
            human(free(host).saturating_mul(1 << 20)),
            disk.path,
            human(needed)
        ),
        remedy: format!("mount a larger disk on {}, or give {owner} a smaller volume", disk.path),
    })
}
