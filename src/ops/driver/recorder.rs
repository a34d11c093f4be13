//! The record of an operation on hosts: its journal, its progress report, and the messages to the webhook.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use chrono::{SecondsFormat, Utc};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::content::Content;
use super::env::Env;
use super::notify::{Webhook, chat_text};
use crate::action::UNCHECKED;
use crate::action::execute::{Context, Turns};
use crate::cluster::drain::forecast::Forecast;
use crate::core::error::{Error, Kind, Result, after_changes};
use crate::core::state::user_and_host;
use crate::core::{Approval, Event, Outcome, Sink, new_operation_id};
use crate::engine::{Cancel, Journal, Options, Pace, execute};
use crate::host::Identity;
use crate::inventory::Inventory;
use crate::ops::survey::Hosts;
use crate::plan::Plan;

static NUMBER: AtomicU32 = AtomicU32::new(1);

/// An operation that has begun. It may execute several plans.
pub(in crate::ops) struct Recorder<'a> {
    env: &'a Env,
    id: String,
    command: &'static str,
    sinks: Arc<Sinks>,
    cancel: Cancel,
    begun: Instant,
    notice: Notice,
    /// The hosts whose login the journal has.
    logins: Mutex<BTreeSet<String>>,
    skipped: Mutex<BTreeMap<String, String>>,
    turns: Arc<Mutex<Turns>>,
    /// Where its plans end early.
    pub(super) pace: Pace,
}

impl<'a> Recorder<'a> {
    /// Creates the journal. From now on a signal stops the operation between steps.
    pub(in crate::ops) fn begin(
        env: &'a Env,
        inv: &Inventory,
        command: &'static str,
        approval: Option<Approval>,
    ) -> Result<Self> {
        let key = env.operator_key(inv)?;
        let webhook = Webhook::of(inv)?;
        // Several operations may start in the same second.
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let id = format!("{}-{number}", new_operation_id());
        let journal = Journal::create_in(&env.state_dir()?, &inv.cluster.name, &id, command, key)?;
        let cancel = Cancel::new();
        env.console.stops(&cancel)?;
        journal.stops(cancel.clone());
        let (outcomes, changes) = Default::default();
        let sinks = Arc::new(Sinks { shown: env.console.progress(), journal, outcomes, changes });
        if let Some(approval) = approval.or(env.without_approval.clone().map(|reason| Approval::Without { reason })) {
            sinks.event(&Event::Approved(approval));
        }
        let notice =
            Notice::begin(webhook, json!({ "cluster": inv.cluster.name, "operation": id, "command": command }));
        let (logins, skipped, turns, pace) = Default::default();
        Ok(Self { env, id, command, sinks, cancel, begun: Instant::now(), notice, logins, skipped, turns, pace })
    }

    /// The request of a signal to stop.
    pub(in crate::ops) fn cancel(&self) -> &Cancel {
        &self.cancel
    }

    /// Records the logins to these hosts, each one once.
    pub(in crate::ops) fn uses(&self, hosts: &Hosts) {
        let mut recorded = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
        for (name, host) in hosts {
            if let Some(Identity { user, key }) = host.identity().filter(|_| recorded.insert(name.clone())) {
                self.sinks.event(&Event::LoggedIn { host: name.clone(), user, key });
            }
        }
    }

    /// Records the hosts that the operation skips.
    pub(in crate::ops) fn skips<'s>(&self, skipped: impl IntoIterator<Item = (&'s String, &'s String)>) {
        let mut recorded = self.skipped.lock().unwrap_or_else(PoisonError::into_inner);
        for (host, why) in skipped {
            if recorded.insert(host.clone(), why.clone()).is_none() {
                self.sinks.event(&Event::HostSkipped { host: host.clone(), why: why.clone() });
            }
        }
    }

    /// The hosts that the operation has skipped, each with the reason.
    pub(in crate::ops) fn skipped(&self) -> BTreeMap<String, String> {
        self.skipped.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn turns(&self) -> MutexGuard<'_, Turns> {
        self.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes the pauses that the plan has shown to its drains.
    pub(in crate::ops) fn announces(&self, plan: &Plan) {
        self.turns().announced = plan.forecast.as_ref().map(Forecast::announced).unwrap_or_default();
    }

    /// What the steps have reported since the last call.
    pub(in crate::ops) fn outcomes(&self) -> Outcomes {
        std::mem::take(&mut self.sinks.outcomes())
    }

    /// Records a fact about work that is not a plan.
    pub(in crate::ops) fn note(&self, text: String) {
        self.sinks.event(&Event::Note { step: self.command.into(), text });
    }

    /// A context for changes that belong to this operation.
    pub(in crate::ops) fn context(&self, inv: &Inventory, hosts: &Hosts, bundle: Option<Arc<dyn Content>>) -> Context {
        self.uses(hosts);
        let repositories = bundle.as_ref().map(|bundle| crate::registry::repositories(bundle.manifest()));
        let blob = move |digest: &_| match &bundle {
            Some(bundle) => bundle.blob(digest),
            None => Err(Error::failed(format!("the step needs the blob {digest}, and there is no bundle"))),
        };
        let sink = Arc::clone(&self.sinks) as Arc<dyn Sink>;
        let mut ctx = Context::new(hosts.clone(), Box::new(blob), Arc::new(inv.clone()), sink);
        ctx.repositories = repositories.unwrap_or_default();
        ctx.turns = Arc::clone(&self.turns);
        ctx.program.clone_from(&self.env.program);
        ctx
    }

    /// Executes a plan with a context of this operation.
    pub(in crate::ops) async fn execute(&self, ctx: Context, plan: &Plan) -> Result<()> {
        let options = Options { pace: self.pace.clone(), ..self.options() };
        execute(ctx, plan, &options, self.cancel.clone()).await.map(drop)
    }

    /// How the plans of this operation are executed.
    pub(in crate::ops) fn options(&self) -> Options {
        let options = Options::new(self.id.clone(), self.command, self.env.probing.concurrency);
        Options { retry: self.env.retry.clone(), ..options }
    }

    /// Does work that is not a plan. A signal ends it at once.
    pub(in crate::ops) async fn work<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.sinks.event(&Event::Started { operation: self.id.clone(), command: self.command.into(), steps: 0 });
        self.unless_stopped(work).await
    }

    /// Returns the result of `work`, unless a signal comes first.
    pub(super) async fn unless_stopped<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            () = self.cancel.requested() => Err(Error::new(Kind::Interrupted, "interrupted")
                .hint(format!("run `provision {}` again: it continues", self.command))),
            result = work => result,
        }
    }

    /// Writes the outcome of `result` to the journal, closes it, and returns `result`.
    pub(in crate::ops) async fn end<T>(self, result: Result<T>) -> Result<T> {
        let applications = if result.is_ok() { self.turns().summary() } else { self.turns().outages.summary() };
        if let Some(text) = &applications {
            self.sinks.journal.event(&Event::Note { step: self.command.into(), text: text.clone() });
        }

        let result = result.map_err(|error| error.after_changes(self.sinks.changes.load(Ordering::Relaxed)));
        let error = result.as_ref().err().map(ToString::to_string);
        let ended = Event::Ended { ok: result.is_ok(), error, seconds: self.begun.elapsed().as_secs_f64() };
        self.sinks.shown.event(&ended);
        self.sinks.journal.event(&ended);
        let kept = self.sinks.journal.finish();
        if let Err(error) = self.notice.end(result.as_ref().err()).await {
            self.env.warn(error.in_short());
        }
        if let Some(text) = applications.as_ref().filter(|_| result.is_err()) {
            self.env.console.message(text);
        }
        let done = match result {
            // The journal stopped the operation.
            Err(error) if error.kind() == Kind::Interrupted => return kept.and(Err(error)),
            other => other?,
        };
        kept?;
        self.env.console.message(&format!("journal: {}", self.sinks.journal.path().display()));
        if let Some(text) = &applications {
            self.env.console.message(text);
        }
        Ok(done)
    }
}

