//! The steps that make a restore a recovery from a surviving member of etcd. Pure.

use crate::action::{Action, CopyEtcdData, CopyKeys, RemoveFile};
use crate::core::PhaseId;
use crate::core::node_paths::{RECOVERY_PENDING, RESTORING};
use crate::inventory::Inventory;
use crate::plan::model::Step;
use crate::plan::steps::Steps;

/// Where a recovery finds what a backup would have.
#[derive(Debug, Clone)]
pub struct Sources {
    /// The host with the data of etcd.
    pub data: String,
    /// The path of a snapshot on that host, in place of the data of its member.
    pub snapshot: Option<String>,
    /// The control plane with the CAs.
    pub keys: String,
}

/// Adds the copies before the steps of a restore, and the end of their use before its last steps.
#[must_use]
pub fn recovery_steps(inv: &Inventory, sources: &Sources, restore: Vec<Step>) -> Vec<Step> {
    let mut steps = Steps::default();
    let copy = Action::CopyEtcdData(CopyEtcdData { snapshot: sources.snapshot.clone() });
    steps.add(PhaseId::Snapshot, &sources.data, "data", copy, "the cluster is rebuilt from this copy");
    steps.add(PhaseId::Snapshot, &sources.keys, "keys", Action::CopyKeys(CopyKeys {}), "the workers trust these CAs");

    let is_last = |step: &Step| matches!(&step.action, Action::RemoveFile(file) if file.path == RESTORING);
    let (last, earlier): (Vec<Step>, Vec<Step>) = restore.into_iter().partition(is_last);
    steps.append(earlier);

    // An interrupted run may have had other sources.
    for host in inv.hosts.iter().filter(|host| !inv.may_skip(&host.name)) {
        let mark = Action::RemoveFile(RemoveFile { path: RECOVERY_PENDING.into() });
        steps.add(PhaseId::Reconnect, &host.name, "recovered", mark, "no later recovery may use these copies");
    }
    steps.append(last);
    steps.all
}
