//! The packages that every minimal host has, in a version that may be older than that of the repository. Pure.

use std::collections::BTreeSet;

use super::catalog::PackageIndex;
use super::relation::{Op, Relation};
use super::walk::{Chosen, Hosts, Root, closed};
use crate::core::error::Result;
use crate::inventory::PackageKind;

/// The distribution's core, the package manager and systemd, which `provision` needs, with their dependencies.
pub(super) fn base_of(catalog: &PackageIndex) -> Result<BTreeSet<usize>> {
    let manager = match catalog.kind() {
        PackageKind::Deb => "apt",
        PackageKind::Rpm => "dnf",
    };
    let core = catalog.places().map(|i| catalog.get(i)).filter(|c| c.base).map(|c| c.name.as_str());
    let names: BTreeSet<&str> = core.chain([manager, "systemd"]).collect();
    let roots = names.into_iter().map(|name| Root { name: name.to_owned(), versions: catalog.named(name) });
    let roots: Vec<Root> = roots.filter(|root| !root.versions.is_empty()).collect();
    Ok(closed(catalog, &roots, Hosts::Empty)?.into_values().collect())
}

/// Adds what a host must update together with the chosen packages of the base: the packages that need exactly their
/// version, as the parts of systemd do. A host gets only those that it has.
pub(super) fn companions(catalog: &PackageIndex, base: &BTreeSet<usize>, chosen: &mut Chosen) {
    let is_base = |index: &usize| catalog.named(&catalog.get(*index).name).iter().any(|own| base.contains(own));
    let mut open: Vec<usize> = chosen.values().copied().filter(is_base).collect();
    while let Some(index) = open.pop() {
        let version = &catalog.get(index).version;
        // Parsing the dependencies of all packages would take seconds.
        let mentions = catalog.places().filter(|other| catalog.get(*other).fields.contains(version.as_str()));
        let needs_it = |other: &usize| exact(catalog, *other).iter().any(|relation| catalog.is(index, relation));
        let needed =
            exact(catalog, index).into_iter().filter_map(|relation| catalog.matching(&relation).first().copied());
        for other in mentions.filter(needs_it).chain(needed) {
            let own = catalog.get(other);
            if own.file.is_ok() && !chosen.contains_key(&own.name) {
                chosen.insert(own.name.clone(), other);
                open.push(other);
            }
        }
    }
}

/// The dependencies of a package on exactly one version of another.
fn exact(catalog: &PackageIndex, index: usize) -> Vec<Relation> {
    let all = catalog.requirements(index).unwrap_or_default().into_iter();
    let plain = all.filter(|requirement| requirement.when.is_empty() && requirement.any.len() == 1);
    plain.flat_map(|requirement| requirement.any).filter(|r| matches!(r.constraint, Some((Op::Equal, _)))).collect()
}
