//! What a reset has not removed yet. The scripts that remove decide what is ours, so the probe shares their functions.

use super::ResetHost;
use crate::host::{Answer, Probe, Query};
use crate::inventory::Leftovers;

/// Something that a reset would remove.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Remnant<'a> {
    File(&'a str),
    /// A directory of the plan with entries that are ours.
    Directory(&'a str),
    /// A chain, an interface or a route of Kubernetes. Another runtime may have the same.
    Network(&'a str),
    /// Something that a component of the platform declares.
    Leftover(&'a str),
}

pub(super) fn probe(reset: &ResetHost) -> Probe {
    let arguments = [list("files", &reset.files), list("dirs", &reset.dirs), list("keeps", &reset.keeps)];
    let leftovers = leftover_arguments(&reset.leftovers);
    Query::Remains.probe(&arguments.iter().chain(&leftovers).map(String::as_str).collect::<Vec<_>>())
}

/// A named argument of a script, with a list as its value.
pub(super) fn list(name: &str, values: &[impl ToString]) -> String {
    format!("{name}={}", values.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

/// The arguments of `leftovers.sh`.
pub(super) fn leftover_arguments(leftovers: &Leftovers) -> [String; 8] {
    let Leftovers { links, chains, rule_comments, nft_tables, route_tables, route_protocols, mounts, paths } =
        leftovers;
    [
        list("interfaces", links),
        list("chain_prefixes", chains),
        list("rule_comments", rule_comments),
        list("nft_tables", nft_tables),
        list("route_tables", route_tables),
        list("route_protocols", route_protocols),
        list("mounts", mounts),
        list("paths", paths),
    ]
}

/// Reads the answer to [`probe`]. `None` when it is incomplete or has an unknown line.
pub(super) fn read(answer: &Answer) -> Option<Vec<Remnant<'_>>> {
    let mut lines = answer.output().ok()?.lines();
    lines.next_back().filter(|last| *last == "end")?;
    lines
        .map(|line| match line.split_once(' ')? {
            ("file", path) => Some(Remnant::File(path)),
            ("directory", path) => Some(Remnant::Directory(path)),
            ("network", name) => Some(Remnant::Network(name)),
            ("leftover", name) => Some(Remnant::Leftover(name)),
            _ => None,
        })
        .collect()
}
