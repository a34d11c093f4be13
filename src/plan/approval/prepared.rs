//! What remains of a saved plan after `--prepare`. Pure.

use std::collections::{HashMap, HashSet};

use crate::action::Action;
use crate::core::PhaseId;
use crate::plan::model::{Plan, Step, StepId};

/// Whether a preparation can change the step, or make it unnecessary: it stores a part of the bundle, removes other parts,
/// or tests the cluster because a host got an image.
#[must_use]
pub fn depends_on_preparation(step: &Step) -> bool {
    let is_test = step.phase == PhaseId::Verify && !step.action.is_change();
    step.action.is_preparation() || is_test || matches!(step.action, Action::Prune(_))
}

/// The saved plan without what a preparation has done since. `None` when `now` still has all of that to do.
pub(super) fn remainder(saved: &Plan, now: &Plan) -> Option<Plan> {
    let pending: HashSet<&StepId> = now.steps.iter().chain(&now.later).map(|step| &step.id).collect();
    let mut done = saved.steps.iter().chain(&saved.later).filter(|step| !pending.contains(&step.id));
    if !done.any(|step| step.action.is_preparation()) {
        return None;
    }

    // A warning may be gone, such as that of the space that a host lacks for the bundle. A new one makes the plan stale.
    let still_warned: HashSet<String> = now.warnings.iter().map(|warning| without_numbers(warning)).collect();
    let mut warnings = saved.warnings.clone();
    warnings.retain(|warning| still_warned.contains(&without_numbers(warning)));

    let (steps, later) = (remaining(&saved.steps, &now.steps), remaining(&saved.later, &now.later));
    Some(Plan { steps, later, warnings, ..saved.clone() })
}

/// The steps keep their order. Their needs follow from that of the plan, and those of `now` no longer name the blobs.
fn remaining(saved: &[Step], now: &[Step]) -> Vec<Step> {
    let now: HashMap<&StepId, &Step> = now.iter().map(|step| (&step.id, step)).collect();

    let remaining = saved.iter().filter_map(|step| match now.get(&step.id) {
        None if depends_on_preparation(step) => None,
        None => Some(step.clone()),
        // It keeps the blobs of the bundle that the host has.
        Some(&current) if matches!((&step.action, &current.action), (Action::Prune(_), Action::Prune(_))) => {
            Some(current.clone())
        }
        Some(current) => Some(Step { needs: current.needs.clone(), ..step.clone() }),
    });
    remaining.collect()
}

pub(super) fn without_numbers(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_digit(), "")
}
