//! The packages of the operating system that a host has.

use std::collections::{BTreeMap, BTreeSet};

use crate::bundle::os_packages::compare;
use crate::host::{Probe, Query};
use crate::inventory::PackageKind;

/// How the line of a package ends that the site has excluded from updates.
const HELD: &str = " held";

/// The probe for these packages. Without names, it lists all.
#[must_use]
pub fn packages_probe(kind: PackageKind, names: &[&str]) -> Probe {
    match kind {
        PackageKind::Deb => Query::PackagesDeb.probe(names),
        PackageKind::Rpm => Query::PackagesRpm.probe(names),
    }
}

/// The versions in the output of [`packages_probe`], by name.
#[must_use]
pub fn installed(kind: PackageKind, output: &str) -> BTreeMap<&str, &str> {
    let mut all: BTreeMap<&str, &str> = BTreeMap::new();
    for (name, version) in output.lines().filter_map(|l| l.trim_end_matches(HELD).split_once(' ')) {
        // A package may be installed for two architectures or in two versions. The newest one counts.
        let newest = all.entry(name).or_insert(version);
        if compare(kind, version, newest).is_gt() {
            *newest = version;
        }
    }
    all
}

/// The names of the packages in the output of [`packages_probe`] that the site holds with `apt-mark`.
#[must_use]
pub fn held(output: &str) -> BTreeSet<&str> {
    output.lines().filter_map(|line| Some(line.strip_suffix(HELD)?.split_once(' ')?.0)).collect()
}
