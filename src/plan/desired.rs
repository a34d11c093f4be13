//! The list of all actions that an empty host would need, in order, with their dependencies. Pure.

use super::model::StepId;
use super::steps::Steps;
pub use super::steps::{Desired, When};
use crate::action::{Action, Disruption};
use crate::core::PhaseId;

/// [`Steps`] that all run on one host.
pub(super) struct HostSteps<'a> {
    host: &'a str,
    steps: Steps,
}

impl<'a> HostSteps<'a> {
    pub(super) fn new(host: &'a str) -> Self {
        Self { host, steps: Steps::default() }
    }

    pub(super) fn add(&mut self, phase: PhaseId, what: &str, action: Action, reason: impl Into<String>) -> StepId {
        self.steps.add(phase, self.host, what, action, &reason.into())
    }

    pub(super) fn when(&mut self, when: When) {
        self.steps.when(when);
    }

    pub(super) fn disrupts(&mut self, disruption: Disruption) {
        self.steps.disrupts(disruption);
    }

    pub(super) fn after(&mut self, ids: impl IntoIterator<Item = StepId>) {
        self.steps.after(ids);
    }

    /// Adds dependencies to the action with this id.
    pub(super) fn after_of(&mut self, id: &StepId, ids: impl IntoIterator<Item = StepId>) {
        if let Some(step) = self.steps.all.iter_mut().find(|s| s.id == *id) {
            step.needs.extend(ids);
        }
    }

    /// Adds dependencies to the first action only. The others depend on them through it, which keeps the plan of a
    /// large cluster small.
    pub(super) fn first_after(&mut self, ids: &[StepId]) {
        if self.steps.all.len() == 1 {
            self.after(ids.iter().cloned());
        }
    }

    pub(super) fn last_id(&self) -> Option<StepId> {
        self.steps.all.last().map(|s| s.id.clone())
    }

    pub(super) fn ids(&self) -> Vec<StepId> {
        self.steps.all.iter().map(|s| s.id.clone()).collect()
    }

    pub(super) fn into_steps(self) -> Vec<Desired> {
        self.steps.into_desired()
    }
}
