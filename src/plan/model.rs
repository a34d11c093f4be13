//! The format of a plan: a versioned, serialisable list of steps.

use std::collections::BTreeMap;

use chrono::{DateTime, SecondsFormat, Utc};
use serde::{Deserialize, Serialize};

use crate::action::{Action, Disruption};
use crate::core::{Digest, Drift, PhaseId};

/// The version of the plan format that this program writes and reads.
pub const PLAN_FORMAT: u32 = 2;

/// A complete plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The version of the format with which the plan was written: [`PLAN_FORMAT`].
    pub format_version: u32,
    /// The cluster's name.
    pub cluster: String,
    /// Digests of the inputs of the plan. `apply --plan` refuses the plan when any of them changed.
    pub inputs: Fingerprints,
    /// The steps. Each step comes after all steps of its `needs`.
    pub steps: Vec<Step>,
    /// Warnings for the reader that belong to no step.
    pub warnings: Vec<String>,
    /// Differences to the inventory that no step changes. They are reported, and never count as pending changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drift: Vec<Drift>,
    /// The change request that the plan belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
}

/// A change request. The signatures of the approvers cover it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Change {
    /// The id of its ticket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ticket: Option<String>,
    /// The plan must not be applied before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_before: Option<DateTime<Utc>>,
    /// `apply` must not start after this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_after: Option<DateTime<Utc>>,
}

impl Change {
    /// The change request as lines with a name and a value.
    #[must_use]
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let time = |at: &DateTime<Utc>| at.to_rfc3339_opts(SecondsFormat::Secs, true);
        let mut lines = Vec::new();
        lines.extend(self.ticket.clone().map(|ticket| ("Ticket", ticket)));
        lines.extend(self.not_before.as_ref().map(|at| ("Not before", time(at))));
        lines.extend(self.not_after.as_ref().map(|at| ("Not after", time(at))));
        lines
    }
}

impl Plan {
    /// A plan of these steps without inputs: its digests are those of empty text, so it cannot become stale.
    #[must_use]
    pub fn of(cluster: &str, steps: Vec<Step>) -> Self {
        let inputs = Fingerprints {
            tool: env!("CARGO_PKG_VERSION").into(),
            inventory: Digest::of(b""),
            bundle: Digest::of(b""),
            hosts: BTreeMap::new(),
        };
        Self {
            format_version: PLAN_FORMAT,
            cluster: cluster.to_owned(),
            inputs,
            steps,
            warnings: Vec::new(),
            drift: Vec::new(),
            change: None,
        }
    }
}

/// Digests of the inputs of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fingerprints {
    /// The version of `provision`.
    pub tool: String,
    /// The digest of the parsed inventory with its defaults.
    pub inventory: Digest,
    /// The digest of `bundle.json`.
    pub bundle: Digest,
    /// By host, a digest of its state and of the steps that it needs.
    pub hosts: BTreeMap<String, Digest>,
}

/// The id of a step: `<phase>/<host>/<what>`.
pub type StepId = String;

/// One step: one action on one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The id, unique in the plan.
    pub id: StepId,
    /// The phase of the step.
    pub phase: PhaseId,
    /// The host on which the step runs.
    pub host: String,
    /// The change or check that the step makes.
    pub action: Action,
    /// Why the step is needed: what the inventory requires, and what the probe returned.
    pub reason: String,
    /// A unified diff of the file that the step writes, with secrets masked. `None` for a step that writes no file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diff: Option<String>,
    /// What the step disrupts.
    pub disruption: Disruption,
    /// The ids of the steps that must end before this one starts.
    pub needs: Vec<StepId>,
}

impl Step {
    /// A step that needs no other step.
    #[must_use]
    pub fn new(phase: PhaseId, host: &str, what: &str, action: Action, reason: &str) -> Self {
        Self {
            id: format!("{}/{host}/{what}", phase.as_str()),
            phase,
            host: host.to_owned(),
            disruption: action.disruption(),
            action,
            reason: reason.to_owned(),
            diff: None,
            needs: Vec::new(),
        }
    }

    /// The step, after these other steps.
    #[must_use]
    pub fn after(mut self, needs: impl IntoIterator<Item = StepId>) -> Self {
        self.needs.extend(needs);
        self
    }

    /// A title of a few words that starts with a verb. It names neither the host nor the phase.
    #[must_use]
    pub fn title(&self) -> String {
        self.action.spec().title()
    }
}
