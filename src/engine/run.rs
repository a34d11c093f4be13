//! Executes a plan in the order of the [`Schedule`]. Each step probes its host, changes it, and probes it again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use crate::action::Action;
use crate::core::error::{Error, Kind, Result};
use crate::plan::{Plan, Step};

use super::batch::{MOST_STEPS, perform_all};
use super::cancel::Cancel;
use super::pace::{Pace, Pacer, Pause};
use super::retry::RetryPolicy;
use super::runner::Runner;
use super::schedule::{End, Schedule, Skip};
use super::tally::Tally;
use crate::core::event::{Event, Outcome, Sink};
use crate::core::spec;

pub use super::tally::Summary;

/// How often the step that has run longest is reported, once it has run for this time.
const STILL_RUNNING: Duration = Duration::from_secs(30);
const INTERRUPTED: &str = "interrupted before it started";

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
    /// Where the run ends before its plan does.
    pub pace: Pace,
}

impl Options {
    /// The options of an operation that is retried as often as usual.
    #[must_use]
    pub fn new(operation: String, command: &str, concurrency: usize) -> Self {
        Self {
            operation,
            command: command.to_owned(),
            concurrency,
            retry: RetryPolicy::default(),
            pace: Pace::default(),
        }
    }
}

/// Executes `plan`.
///
/// Every step of the plan gets exactly one [`Event::StepEnded`].
///
/// Errors: the first failure, with its host and the number of other failures. The kind is `Interrupted` when `cancel`
/// left steps undone, and `Paused` when the pace did. A plan that cannot be ordered is refused before the first event.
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
        pacer: Pacer::new(&opts.pace, plan),
        pause: None,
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

/// The results of the steps of one task. A step without a result did not run.
type Results = Vec<Option<Result<Outcome>>>;

struct Engine {
    steps: Vec<Arc<Step>>,
    schedule: Schedule,
    pacer: Pacer,
    /// Why the rest of the plan does not run.
    pause: Option<Error>,
    tally: Tally,
    tasks: JoinSet<Results>,
    /// The steps of each task, and its start.
    running: HashMap<Id, (Vec<usize>, Instant)>,
    policy: RetryPolicy,
    runner: Arc<dyn Runner>,
    sink: Arc<dyn Sink>,
    cancel: Cancel,
}

impl Engine {
    async fn run(mut self) -> Result<Summary> {
        let mut stopping = false;
        let mut reports = interval_at(Instant::now() + STILL_RUNNING, STILL_RUNNING);
        reports.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            if !stopping && self.cancel.is_requested() {
                stopping = true;
                self.stop();
            }
            self.start_steps();
            if self.tasks.is_empty() {
                break;
            }
            tokio::select! {
                biased;
                () = self.cancel.at_once() => break,
                // The loop stops the operation.
                () = self.cancel.requested(), if !stopping => {}
                Some(joined) = self.tasks.join_next_with_id() => self.joined(joined),
                _ = reports.tick() => self.report_longest(),
            }
        }

        let skips = self.schedule.stop(INTERRUPTED);
        self.skipped(skips);
        self.abort_running().await;

