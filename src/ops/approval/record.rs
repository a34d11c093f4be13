//! The saved plans that have begun on a cluster, and those that are used up. The hosts keep this record, so that it is the
//! same for every operator. The operator's machine keeps its own, because a host that is reset keeps nothing.

use serde::{Deserialize, Serialize};

use crate::core::Digest;
use crate::host::Answer;

/// How many used plans a record keeps.
const KEPT: usize = 500;

/// How far the change of a saved plan has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Progress {
    /// No step has run.
    New,
    /// Steps may have run.
    Begun,
    /// Only the steps are left that remove the marks of the unfinished change, and later stages.
    Closing,
    /// The change is complete, or another command has replaced it.
    Used,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    plan: Digest,
    command: String,
    progress: Progress,
}

/// The plans in the order in which they began.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    plans: Vec<Entry>,
}

impl Record {
    pub(super) fn progress(&self, plan: &Digest) -> Progress {
        self.plans.iter().find(|entry| entry.plan == *plan).map_or(Progress::New, |entry| entry.progress)
    }

    /// Records that a plan came at least this far.
    pub(super) fn advance(&mut self, plan: &Digest, command: &str, progress: Progress) {
        match self.plans.iter_mut().find(|entry| entry.plan == *plan) {
            Some(entry) => entry.progress = entry.progress.max(progress),
            None => self.plans.push(Entry { plan: plan.clone(), command: command.into(), progress }),
        }
        self.plans.drain(..self.plans.len().saturating_sub(KEPT));
    }

    /// Adds the record of another host, which may have missed a write or have one more.
    pub(super) fn merge(&mut self, other: &Self) {
        other.plans.iter().for_each(|entry| self.advance(&entry.plan, &entry.command, entry.progress));
    }

    /// Ends the unfinished plans that this completed command replaces: its own, and after `apply` all. Without this, the
    /// approval of an interrupted reset would still hold when the host has joined again.
    pub(super) fn close(&mut self, command: &str) {
        for entry in self.plans.iter_mut().filter(|entry| command == "apply" || entry.command == command) {
            entry.progress = Progress::Used;
        }
        self.abandon_opposite(command);
    }

    /// Ends the unfinished plans that this command undoes. The approval of a failed stop would otherwise still hold when
    /// the cluster serves again, and that of an upgrade after its rollback.
    pub(super) fn abandon_opposite(&mut self, command: &str) {
        let is_undone = |other: &str| match command {
            "cluster start" => other == "cluster stop",
            "cluster stop" => other == "cluster start",
            "etcd restore" => other != command,
            _ => false,
        };
        for entry in self.plans.iter_mut().filter(|entry| is_undone(&entry.command)) {
            entry.progress = Progress::Used;
        }
    }
}

/// The JSON in a file of a host. `None` when there is no such file, `Some(None)` when it cannot be read.
pub(super) fn read<T: serde::de::DeserializeOwned>(answer: Option<&Answer>) -> Option<Option<T>> {
    match answer {
        Some(Answer::Absent) => None,
        Some(Answer::File(file)) => Some(file.content.as_ref().and_then(|text| serde_json::from_slice(text).ok())),
        _ => Some(None),
    }
}
