//! Checks that the containerd of a bundle starts with the C library of each node. Pure.

use crate::bundle::{ArtifactKind, BundleManifest, containerd_glibc};
use crate::cluster::facts::finding::{Finding, Report, Severity};
use crate::cluster::facts::model::Facts;
use crate::cluster::state::Membership;
use crate::inventory::{Check, Inventory};

/// One finding for each node whose glibc is too old or unknown. For a member it is a warning: the source may have its
/// own build under upstream's name.
#[must_use]
pub fn glibc_findings(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Vec<Finding> {
    let mut report = Report::new(inv, Check::Glibc);
    for node in inv.nodes() {
        let Some(host) = facts.hosts.get(&node.name) else { continue };
        let Some(archive) = host.arch().and_then(|arch| bundle.find(ArtifactKind::Archive, "containerd", arch)) else {
            continue;
        };
        let Some((needed, glibc)) = containerd_glibc(&archive.version, &archive.source).zip(host.glibc.as_ref()) else {
            continue;
        };

        let mut numbers = glibc.trim_start_matches("glibc ").split('.').map_while(|number| number.parse().ok());
        let has: Option<(u32, u32)> = numbers.next().zip(numbers.next());
        if has.is_some_and(|has| has >= needed) {
            continue;
        }

        let is_certain = has.is_some() && facts.membership(inv, &node) != Membership::Member;
        let has = has.map_or("`getconf` reports none".into(), |(major, minor)| format!("the host has {major}.{minor}"));
        report.on(&node.name).add(
            if is_certain { Severity::Error } else { Severity::Warning },
            format!("containerd {} of the bundle needs glibc {}.{}, and {has}", archive.version, needed.0, needed.1),
            "run `provision bundle lock --update containerd` with a source that has containerd-static-*, and build the \
             bundle again",
        );
    }
    report.into_findings()
}