        let summary = self.tally.finish(self.cancel.is_requested())?;
        self.pause.map_or(Ok(summary), Err)
    }

    /// Lets the running steps and the present turn end, and skips all other steps.
    fn stop(&mut self) {
        self.sink.event(&Event::Stopping { running: self.running.len() });
        let skips = self.schedule.stop_only(|index| !self.pacer.is_in_turn(index), INTERRUPTED);
        self.skipped(skips);
    }

    async fn abort_running(&mut self) {
        self.tasks.shutdown().await;

        let mut cut: Vec<_> = self.running.drain().map(|(_, running)| running).collect();
        cut.sort_unstable();
        for (batch, started) in cut {
            batch.into_iter().for_each(|index| self.tally.cut_short(index, started.elapsed()));
        }
    }

    fn report_longest(&self) {
        let longest = self.running.values().filter_map(|(batch, started)| Some((*started, *batch.first()?))).min();
        if let Some((started, index)) = longest.filter(|(started, _)| started.elapsed() >= STILL_RUNNING) {
            let step = self.steps[index].id.to_string();
            self.sink.event(&Event::StillRunning { step, seconds: started.elapsed().as_secs() });
        }
    }

    /// Starts all steps that may start now.
    fn start_steps(&mut self) {
        while let Some(index) = self.schedule.next_to_start().filter(|_| !self.cancel.within_turn().is_requested()) {
            match self.pacer.admit(index) {
                Ok(time_left) => {
                    time_left.iter().for_each(|event| self.sink.event(event));
                    self.schedule.start_next();
                    self.start(index);
                }
                Err(Pause { first_step, error }) => {
                    let skips = self.schedule.stop_only(|index| index >= first_step, "the run pauses before it");
                    self.skipped(skips);
                    self.pause = Some(error);
                }
            }
        }
    }

    /// The requests to stop that the step obeys. A turn that has changed its host continues after the first one.
    fn cancel_of(&mut self, index: usize) -> Cancel {
        let step = &self.steps[index];
        let is_change = step.action.is_change() && !matches!(step.action, Action::Gate(_));
        let is_first_change = is_change && self.pacer.begins_to_change(index, &step.host);

        let has_nothing_to_complete = !self.pacer.is_in_turn(index) || is_first_change && self.cancel.is_requested();
        if has_nothing_to_complete { self.cancel.clone() } else { self.cancel.within_turn() }
    }

    /// Starts the step, and those that follow it in its batch.
    fn start(&mut self, first: usize) {
        let mut batch = vec![first];
        while batch.len() < MOST_STEPS
            && let Some(next) = batch.last().and_then(|&last| self.schedule.start_in_batch(last))
        {
            batch.push(next);
        }
        batch.iter().for_each(|&index| self.tally.started(index));
        let steps: Vec<Arc<Step>> = batch.iter().map(|&index| Arc::clone(&self.steps[index])).collect();
        let (runner, sink) = (Arc::clone(&self.runner), Arc::clone(&self.sink));
        let (policy, cancel) = (self.policy.clone(), self.cancel_of(first));
        // A journal that failed to record the start of these steps has requested a stop.
        let may_run = !cancel.is_requested();
        let task = self.tasks.spawn(async move {
            if !may_run {
                return vec![Some(Err(Error::new(Kind::Interrupted, "interrupted before it changed the host")))];
            }
            perform_all(&steps, &*runner, &policy, &*sink, &cancel).await
        });
        self.running.insert(task.id(), (batch, Instant::now()));
    }

    fn joined(&mut self, joined: Result<(Id, Results), JoinError>) {
        let (id, mut results) = match joined {
            Ok(done) => done,
            // A bug in the code of one step must not interrupt the steps that run on other hosts.
            Err(e) => (e.id(), vec![Some(Err(Error::failed("a bug in provision ended the step").source(e)))]),
        };
        let Some((batch, started)) = self.running.remove(&id) else { return };
        results.resize_with(batch.len(), || None);
        let left = batch.iter().zip(&results).filter(|(_, result)| result.is_none());
        left.for_each(|(&index, _)| self.schedule.leave_batch(index));
        for (index, result) in batch.into_iter().zip(results).filter_map(|(index, result)| Some((index, result?))) {
            let end = result.as_ref().map_or_else(|e| end_of(&self.steps[index], e), |_| End::Succeeded);
            self.tally.ended(index, result.or_else(taken_back), started.elapsed());
            let skips = self.schedule.end(index, end);
            self.skipped(skips);
        }
    }

    fn skipped(&mut self, skips: Vec<Skip>) {
        for skip in skips {
            self.tally.skipped(skip);
        }
    }
}

/// A step that obeys a request to stop has left its host as it was, which is no failure.
fn taken_back(error: Error) -> Result<Outcome> {
    if error.kind() == Kind::Interrupted { Ok(Outcome::Skipped { why: error.to_string() }) } else { Err(error) }
}

/// How a failed step affects the other steps. With `upgrade.drain.unfinished = "skip"` a drain that did not finish only
/// excludes its node from the rest of the phase. So does a turn that is taken back: the others of its wave need their gate.
fn end_of(step: &Step, error: &Error) -> End {
    let skipped = step.action.spec().is_optional() && error.kind() == Kind::Failed || spec(step.phase).isolated;
    if skipped || error.kind() == Kind::Interrupted { End::Left } else { End::Failed }
}

#[cfg(test)]
#[path = "run_tests.rs"]
mod tests;
