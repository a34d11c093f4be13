//! The files and units that a member lacks. It works without them only until its next boot or restart.

use std::collections::BTreeSet;

use super::input::StatusInput;
use super::pod_starts::sandbox_probes;
use crate::cluster::facts::Facts;
use crate::cluster::state::{ETCD_UNIT, Membership};
use crate::host::{Answer, Probe};
use crate::inventory::{Inventory, Node, Role};
use crate::plan::{installed_files, installed_units};

/// A node gets the files of provision in its turn of an adoption.
fn is_installed(inv: &Inventory, facts: &Facts, node: &Node) -> bool {
    let Some(host) = facts.hosts.get(&node.name) else { return false };
    match node.role {
        Role::Etcd => host.etcd.as_ref().is_some_and(|etcd| etcd.data),
        _ => facts.membership(inv, node) == Membership::Member && !host.adoption.is_pending(),
    }
}

/// The probe for the directory of a file, and its name there. A probe for the file would hash all programs.
fn listing(path: &str) -> (Probe, &str) {
    let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
    (Probe::Dir(dir.into()), name)
}

/// The probes of a node.
pub(super) fn installed_probes(inv: &Inventory, facts: &Facts, node: &Node) -> BTreeSet<Probe> {
    if !is_installed(inv, facts, node) {
        return BTreeSet::new();
    }
    let units = installed_units(inv, node).into_iter().map(|unit| Probe::Unit(unit.into()));
    let sandbox = sandbox_probes().into_iter().filter(|_| node.role != Role::Etcd);
    installed_files(inv, node).iter().map(|path| listing(path).0).chain(units).chain(sandbox).collect()
}

/// A sentence for each file and unit. A host that gave no answers is among the errors of the status.
pub(super) fn lacking(seen: &StatusInput<'_>, node: &Node) -> Vec<String> {
    let Some(answers) = seen.answers.get(&node.name).filter(|_| is_installed(seen.inv, seen.facts, node)) else {
        return Vec::new();
    };
    let is_missing = |path: &String| {
        let (probe, name) = listing(path);
        answers
            .get(&probe)
            .is_some_and(|answer| !matches!(answer, Answer::Dir(names) if names.iter().any(|n| n == name)))
    };
    let files = installed_files(seen.inv, node).into_iter().filter(is_missing).map(|path| format!("{path} is missing"));
    let units = installed_units(seen.inv, node).into_iter().filter_map(|name| {
        match answers.get(&Probe::Unit(name.into()))? {
            Answer::Unit(unit) if unit.enabled != "enabled" => Some(format!("{name} is not enabled")),
            // The row of the host has this as a fault.
            Answer::Unit(_) if name == ETCD_UNIT => None,
            Answer::Unit(unit) if unit.active != "active" => Some(format!("{name} does not run")),
            _ => None,
        }
    });
    files.chain(units).collect()
}
