//! The records of the site's files on a host.
//!
//! The name of a record is the path of its file with `%` for each `/`. Its lines are the numbers of the owner (or
//! `unfinished`), the owner, the unit and the command. Beside it, `NAME,before` is the file that the host had, and
//! `NAME,restarts` exists when there is a unit or a command, `NAME,quiet` when there is neither, and `NAME,kubelet` when
//! the unit is the kubelet. Earlier releases wrote no mark for a file without a unit.

use std::collections::BTreeMap;

use crate::core::node_paths::SITE_RECORDS;
use crate::host::Answer;

/// The path of the record of a file.
pub(crate) fn record(path: &str) -> String {
    format!("{SITE_RECORDS}/{}", path.replace('/', "%"))
}

/// What restarts for a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restarts {
    pub unit: bool,
    pub kubelet: bool,
    /// Whether the record proves that nothing runs or restarts.
    pub is_quiet: bool,
}

/// The paths of the files in the list of the records.
pub(crate) fn placed(answer: &Answer) -> BTreeMap<String, Restarts> {
    let Answer::Dir(names) = answer else { return BTreeMap::new() };
    let has = |name: &str, mark: &str| names.contains(&format!("{name},{mark}"));
    let records = names.iter().filter(|name| name.starts_with('%') && !name.contains([',', '/']));
    records
        .map(|name| {
            (
                name.replace('%', "/"),
                Restarts { unit: has(name, "restarts"), kubelet: has(name, "kubelet"), is_quiet: has(name, "quiet") },
            )
        })
        .collect()
}
