//! The steps that would disrupt something only because a probe got no answer. Pure.

use super::assemble::Observations;
use super::model::Step;
use crate::action::Disruption;
use crate::cluster::state::readable;
use crate::core::error::Error;
use crate::host::Probe;

/// A probe without an answer, on which a step that disrupts depends.
#[derive(Debug)]
pub struct Unanswered {
    pub host: String,
    pub probe: Probe,
    /// The refusal of a plan with that step.
    pub refusal: Error,
}

/// The probes of these steps whose answers cannot be read. A step that disrupts nothing may run without an answer: it probes
/// again, and at worst writes what is already there.
#[must_use]
pub fn unanswered(steps: &[Step], answers: &Observations) -> Vec<Unanswered> {
    let mut all: Vec<Unanswered> = Vec::new();
    for step in steps.iter().filter(|step| step.disruption > Disruption::Quiet) {
        let action = step.action.spec();
        let host = action.through().unwrap_or(&step.host);
        for probe in action.probes() {
            let answer = answers.get(host).and_then(|of_host| of_host.get(&probe));
            let Some(Err(cause)) = answer.map(|answer| readable(&probe, answer)) else { continue };
            let message =
                format!("failed to read whether the step \"{}\" is needed; nothing was changed", step.title());
            let refusal = Error::refused(message)
                .on(host)
                .source(cause)
                .hint("repair the cause, which `provision status` may show, and run this command again");
            all.push(Unanswered { host: host.to_owned(), probe, refusal });
        }
    }
    all
}
