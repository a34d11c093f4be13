//! The format of a plan: a versioned, serialisable list of steps.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use chrono::{DateTime, SecondsFormat, Utc};
use serde::{Deserialize, Serialize};

pub use super::step_id::StepId;
use super::timing::model::Estimate;
use crate::action::{Action, Disruption, Gate, Impact, WaitGates};
use crate::cluster::drain::forecast::Forecast;
use crate::core::escape::comment;
use crate::core::{Digest, Drift, PhaseId, Turns};
use crate::inventory::Inventory;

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
    /// The command and the hosts that the plan is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Subject>,
    /// Digests of the inputs of the plan. A saved plan is refused when any of them changed.
    pub inputs: Fingerprints,
    /// The steps. Each step comes after all steps of its `needs`.
    pub steps: Vec<Step>,
    /// The steps that may follow. They depend on what `steps` change, so they are planned again then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub later: Vec<Step>,
    /// Whether `later` also runs before `steps`: a new node joins before the old one leaves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub joins_first: bool,
    /// The hosts that the command leaves as they are, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, String>,
    /// The versions of Kubernetes, in a plan that makes the hosts match the inventory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<Versions>,
    /// Warnings for the reader that belong to no step.
    pub warnings: Vec<String>,
    /// Differences to the inventory that no step changes. They are reported, and never count as pending changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drift: Vec<Drift>,
    /// What the plan means for the applications, as they were when it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Forecast>,
    /// How long the plan takes, as far as that was known when it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub estimate: Option<Estimate>,
    /// The change request that the plan belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
}

/// The versions of Kubernetes before and after a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Versions {
    /// By version, the number of nodes that run it.
    pub running: BTreeMap<String, usize>,
    /// The version of the inventory.
    pub wanted: String,
}

/// The command and the hosts that a plan is for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subject {
    /// The command, like `node remove`.
    pub command: String,
    /// The arguments that decide what the command does.
    pub arguments: Vec<String>,
    /// The digest of the cluster's CA. `None` before the cluster is installed.
    pub ca: Option<Digest>,
    /// The hosts of the inventory, by name.
    pub hosts: BTreeMap<String, PlannedHost>,
    /// The signers of the inventory who have signed the bundle. `None` without a bundle, and in plans of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bundle_signers: Option<Vec<String>>,
    /// In a saved plan, the digest of the program that saved it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Digest>,
    /// In a saved plan, when it was saved. This distinguishes it from a used plan with the same steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved: Option<DateTime<Utc>>,
}

impl Subject {
    /// The command as a user types it, without the options that name files.
    #[must_use]
    pub fn command_line(&self) -> String {
        self.arguments.iter().fold(format!("provision {}", self.command), |line, word| format!("{line} {word}"))
    }
}

/// A host of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedHost {
    /// The address in the inventory.
    pub address: std::net::IpAddr,
    /// The digest of its `/etc/machine-id`, or without one of its boot ID and hardware. That of empty text matches no
    /// host. `None` when the command did not connect to the host.
    pub machine: Option<Digest>,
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
    /// The change must not begin after this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_after: Option<DateTime<Utc>>,
    /// No turn begins that is not expected to finish before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_end: Option<DateTime<Utc>>,
    /// The end of the approval: no window of the change may end later. Without it, a change that has begun may always continue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid_until: Option<DateTime<Utc>>,
}

impl Change {
    /// The last time at which the change may begin.
    #[must_use]
    pub fn last_start(&self) -> Option<DateTime<Utc>> {
        self.not_after.into_iter().chain(self.window_end).min()
    }
}

