//! Executes a plan in the order of the [`Schedule`]. Each step probes its host, changes it, and probes it again.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::Instant;

use crate::core::error::{Error, Kind, Result};
use crate::plan::{Plan, Step};

use super::cancel::Cancel;
use super::retry::{RetryPolicy, with_retries};
use super::runner::Runner;
use super::schedule::{End, Schedule, Skip};
use super::tally::Tally;
use crate::core::event::{Event, Outcome, Sink};
use crate::core::{StepNote, spec};

pub use super::tally::Summary;

/// The minimum time between two [`Event::Progress`] events of a step.
const PROGRESS_EVERY: Duration = Duration::from_millis(100);

/// How a plan is executed.
#[derive(Debug, Clone)]
pub struct Options {
    /// The id of the operation, which is also in the name of its journal.
    pub operation: String,
    /// The command, like `apply`.
    pub command: String,
    /// How many steps may run at the same time.
    pub concurrency: usize,
    /// How often, and after which pauses, a step is retried.
    pub retry: RetryPolicy,
}

impl Options {
    /// The options of an operation that is retried as often as usual.
    #[must_use]
    pub fn new(operation: String, command: &str, concurrency: usize) -> Self {
        Self { operation, command: command.to_owned(), concurrency, retry: RetryPolicy::default() }
    }
}

/// Executes `plan`.
///
/// Every step of the plan gets exactly one [`Event::StepEnded`].
///
/// Errors: the first failure, with its host and the number of other failures. The kind is `Interrupted` when `cancel`
/// left steps undone. A plan that cannot be ordered is refused before the first event.
pub async fn run(
    plan: &Plan,
    runner: Arc<dyn Runner>,
    opts: &Options,
    sink: Arc<dyn Sink>,
    cancel: Cancel,
) -> Result<Summary> {
    let schedule = Schedule::new(&plan.steps, opts.concurrency)?;
    let begun = Instant::now();
    sink.event(&Event::Started {
        operation: opts.operation.clone(),
        command: opts.command.clone(),
        steps: plan.steps.len(),
    });
    plan.drift.iter().for_each(|drift| sink.event(&Event::Drift(drift.clone())));
    let steps = plan.steps.iter().cloned().map(Arc::new).collect();
    let tally = Tally::new(&plan.steps, &opts.command, Arc::clone(&sink));
    let engine = Engine {
        steps,
        schedule,
        tally,
        tasks: JoinSet::new(),
        running: HashMap::new(),
        policy: opts.retry.clone(),
        runner,
        sink,
        cancel,
    };
    let sink = Arc::clone(&engine.sink);
    let result = engine.run().await;
    sink.event(&Event::Ended {
        ok: result.is_ok(),
        error: result.as_ref().err().map(ToString::to_string),
        seconds: begun.elapsed().as_secs_f64(),
    });
    result
}

struct Engine {
    steps: Vec<Arc<Step>>,
    schedule: Schedule,
    tally: Tally,
    tasks: JoinSet<Result<Outcome>>,
    running: HashMap<Id, (usize, Instant)>,
    policy: RetryPolicy,
    runner: Arc<dyn Runner>,
    sink: Arc<dyn Sink>,
    cancel: Cancel,
}

impl Engine {
    async fn run(mut self) -> Result<Summary> {
        let mut stopping = false;
        let mut at_once = false;
        loop {
            if !stopping && self.cancel.is_requested() {
                stopping = true;
                self.stop();
            }
            while !stopping && let Some(index) = self.schedule.start_next() {
                self.start(index);
            }
            if self.tasks.is_empty() {
                break;
            }
            tokio::select! {
                biased;
                () = self.cancel.at_once() => { at_once = true; break; }
                // The loop stops the operation.
                () = self.cancel.requested(), if !stopping => {}
                Some(joined) = self.tasks.join_next_with_id() => self.joined(joined),
            }
        }
        if at_once {
            let skips = self.schedule.stop("interrupted before it started");
            self.skipped(skips);
            self.tasks.shutdown().await;
            let mut cut: Vec<_> = self.running.drain().map(|(_, running)| running).collect();
            cut.sort_unstable_by_key(|&(index, _)| index);
            for (index, started) in cut {
                self.tally.cut_short(index, started.elapsed());
            }
        }
        self.tally.finish(self.cancel.is_requested())
    }

    /// Lets the running steps end, and skips all others.
    fn stop(&mut self) {
        self.sink.event(&Event::Stopping { running: self.running.len() });
        let skips = self.schedule.stop("interrupted before it started");
        self.skipped(skips);
    }

