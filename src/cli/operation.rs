//! An operation on hosts: its journal and its progress report. It may execute several plans, because a later plan can
//! depend on what an earlier one changed.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use chrono::{SecondsFormat, Utc};
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::args::Global;
use super::operator;
use crate::action::execute::Context;
use crate::bundle::Bundle;
use crate::core::error::{Error, Kind, Result};
use crate::core::state::user_and_host;
use crate::core::{Approval, Event, Sink, new_operation_id};
use crate::engine::{Cancel, Journal, Lease, Options, Summary, execute};
use crate::host::Identity;
use crate::inventory::Inventory;
use crate::ops::{Hosts, Webhook};
use crate::plan::Plan;
use crate::report::{Tee, reporter};

static NUMBER: AtomicU32 = AtomicU32::new(1);

pub(super) struct Operation {
    id: String,
    command: &'static str,
    concurrency: usize,
    journal: Arc<Journal>,
    sink: Arc<dyn Sink>,
    cancel: Cancel,
    begun: Instant,
    notice: Notice,
    /// The hosts whose login the journal has.
    logins: Mutex<BTreeSet<String>>,
}

impl Operation {
    /// Creates the journal. From now on a signal stops the operation between steps.
    pub(super) fn begin(command: &'static str, inv: &Inventory, global: &Global) -> Result<Self> {
        let key = operator::key(inv, global)?;
        let webhook = Webhook::of(inv)?;
        // Several operations may start in the same second.
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let id = format!("{}-{number}", new_operation_id());
        let journal = Arc::new(Journal::create(&inv.cluster.name, &id, command, key)?);
        let shown = reporter(global.format, global.verbose, std::io::stderr().is_terminal());
        let sink: Arc<dyn Sink> = Arc::new(Tee(vec![shown, Arc::clone(&journal) as Arc<dyn Sink>]));
        let cancel = Cancel::new();
        cancel.on_signals()?;
        journal.stops(cancel.clone());
        let reason = global.without_approval.clone().map(|reason| Approval::Without { reason });
        if let Some(approval) = global.approval.clone().or(reason) {
            sink.event(&Event::Approved(approval));
        }
        let concurrency = global.concurrency;
        let notice =
            Notice::begin(webhook, json!({ "cluster": inv.cluster.name, "operation": id, "command": command }));
        Ok(Self {
            id,
            command,
            concurrency,
            journal,
            sink,
            cancel,
            begun: Instant::now(),
            notice,
            logins: Mutex::default(),
        })
    }

    /// The request of a signal to stop.
    pub(super) fn cancel(&self) -> &Cancel {
        &self.cancel
    }

    /// Records the logins to these hosts, each one once.
    pub(super) fn uses(&self, hosts: &Hosts) {
        let mut recorded = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
        for (name, host) in hosts {
            if let Some(Identity { user, key }) = host.identity().filter(|_| recorded.insert(name.clone())) {
                self.sink.event(&Event::LoggedIn { host: name.clone(), user, key });
            }
        }
    }

    /// Records a fact about work that is not a plan.
    pub(super) fn note(&self, text: String) {
        self.sink.event(&Event::Note { step: self.command.into(), text });
    }

    /// A context for changes that belong to this operation.
    pub(super) fn context(&self, inv: &Inventory, hosts: &Hosts, bundle: Option<&Bundle>) -> Context {
        self.uses(hosts);
        let bundle = bundle.cloned();
        let blob = move |digest: &_| match &bundle {
            Some(bundle) => bundle.blob(digest),
            None => Err(Error::failed(format!("the step needs the blob {digest}, and there is no bundle"))),
        };
        let sink = Arc::new(Part(Arc::clone(&self.sink)));
        Context::new(hosts.clone(), Box::new(blob), Arc::new(inv.clone()), sink)
    }

    /// Executes a plan.
    pub(super) async fn run(
        &self,
        plan: &Plan,
        inv: &Inventory,
        hosts: &Hosts,
        bundle: Option<&Bundle>,
    ) -> Result<Summary> {
        self.execute(self.context(inv, hosts, bundle), plan).await
    }

    /// Executes a plan with a context of this operation.
    pub(super) async fn execute(&self, ctx: Context, plan: &Plan) -> Result<Summary> {
        execute(ctx, plan, &self.options(), self.cancel.clone()).await
    }

