//! The steps that make a restore a recovery from a surviving member of etcd. Pure.

use crate::action::{Action, CopyEtcdData, CopyKeys};
use crate::core::PhaseId;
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

/// Adds the copies to the steps of a restore. They follow its preparation, which installs the etcd that replays the log of
/// a killed member.
#[must_use]
pub fn recovery_steps(sources: &Sources, mut preparation: Vec<Step>) -> Vec<Step> {
    let first = preparation.iter().position(|step| step.phase == PhaseId::Restore).unwrap_or_default();
    let restore = preparation.split_off(first);
    let mut steps = Steps::following(&preparation.iter().map(|step| step.id.clone()).collect::<Vec<_>>());
    steps.all = preparation;

    let copy = Action::CopyEtcdData(CopyEtcdData { snapshot: sources.snapshot.clone() });
    steps.add(PhaseId::Snapshot, &sources.data, "data", copy, "the cluster is rebuilt from this copy");
    steps.add(PhaseId::Snapshot, &sources.keys, "keys", Action::CopyKeys(CopyKeys {}), "the workers trust these CAs");

    steps.append(restore);
    steps.all
}
