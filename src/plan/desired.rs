//! The list of all actions that an empty host would need, in order, with their dependencies. Pure.

use super::model::StepId;
use super::steps::Steps;
use crate::action::{Action, Disruption};
use crate::core::PhaseId;

/// The condition under which a desired action becomes a step of the plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum When {
    /// The state of the host differs from what the action creates.
    Drift,
    /// The state differs, or one of these becomes a step, because that step undoes the action or makes its result
    /// stale.
    DriftOrWith(Vec<StepId>),
    /// The state differs, and one of these becomes a step.
    OnlyWith(Vec<StepId>),
    /// One of these becomes a step. The current state does not matter.
    AlwaysWith(Vec<StepId>),
    /// The unit of the action runs, and one of its files has changed since its start or changes in the plan.
    Stale,
}

/// An action that becomes a step of the plan if its condition is met.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Desired {
    /// The id of the step.
    pub id: StepId,
    /// The phase of the step.
    pub phase: PhaseId,
    /// The host of the step.
    pub host: String,
    /// The action of the step.
    pub action: Action,
    /// The reason, in a few words.
    pub reason: String,
    /// What the step disrupts.
    pub disruption: Disruption,
    /// The ids of the steps that must end before this one, in addition to the previous step of the same host.
    pub after: Vec<StepId>,
    /// The condition under which this becomes a step.
    pub when: When,
}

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