impl Plan {
    /// A plan of these steps. [`crate::ops::run`] adds its subject and its inputs.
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
            subject: None,
            inputs,
            steps,
            later: Vec::new(),
            joins_first: false,
            skipped: BTreeMap::new(),
            kubernetes: None,
            warnings: Vec::new(),
            drift: Vec::new(),
            forecast: None,
            estimate: None,
            change: None,
        }
    }

    /// `steps` and `later` in the order in which they begin, each with whether it is planned again.
    #[must_use]
    pub fn stages(&self) -> [(&[Step], bool); 2] {
        let (steps, later) = ((self.steps.as_slice(), false), (self.later.as_slice(), true));
        if self.joins_first { [later, steps] } else { [steps, later] }
    }

    /// The plan with only these steps. A step that needed another one gets the needs of that one.
    #[must_use]
    pub fn only(&self, wanted: impl Fn(&Step) -> bool) -> Self {
        let mut omitted: HashMap<&str, BTreeSet<StepId>> = HashMap::new();
        let mut steps = Vec::new();
        for step in &self.steps {
            let instead = |id: &StepId| omitted.get(id.as_str()).cloned().unwrap_or_else(|| [id.clone()].into());
            let needs: BTreeSet<StepId> = step.needs.iter().flat_map(instead).collect();
            if wanted(step) {
                steps.push(Step { needs: needs.into_iter().collect(), ..step.clone() });
            } else {
                omitted.insert(&step.id, needs);
            }
        }
        Self { steps, ..self.clone() }
    }

    /// The plan without the phases that this run leaves to `apply`. Their files are still sent, because a control plane
    /// needs them to compare objects.
    #[must_use]
    pub fn without_pending(&self, inv: &Inventory) -> Self {
        let phase_of = |step: &Step| match step.action {
            Action::CheckComponent(_) => PhaseId::Addons,
            Action::RecordEncryption(_) => PhaseId::SettingsControlPlane,
            _ => step.phase,
        };
        self.only(|step| !inv.selection.is_pending(phase_of(step)) || step.action.is_upload())
    }

    /// What the plan is for and when it may run, as lines with a name and a value.
    #[must_use]
    pub fn heading(&self) -> Vec<(&'static str, String)> {
        let time = |at: &DateTime<Utc>| at.to_rfc3339_opts(SecondsFormat::Secs, true);
        let mut lines = Vec::new();
        if let Some(subject) = &self.subject {
            let ca = subject.ca.as_ref().map_or("no CA yet".to_owned(), |ca| format!("CA {}", ca.short()));
            lines.extend([("Cluster", format!("{} ({ca})", self.cluster)), ("Command", subject.command_line())]);
            lines.extend(subject.build.as_ref().map(|build| ("Build of provision", build.short().to_owned())));
        }
        lines.extend(self.bundle().map(|bundle| ("Bundle", bundle)));
        if let Some(change) = &self.change {
            lines.extend(change.ticket.clone().map(|ticket| ("Ticket", ticket)));
            lines.extend(change.not_before.as_ref().map(|at| ("Not before", time(at))));
            lines.extend(change.not_after.as_ref().map(|at| ("Not after", time(at))));
            lines.extend(change.window_end.as_ref().map(|at| ("Window ends", time(at))));
            let continues = "the operator may continue the change in later windows, and pause it";
            lines.extend(
                change
                    .valid_until
                    .as_ref()
                    .map(|at| ("Valid until", format!("{} (until then, {continues})", time(at)))),
            );
        }
        // The author of a saved plan must not add lines to what its approvers read.
        lines.into_iter().map(|(name, value)| (name, comment(&value))).collect()
    }

    /// The digest and the signers of the bundle, for a command that has one.
    fn bundle(&self) -> Option<String> {
        let digest = Some(&self.inputs.bundle).filter(|digest| **digest != Digest::of(b""))?;
        Some(match self.subject.as_ref()?.bundle_signers.as_deref() {
            None => digest.to_string(),
            Some([]) => format!("{digest}, NOT SIGNED by a signer of the inventory"),
            Some(signers) => format!("{digest}, signed by {}", signers.join(", ")),
        })
    }

    /// The name of a host, with its address when the plan has it.
    #[must_use]
    pub fn host_label(&self, name: &str) -> String {
        let host = self.subject.as_ref().and_then(|subject| subject.hosts.get(name));
        host.map_or_else(|| name.to_owned(), |host| format!("{name} ({})", host.address))
    }
}

/// Digests of the inputs of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fingerprints {
    /// The version of `provision`.
    pub tool: String,
    /// The digest of the inventory with its files: [`crate::inventory::Inventory::digest`].
    pub inventory: Digest,
    /// The digest of `bundle.json`.
    pub bundle: Digest,
    /// By host, a digest of its state and of the steps that it needs.
    pub hosts: BTreeMap<String, Digest>,
}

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
    /// Whether the step empties or restarts its host in a phase whose hosts take turns.
    pub(crate) fn disturbs_in_turn(&self) -> bool {
        let empties = matches!(self.action, Action::Cordon(_) | Action::Drain(_));
        matches!(self.phase.turns(), Turns::Checked | Turns::OwnChecks)
            && (empties || self.action.impact() >= Impact::Host)
    }

    /// A step that needs no other step.
    #[must_use]
    pub fn new(phase: PhaseId, host: &str, what: &str, action: Action, reason: &str) -> Self {
        Self {
            id: StepId::new(phase, host, what),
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

    /// The hosts that the step is about: its own, or those whose node objects it reads or changes.
    #[must_use]
    pub fn nodes(&self) -> Vec<&str> {
        match &self.action {
            Action::NodeMeta(meta) => vec![&meta.node],
            Action::WaitNodeReady(wait) => vec![&wait.node],
            Action::Gate(Gate { nodes, .. }) | Action::WaitGates(WaitGates { nodes, .. }) => {
                nodes.iter().map(String::as_str).collect()
            }
            _ => vec![&self.host],
        }
    }

    /// A title of a few words that starts with a verb. It names neither the host nor the phase.
    #[must_use]
    pub fn title(&self) -> String {
        self.action.spec().title()
    }
}
