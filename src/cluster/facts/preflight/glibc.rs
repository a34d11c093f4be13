//! Checks that the containerd of a bundle starts with the C library of each node. Pure.

use crate::bundle::{ArtifactKind, BundleManifest, containerd_glibc};
use crate::cluster::facts::finding::{Finding, Severity};
use crate::cluster::facts::model::Facts;
use crate::cluster::state::Membership;
use crate::inventory::Inventory;

/// One finding for each node whose glibc is too old or unknown. For a member it is a warning: the source may have its
/// own build under upstream's name.
#[must_use]
pub fn glibc_findings(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Vec<Finding> {
    let of_node = |node: crate::inventory::Node| {
        let host = facts.hosts.get(&node.name)?;
        let archive = bundle.find(ArtifactKind::Archive, "containerd", host.arch()?)?;
        let needed = containerd_glibc(&archive.version, &archive.source)?;
        let mut numbers = host.glibc.as_deref()?.trim_start_matches("glibc ").split('.').map_while(|n| n.parse().ok());
        let has: Option<(u32, u32)> = numbers.next().zip(numbers.next());
        if has.is_some_and(|has| has >= needed) {
            return None;
        }
        let accepted =
            facts.membership(inv, &node) == Membership::Member || inv.preflight.ignore.iter().any(|c| c == "glibc");
        let found =
            has.map_or("`getconf` reports none".into(), |(major, minor)| format!("the host has {major}.{minor}"));
        Some(Finding {
            check: "glibc".into(),
            host: node.name,
            severity: if accepted || has.is_none() { Severity::Warning } else { Severity::Error },
            message: format!(
                "containerd {} of the bundle needs glibc {}.{}, and {found}",
                archive.version, needed.0, needed.1
            ),
            remedy:
                "run `provision bundle lock --update containerd` with a source that has containerd-static-*, and build \
                     the bundle again"
                    .into(),
        })
    };
    inv.nodes().into_iter().filter_map(of_node).collect()
}
