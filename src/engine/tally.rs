//! Counts how steps end, sends their events, and returns the result of the operation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::core::PhaseId;
use crate::core::error::{Error, Kind, Result};
use crate::plan::{Step, phase_name};

use super::schedule::Skip;
use crate::core::event::{Event, Outcome, Sink};

/// The result of a successful operation.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Summary {
    /// Steps whose host already had the planned state, and waits and tests that succeeded.
    pub unchanged: usize,
    /// Steps that changed their host.
    pub changed: usize,
    /// The duration of each phase in seconds, from the start of its first step to the end of its last one, in the order
    /// of the phases. Phases of different hosts may overlap.
    pub phases: Vec<(PhaseId, f64)>,
}

struct PhaseTally {
    left: usize,
    steps: usize,
    started: Option<Instant>,
}

/// Counts the steps of one operation. A step is named by its index in the plan.
pub(crate) struct Tally {
    /// The id, host, title and phase of each step.
    steps: Vec<(String, String, String, PhaseId)>,
    /// The command of the operation, like `apply`.
    command: String,
    phases: BTreeMap<PhaseId, PhaseTally>,
    sink: Arc<dyn Sink>,
    summary: Summary,
    failed: usize,
    skipped: usize,
    first: Option<(usize, Error)>,
}

impl Tally {
    pub(crate) fn new(steps: &[Step], command: &str, sink: Arc<dyn Sink>) -> Self {
        let mut phases: BTreeMap<PhaseId, PhaseTally> = BTreeMap::new();
        for step in steps {
            let phase = phases.entry(step.phase).or_insert(PhaseTally { left: 0, steps: 0, started: None });
            phase.left += 1;
            phase.steps += 1;
        }
        phases.keys().for_each(|phase| sink.name_phase(*phase, phase_name(steps, *phase)));

        let steps = steps.iter().map(|s| (s.id.to_string(), s.host.clone(), s.title(), s.phase)).collect();
        Self {
            steps,
            command: command.to_owned(),
            phases,
            sink,
            summary: Summary::default(),
            failed: 0,
            skipped: 0,
            first: None,
        }
    }

    pub(crate) fn started(&mut self, index: usize) {
        let (id, host, title, phase) = &self.steps[index];
        if let Some(state) = self.phases.get_mut(phase)
            && state.started.is_none()
        {
            state.started = Some(Instant::now());
            self.sink.event(&Event::PhaseStarted { phase: *phase, steps: state.steps });
        }
        self.sink.event(&Event::StepStarted { step: id.clone(), host: host.clone(), title: title.clone() });
    }

    pub(crate) fn ended(&mut self, index: usize, result: Result<Outcome>, took: Duration) {
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(error) => {
                let error = if error.host().is_some() { error } else { error.on(&self.steps[index].1) };
                let outcome = Outcome::Failed { error: error.to_string() };
                self.first.get_or_insert((index, error));
                outcome
            }
        };
        self.report(index, outcome, took);
    }

    /// Counts a step that was interrupted while it ran.
    pub(crate) fn cut_short(&mut self, index: usize, took: Duration) {
        let error = "interrupted while it ran: it may or may not have taken effect".to_owned();
        self.report(index, Outcome::Failed { error }, took);
    }

    pub(crate) fn skipped(&mut self, skip: Skip) {
        self.report(skip.index, Outcome::Skipped { why: skip.why }, Duration::ZERO);
    }

    fn report(&mut self, index: usize, outcome: Outcome, took: Duration) {
        match outcome {
            Outcome::Unchanged => self.summary.unchanged += 1,
            Outcome::Changed => self.summary.changed += 1,
            Outcome::Skipped { .. } => self.skipped += 1,
            Outcome::Failed { .. } => self.failed += 1,
        }
        let (id, host, _, phase) = &self.steps[index];
        self.sink.event(&Event::StepEnded {
            step: id.clone(),
            host: host.clone(),
            outcome,
            seconds: took.as_secs_f64(),
        });
        let Some(state) = self.phases.get_mut(phase) else { return };
        state.left -= 1;
        if state.left == 0
            && let Some(started) = state.started
        {
            let seconds = started.elapsed().as_secs_f64();
            self.summary.phases.push((*phase, seconds));
            self.sink.event(&Event::PhaseEnded { phase: *phase, seconds });
        }
    }

    /// The result of the operation, after every step ended or was skipped.
    ///
    /// Errors: the first failure, or `Interrupted`.
    pub(crate) fn finish(mut self, interrupted: bool) -> Result<Summary> {
        self.summary.phases.sort_unstable_by_key(|&(phase, _)| phase);
        if self.failed == 0 && self.skipped == 0 {
            return Ok(self.summary);
        }
        let done = self.summary.unchanged + self.summary.changed;
        if interrupted {
            let counts = format!("interrupted: {done} of {} steps are done", self.steps.len());
            let error = Error::new(Kind::Interrupted, counts)
                .hint(format!("run {} again: it continues where it stopped", self.command));
            return Err(match self.first {
                Some((_, first)) => error.source(first),
                None => error,
            });
        }
        let Some((index, first)) = self.first else { return Ok(self.summary) };
        let (id, host, title, _) = &self.steps[index];
        let others = match self.failed - 1 {
            0 => String::new(),
            n => format!("; {n} more failed"),
        };
        let left = match self.skipped {
            0 => String::new(),
            n => format!("; {n} not run"),
        };
        let mut error = Error::new(first.kind(), format!("failed to {title} (step {id}{others}{left})")).on(host);
        for hint in hints(&first) {
            error = error.hint(hint);
        }
        Err(error.source(first))
    }
}

/// The hints of the outermost error that has any. They are the most specific ones for the attempted action.
fn hints(error: &Error) -> Vec<String> {
    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = next {
        if let Some(ours) = error.downcast_ref::<Error>()
            && !ours.hints().is_empty()
        {
            return ours.hints().to_vec();
        }
        next = error.source();
    }
    Vec::new()
}