    /// How the plans of this operation are executed.
    pub(super) fn options(&self) -> Options {
        Options::new(self.id.clone(), self.command, self.concurrency)
    }

    /// Reports the start of work that is not a plan.
    pub(super) fn started(&self) {
        self.sink.event(&Event::Started { operation: self.id.clone(), command: self.command.into(), steps: 0 });
    }

    /// Does work that is not a plan. A signal ends it at once.
    pub(super) async fn work<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.started();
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
    pub(super) fn end<T>(self, result: Result<T>) -> Result<T> {
        self.sink.event(&Event::Ended {
            ok: result.is_ok(),
            error: result.as_ref().err().map(ToString::to_string),
            seconds: self.begun.elapsed().as_secs_f64(),
        });
        let kept = self.journal.finish();
        self.notice.end(&result);
        let done = match result {
            // The journal stopped the operation.
            Err(error) if error.kind() == Kind::Interrupted => return kept.and(Err(error)),
            other => other?,
        };
        kept?;
        eprintln!("journal: {}", self.journal.path().display());
        Ok(done)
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
            let message = Self::message(&about, "started");
            tokio::spawn(async move { webhook.send(&message).await })
        });
        Self { webhook, about, first }
    }

    fn message(about: &Value, event: &str) -> Value {
        let mut message = about.clone();
        message["event"] = event.into();
        message["at"] = Utc::now().to_rfc3339_opts(SecondsFormat::Millis, true).into();
        message
    }

    /// Sends the outcome, and waits until both messages are sent.
    fn end<T>(self, result: &Result<T>) {
        let Some(webhook) = self.webhook else { return };
        let mut message = Self::message(&self.about, if result.is_ok() { "succeeded" } else { "failed" });
        if let Err(error) = result {
            message["error"] = error.to_string().into();
        }
        let sending = async {
            let first = match self.first {
                Some(first) => first.await.unwrap_or(Ok(())),
                None => Ok(()),
            };
            first.and(webhook.send(&message).await)
        };
        if let Err(error) = tokio::task::block_in_place(|| Handle::current().block_on(sending)) {
            eprintln!("Warning: {}", error.in_short());
        }
    }
}

/// Passes on the events of one plan. Only the operation reports its end.
struct Part(Arc<dyn Sink>);

impl Sink for Part {
    fn event(&self, event: &Event) {
        if !matches!(event, Event::Ended { .. }) {
            self.0.event(event);
        }
    }
}

/// Takes the lease on the hosts, for a command that may change them.
///
/// Errors (`Refused`): the inventory requires approvals or an operator's key, and there is none; another operation has
/// the lease.
pub(super) async fn enter(lease: &mut Lease, inv: &Inventory, hosts: &Hosts, global: &Global) -> Result<()> {
    approved(inv, global)?;
    operator::key(inv, global)?;
    enter_unapproved(lease, inv, hosts).await
}

/// The same for an operation that needs no approval.
pub(super) async fn enter_unapproved(lease: &mut Lease, inv: &Inventory, hosts: &Hosts) -> Result<()> {
    lease.enter(inv, hosts).await?;
    if lease.is_partial() {
        eprintln!(
            "warning: the lock does not cover all control planes, and the API did not store it; make sure that no other \
             operator changes the cluster"
        );
    }
    Ok(())
}

/// Refuses a change without the approvals that the inventory requires.
pub(super) fn approved(inv: &Inventory, global: &Global) -> Result<()> {
    let required = inv.trust.approvals;
    if required == 0 || global.approval.is_some() || global.without_approval.is_some() {
        return Ok(());
    }
    Err(Error::refused(format!(
        "the inventory requires {required} approvals for changes of cluster {}; nothing was changed",
        inv.cluster.name
    ))
    .hint("save a plan with `provision plan --out FILE`, let the approvers run `provision plan approve FILE --key KEY`, then run `provision apply --plan FILE`")
    .hint("for other commands see their option --save-plan; for an emergency, pass --without-approval REASON: the journal records the reason"))
}

/// Executes a plan as the whole operation.
pub(super) async fn carry_out(
    plan: &Plan,
    command: &'static str,
    inv: &Inventory,
    hosts: &Hosts,
    bundle: Option<&Bundle>,
    global: &Global,
) -> Result<Summary> {
    let operation = Operation::begin(command, inv, global)?;
    let result = operation.run(plan, inv, hosts, bundle).await;
    operation.end(result)
}
