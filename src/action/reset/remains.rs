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
    let arguments = [&reset.files, &reset.dirs, &reset.keeps].map(|names| names.join(" "));
    let leftovers = leftover_arguments(&reset.leftovers);
    Query::Remains.probe(&arguments.iter().chain(&leftovers).map(String::as_str).collect::<Vec<_>>())
}

/// The arguments of `leftovers.sh`.
pub(super) fn leftover_arguments(leftovers: &Leftovers) -> [String; 8] {
    let Leftovers { links, chains, rule_comments, nft_tables, route_tables, route_protocols, mounts, paths } =
        leftovers;
    let tables: Vec<String> = route_tables.iter().map(u32::to_string).collect();
    [links, chains, &tables, route_protocols, mounts, paths, rule_comments, nft_tables].map(|names| names.join(" "))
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
