//! Executes consecutive steps that write small files to one host together: one probe, one change, and one probe.

use std::sync::Arc;

use super::cancel::Cancel;
use super::retry::{RetryPolicy, with_retries};
use super::runner::Runner;
use super::step::{perform, report_retry};
use crate::core::Turns;
use crate::core::error::{Error, Kind, Result};
use crate::core::event::{Outcome, Sink};
use crate::plan::Step;

/// The most steps of a batch.
pub(super) const MOST_STEPS: usize = 16;
/// The size in bytes of the largest file of a batch. The shell of the host reads it byte by byte.
const LARGEST: usize = 32 << 10;

/// Whether the step may be part of a batch.
pub(super) fn is_batched(step: &Step) -> bool {
    step.phase.turns() == Turns::None && step.action.written_file().is_some_and(|file| file.content.len() <= LARGEST)
}

/// Executes the steps, and returns the result of each. `None` is a step that did not run, because an earlier one failed.
///
/// After the common change each step runs as it does alone. So it is confirmed by its own probe, and repeated alone when
/// the connection was lost.
pub(super) async fn perform_all(
    steps: &[Arc<Step>],
    runner: &dyn Runner,
    policy: &RetryPolicy,
    sink: &dyn Sink,
    cancel: &Cancel,
) -> Vec<Option<Result<Outcome>>> {
    let mut pending: Vec<&Step> = Vec::new();
    for step in steps.iter().filter(|_| steps.len() > 1) {
        let again = |attempt, error: &Error| report_retry(step, sink, attempt, error);
        match with_retries(policy, cancel, again, || runner.satisfied(step)).await {
            Ok(true) => {}
            Ok(false) => pending.push(step),
            Err(error) => return vec![Some(Err(error))],
        }
    }
    let (mut applied, mut failure) = (pending.len(), None);
    if !pending.is_empty()
        && let Err((done, error)) = runner.apply_together(&pending).await
    {
        applied = done.min(pending.len() - 1);
        if error.kind() == Kind::Unreachable && policy.pause_after(1, &error).is_some() {
            report_retry(pending[applied], sink, 2, &error);
        } else {
            failure = Some(error);
        }
    }
    let (mut results, mut has_failed) = (Vec::new(), false);
    for step in steps {
        let place = pending.iter().position(|own| own.id == step.id);
        let result = match failure.take_if(|_| place == Some(applied)) {
            Some(error) => Some(Err(error)),
            None if has_failed && place.is_none_or(|place| place >= applied) => None,
            None => Some(perform(step, runner, policy, sink, cancel).await),
        };
        has_failed |= matches!(result, Some(Err(_)));
        let outcome = |own| if place.is_some() { Outcome::Changed } else { own };
        results.push(result.map(|result| result.map(outcome)));
    }
    results
}