/// Passes on the events of plans. Only the operation reports its end.
struct Sinks {
    shown: Arc<dyn Sink>,
    journal: Journal,
    outcomes: Mutex<Outcomes>,
    /// How many steps of all plans have changed their host.
    changes: AtomicUsize,
}

/// What steps have reported besides the error of their plan.
#[derive(Debug, Default)]
pub(in crate::ops) struct Outcomes {
    /// The ids of the steps that failed.
    pub failed: BTreeSet<String>,
    /// The ids of the steps that changed their host.
    pub changed: BTreeSet<String>,
    /// The parts of checks that could not run.
    pub unchecked: Vec<String>,
}

impl Sinks {
    fn outcomes(&self) -> MutexGuard<'_, Outcomes> {
        self.outcomes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Sink for Sinks {
    fn event(&self, event: &Event) {
        let mut event = event.clone();
        match &mut event {
            Event::StepEnded { step, outcome: Outcome::Failed { error }, .. } => {
                self.outcomes().failed.insert(step.clone());
                *error = after_changes(error, self.changes.load(Ordering::Relaxed));
            }
            Event::StepEnded { step, outcome: Outcome::Changed, .. } => {
                self.outcomes().changed.insert(step.clone());
                self.changes.fetch_add(1, Ordering::Relaxed);
            }
            Event::Note { text, .. } if text.starts_with(UNCHECKED) => self.outcomes().unchecked.push(text.clone()),
            _ => {}
        }
        if !matches!(event, Event::Ended { .. }) {
            self.shown.event(&event);
            self.journal.event(&event);
        }
    }

    fn name_phase(&self, phase: crate::core::PhaseId, name: &'static str) {
        self.shown.name_phase(phase, name);
    }
}

/// The messages about an operation to the webhook of the inventory.
struct Notice {
    webhook: Option<Webhook>,
    /// What all messages have.
    about: Value,
    first: Option<JoinHandle<Result<()>>>,
}

impl Notice {
    fn begin(webhook: Option<Webhook>, mut about: Value) -> Self {
        let (user, host) = user_and_host();
        about["user"] = user.into();
        about["host"] = host.into();
        let first = webhook.clone().map(|webhook| {
            let message = Self::message(&about, "started", None);
            tokio::spawn(async move { webhook.send(&message).await })
        });
        Self { webhook, about, first }
    }

    fn message(about: &Value, event: &str, error: Option<&Error>) -> Value {
        let mut message = about.clone();
        message["event"] = event.into();
        message["at"] = Utc::now().to_rfc3339_opts(SecondsFormat::Millis, true).into();
        if let Some(error) = error {
            message["error"] = error.to_string().into();
        }
        message["text"] = chat_text(&message).into();
        message
    }

    /// Sends the outcome, and waits until both messages are sent.
    async fn end(self, error: Option<&Error>) -> Result<()> {
        let Some(webhook) = self.webhook else { return Ok(()) };
        let event = match error.map(Error::kind) {
            None => "succeeded",
            Some(Kind::Paused) => "paused",
            Some(_) => "failed",
        };
        let message = Self::message(&self.about, event, error);
        let first = match self.first {
            Some(first) => first.await.unwrap_or(Ok(())),
            None => Ok(()),
        };
        first.and(webhook.send(&message).await)
    }
}
