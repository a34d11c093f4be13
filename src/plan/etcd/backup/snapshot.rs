//! The plans of a backup and of a drill. Pure.

use crate::action::{Action, DrillSnapshot, FetchSnapshot, ReadBackupFiles, SaveSnapshot, SendSnapshot};
use crate::core::{Digest, PhaseId};
use crate::inventory::Inventory;
use crate::plan::model::Plan;
use crate::plan::steps::Steps;

const PHASE: PhaseId = PhaseId::Snapshot;

/// The plan that creates a backup from the etcd member on `host`.
#[must_use]
pub fn backup_plan(inv: &Inventory, host: &str) -> Plan {
    let mut steps = Steps::default();
    steps.add(PHASE, host, "save", Action::SaveSnapshot(SaveSnapshot {}), "this etcd member is healthy");
    steps.add(PHASE, host, "files", Action::ReadBackupFiles(ReadBackupFiles {}), "a restore needs them");
    steps.add(PHASE, host, "fetch", Action::FetchSnapshot(FetchSnapshot {}), "the node does not keep the snapshot");
    Plan::of(&inv.cluster.name, steps.all)
}

/// The plan that restores the snapshot at `path` on `host` for a test. `upload` is its size in bytes when it has to be
/// copied there first.
#[must_use]
pub fn drill_plan(inv: &Inventory, host: &str, path: &str, digest: &Digest, upload: Option<u64>) -> Plan {
    let mut steps = Steps::default();
    if let Some(size) = upload {
        let send = Action::SendSnapshot(SendSnapshot { path: path.to_owned(), size });
        steps.add(PHASE, host, "send", send, "a node cannot decrypt a backup");
    }
    let drill = Action::DrillSnapshot(DrillSnapshot { path: path.to_owned(), digest: digest.clone() });
    steps.add(PHASE, host, "drill", drill, "only a restore shows that a backup is usable");
    Plan::of(&inv.cluster.name, steps.all)
}
