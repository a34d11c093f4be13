//! The hosts that one run selects and skips, and the phases that it leaves to `apply`.

use std::collections::{BTreeMap, BTreeSet};

use crate::core::PhaseId;

/// The state of a run, as opposed to the content of the inventory file. No digest or schema includes it. The default
/// selects every host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostSelection {
    limit: Option<BTreeSet<String>>,
    skipped: BTreeMap<String, String>,
    pending: BTreeSet<PhaseId>,
}

impl HostSelection {
    /// The hosts that `--limit` or the command selects. `None` when the run is for all hosts.
    #[must_use]
    pub fn limit(&self) -> Option<&BTreeSet<String>> {
        self.limit.as_ref()
    }

    /// The workers that the run leaves alone, each with the reason.
    #[must_use]
    pub fn skipped(&self) -> &BTreeMap<String, String> {
        &self.skipped
    }

    /// Whether the changes of this phase are left to a later `apply`.
    #[must_use]
    pub fn is_pending(&self, phase: PhaseId) -> bool {
        self.pending.contains(&phase)
    }

    /// Leaves the changes of these phases to a later `apply`.
    pub(crate) fn leave_pending(&mut self, phases: impl IntoIterator<Item = PhaseId>) {
        self.pending.extend(phases);
    }

    /// Replaces the limit. This skips no host.
    pub(crate) fn limit_to(&mut self, hosts: BTreeSet<String>) {
        self.limit = Some(hosts);
    }

    /// Skips exactly the hosts that `other` skips, and keeps the limit.
    pub(crate) fn copy_skipped(&mut self, other: &Self) {
        self.skipped.clone_from(&other.skipped);
    }

    /// A host keeps its first reason. Other modules call `Inventory::skip`, which never skips a control plane.
    pub(in crate::inventory) fn skip(&mut self, name: &str, why: &str) {
        self.skipped.entry(name.to_owned()).or_insert_with(|| why.to_owned());
    }

    /// A selection without a limit that skips these hosts.
    pub(super) fn skipping(skipped: BTreeMap<String, String>) -> Self {
        Self { skipped, ..Self::default() }
    }
}
