//! What a reset has not removed yet. The scripts that remove decide what is ours, so the probe shares their functions.

use super::ResetHost;
use crate::host::{Answer, Probe, Query};

/// Something that a reset would remove.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Remnant<'a> {
    File(&'a str),
    /// A directory of the plan with entries that are ours.
    Directory(&'a str),
}

pub(super) fn probe(reset: &ResetHost) -> Probe {
    let arguments = [&reset.files, &reset.dirs, &reset.keeps].map(|names| names.join(" "));
    Query::Remains.probe(&arguments.each_ref().map(String::as_str))
}

/// Reads the answer to [`probe`]. `None` when it is incomplete or has an unknown line.
pub(super) fn read(answer: &Answer) -> Option<Vec<Remnant<'_>>> {
    let mut lines = answer.output().ok()?.lines();
    lines.next_back().filter(|last| *last == "end")?;
    lines
        .map(|line| match line.split_once(' ')? {
            ("file", path) => Some(Remnant::File(path)),
            ("directory", path) => Some(Remnant::Directory(path)),
            _ => None,
        })
        .collect()
}
