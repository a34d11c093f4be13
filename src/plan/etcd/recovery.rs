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

/// Adds the copies before the steps of a restore.
#[must_use]
pub fn recovery_steps(sources: &Sources, restore: Vec<Step>) -> Vec<Step> {
    let mut steps = Steps::default();
    let copy = Action::CopyEtcdData(CopyEtcdData { snapshot: sources.snapshot.clone() });
    steps.add(PhaseId::Snapshot, &sources.data, "data", copy, "the cluster is rebuilt from this copy");
    steps.add(PhaseId::Snapshot, &sources.keys, "keys", Action::CopyKeys(CopyKeys {}), "the workers trust these CAs");

    steps.append(restore);
    steps.all
}
