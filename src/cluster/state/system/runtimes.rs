//! The container runtimes of a host that provision did not install.

use crate::host::{Answer, Probe, Query};

/// What [`runtimes_probe`] found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OtherRuntimes {
    /// Their names, like `Docker`.
    pub(crate) names: Vec<String>,
    /// Whether the host has copies of the files that provision replaced.
    pub(crate) saved: bool,
}

pub(crate) fn runtimes_probe() -> Probe {
    Query::Runtimes.probe(&[])
}

/// Reads the answer to [`runtimes_probe`]. `None` when it is incomplete.
pub(crate) fn other_runtimes(answer: &Answer) -> Option<OtherRuntimes> {
    let stdout = answer.output().ok()?;
    let name = |line: &str| Some(line.strip_prefix("runtime.")?.split_once('=')?.0.to_owned());
    (stdout.lines().last() == Some("end")).then(|| OtherRuntimes {
        names: stdout.lines().filter_map(name).collect(),
        saved: stdout.lines().any(|line| line == "saved"),
    })
}