    fn start(&mut self, index: usize) {
        let step = Arc::clone(&self.steps[index]);
        self.tally.started(index);
        let (runner, sink) = (Arc::clone(&self.runner), Arc::clone(&self.sink));
        let (policy, cancel) = (self.policy.clone(), self.cancel.clone());
        // A journal that failed to record the start of this step has requested a stop.
        let may_run = !cancel.is_requested();
        let task = self.tasks.spawn(async move {
            if !may_run {
                return Err(Error::new(Kind::Interrupted, "interrupted before it changed the host"));
            }
            perform(&step, &*runner, &policy, &*sink, &cancel).await
        });
        self.running.insert(task.id(), (index, Instant::now()));
    }

    fn joined(&mut self, joined: Result<(Id, Result<Outcome>), JoinError>) {
        let (id, result) = match joined {
            Ok(done) => done,
            // A bug in the code of one step must not interrupt the steps that run on other hosts.
            Err(e) => (e.id(), Err(Error::failed("a bug in provision ended the step").source(e))),
        };
        let Some((index, started)) = self.running.remove(&id) else { return };
        let end = result.as_ref().map_or_else(|e| end_of(&self.steps[index], e), |_| End::Succeeded);
        self.tally.ended(index, result, started.elapsed());
        let skips = self.schedule.end(index, end);
        self.skipped(skips);
    }

    fn skipped(&mut self, skips: Vec<Skip>) {
        for skip in skips {
            self.tally.skipped(skip);
        }
    }
}

/// How a failed step affects the other steps. With `upgrade.drain.unfinished = "skip"` a drain that did not finish only
/// excludes its node from the rest of the phase.
fn end_of(step: &Step, error: &Error) -> End {
    let skipped = step.action.spec().is_optional() && error.kind() == Kind::Failed || spec(step.phase).isolated;
    if skipped { End::Left } else { End::Failed }
}

/// Executes one step: probes the host, changes it if it differs from the plan, and probes it again. An action that is
/// not repeatable is applied at most once.
async fn perform(
    step: &Step,
    runner: &dyn Runner,
    policy: &RetryPolicy,
    sink: &dyn Sink,
    cancel: &Cancel,
) -> Result<Outcome> {
    let again = |attempt, error: &Error| {
        sink.event(&Event::Retry { step: step.id.to_string(), attempt, error: error.to_string() });
    };
    let is_satisfied = || with_retries(policy, cancel, again, || runner.satisfied(step));
    let notes = notes(step, sink);
    if step.action.is_repeatable() {
        // After a lost reply it is unknown whether the change took effect. Therefore every attempt starts with a probe.
        let applied = AtomicBool::new(false);
        return with_retries(policy, cancel, again, || converge(step, runner, &notes, &applied)).await;
    }
    if is_satisfied().await? {
        return Ok(Outcome::Unchanged);
    }
    if let Err(error) = runner.apply(step, &notes).await {
        let lost = error.kind() == Kind::Unreachable;
        return if lost && is_satisfied().await.unwrap_or(false) { Ok(Outcome::Changed) } else { Err(error) };
    }
    if is_satisfied().await? { Ok(Outcome::Changed) } else { Err(not_converged(step)) }
}

async fn converge(
    step: &Step,
    runner: &dyn Runner,
    notes: &(dyn Fn(StepNote) + Send + Sync),
    applied: &AtomicBool,
) -> Result<Outcome> {
    if runner.satisfied(step).await? {
        return Ok(if applied.load(Ordering::Relaxed) { Outcome::Changed } else { Outcome::Unchanged });
    }
    if !step.action.is_change() {
        return runner.apply(step, notes).await.map(|()| Outcome::Unchanged);
    }
    applied.store(true, Ordering::Relaxed);
    runner.apply(step, notes).await?;
    if runner.satisfied(step).await? { Ok(Outcome::Changed) } else { Err(not_converged(step)) }
}

fn not_converged(step: &Step) -> Error {
    Error::failed("not converged: the change ended without an error, but the host still differs from the plan")
        .on(&step.host)
        .hint(format!("another program on {} may revert the change; `provision plan` shows the difference", step.host))
}

/// Converts the notes of a step to events. Progress is reported at most once per
/// [`PROGRESS_EVERY`], and always at the end.
fn notes<'a>(step: &'a Step, sink: &'a dyn Sink) -> impl Fn(StepNote) + Send + Sync + 'a {
    let last: Mutex<Option<Instant>> = Mutex::new(None);
    move |note| match note {
        StepNote::Text(text) => sink.event(&Event::Note { step: step.id.to_string(), text }),
        StepNote::Bytes { done, total } => {
            let mut last = last.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            if done >= total || last.is_none_or(|at| at.elapsed() >= PROGRESS_EVERY) {
                *last = Some(Instant::now());
                sink.event(&Event::Progress { step: step.id.to_string(), done, total });
            }
        }
    }
}

#[cfg(test)]
#[path = "run_tests.rs"]
mod tests;
