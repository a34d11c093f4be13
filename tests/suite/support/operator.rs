//! An operator who runs the real commands on machines in memory.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Utc};
use provision::bundle::{BundleManifest, ByRelease};
use provision::cluster::drain::forecast::Forecast;
use provision::cluster::facts::Patience;
use provision::core::error::{Error, Result};
use provision::core::{Blob, Digest, Event, PhaseId, Sink};
use provision::engine::{Cancel, RetryPolicy};
use provision::fake::{FakeCluster, FakeConnector};
use provision::inventory::Inventory;
use provision::ops::certificates::rotation::Wish;
use provision::ops::certificates::{Csr, Install, Renew, RotateCa, RotateKey};
use provision::ops::etcd::{Opening, Recover, Restore, RestoreOptions};
use provision::ops::{
    self, Apply, Console, Content, Env, Given, Leave, Operation, Outcome, RemoveChart, Request, Reset,
};
use provision::plan::{Plan, Step, render};
use provision::registry::Presence;
use provision::report::Plain;
use secrecy::SecretString;

/// A command that changes a cluster, with its arguments.
#[derive(Clone)]
pub enum Command {
    Apply(BundleManifest),
    /// These hosts, or all.
    Reset(Option<Vec<String>>),
    /// The nodes that leave, and the one that replaces them.
    Leave(Vec<String>, Option<String>, BundleManifest),
    Reboot(&'static str),
    /// The node, and the reason.
    Drain(&'static str, &'static str),
    Uncordon(&'static str),
    Defrag,
    Stop(provision::plan::Stopping),
    Start,
    RemoveChart(&'static str),
    Csr(PathBuf),
    Install(PathBuf),
    Renew,
    RotateCa(Wish),
    RotateKey(RotateKey),
    /// The file of the backup, and `--force-data-loss`.
    Restore(PathBuf, bool, BundleManifest),
    /// The members of `--gone`.
    Recover(&'static [&'static str], BundleManifest),
}

/// A bundle whose blobs are empty.
struct InMemory(BundleManifest);

pub fn content(bundle: BundleManifest) -> Arc<dyn Content> {
    Arc::new(InMemory(bundle))
}

#[async_trait::async_trait(?Send)]
impl Content for InMemory {
    fn manifest(&self) -> &BundleManifest {
        &self.0
    }

    fn blob(&self, _: &Digest) -> Result<Blob> {
        Ok(Blob { pieces: Vec::new() })
    }

    fn bytes(&self, _: &Digest) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    /// The registry `empty.example` has no images, and every other one has all.
    async fn missing_in_registry(&self, inv: &Inventory) -> Result<Presence> {
        let is_empty = inv.registry.urls.iter().any(|url| url.contains("empty.example"));
        let images = self.0.artifacts.iter().filter(|a| is_empty && a.name.contains(':'));
        Ok(Presence { missing: images.map(|a| a.name.clone()).collect(), ..Presence::default() })
    }

    fn release_changes(&self, _: &Inventory, installed: &ByRelease) -> Result<ByRelease> {
        Ok(installed.keys().map(|release| (release.clone(), "changes Deployment hello\n".into())).collect())
    }
}

/// All that the user was shown. There is no terminal.
#[derive(Default)]
pub struct Shown {
    pub text: Mutex<String>,
    pub events: Arc<Events>,
    plan: Mutex<Option<Plan>>,
    /// The ids of the steps in the first plan, with those of its later stages.
    pub ids: Mutex<Vec<String>>,
    interrupts: bool,
    /// Where the user presses Ctrl-C.
    interrupts_at: Option<String>,
    cancel: Mutex<Cancel>,
    after_plan: Option<Box<dyn Fn() + Send + Sync>>,
}

#[derive(Default)]
pub struct Events(pub Mutex<Vec<Event>>, Mutex<Vec<PhaseName>>);

/// The name of a phase, and how many events came before it.
struct PhaseName {
    after: usize,
    phase: PhaseId,
    name: &'static str,
}

impl Events {
    /// What a log would contain.
    pub fn log(&self, verbose: bool) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = Plain::new(Box::new(file.reopen().unwrap()), verbose);

        let names = self.1.lock().unwrap();
        for (at, event) in self.0.lock().unwrap().iter().enumerate() {
            names.iter().filter(|own| own.after == at).for_each(|own| log.name_phase(own.phase, own.name));
            log.event(event);
        }
        std::fs::read_to_string(file).unwrap()
    }
}

impl Sink for Events {
    fn event(&self, event: &Event) {
        self.0.lock().unwrap().push(event.clone());
    }

    fn name_phase(&self, phase: PhaseId, name: &'static str) {
        let after = self.0.lock().unwrap().len();
        self.1.lock().unwrap().push(PhaseName { after, phase, name });
    }
}

/// Presses Ctrl-C when a step ends, or when it says what it waits for.
struct Interrupter {
    events: Arc<Events>,
    at: String,
    cancel: Cancel,
}

impl Sink for Interrupter {
    fn event(&self, event: &Event) {
        self.events.event(event);

        let place = match event {
            Event::StepEnded { step, .. } => format!("after {step}"),
            Event::Note { step, .. } => format!("during {step}"),
            _ => return,
        };
        if place == self.at && !self.cancel.is_requested() {
            self.cancel.request();
        }
    }
}

impl Shown {
    /// A user who presses Ctrl-C once: `after STEP`, or `during STEP` when that says what it waits for.
    pub fn interrupting_at(place: &str) -> Self {
        Self { interrupts_at: Some(place.into()), ..Self::default() }
    }

    /// A user who asks every operation to stop as soon as it begins.
    pub fn interrupting() -> Self {
        Self { interrupts: true, ..Self::default() }
    }

    /// A user during whose reading of the plan something happens.
    pub fn after_plan(event: impl Fn() + Send + Sync + 'static) -> Self {
        Self { after_plan: Some(Box::new(event)), ..Self::default() }
    }

    /// The forecast of the last plan.
    pub fn forecast(&self) -> Option<Forecast> {
        self.plan.lock().unwrap().as_ref()?.forecast.clone()
    }

    /// The steps of the last plan.
    pub fn steps(&self) -> Vec<Step> {
        self.plan.lock().unwrap().iter().flat_map(|plan| plan.steps.clone()).collect()
    }
}

impl Console for Shown {
    fn message(&self, line: &str) {
        *self.text.lock().unwrap() += &format!("{line}\n");
    }

    fn waits_for(&self, _: &str) {}

    fn plan(&self, plan: &Plan, _: bool) -> Result<()> {
        *self.text.lock().unwrap() += &render(plan, false);
        if self.plan.lock().unwrap().replace(plan.clone()).is_none() {
            *self.ids.lock().unwrap() = plan.steps.iter().chain(&plan.later).map(|step| step.id.to_string()).collect();
        }
        self.after_plan.iter().for_each(|event| event());
        Ok(())
    }

    fn progress(&self) -> Arc<dyn Sink> {
        let (events, cancel) = (Arc::clone(&self.events), self.cancel.lock().unwrap().clone());
        match self.interrupts_at.clone() {
            Some(at) => Arc::new(Interrupter { events, at, cancel }),
            None => events,
        }
    }

    fn is_terminal(&self) -> bool {
        false
    }

    fn answer(&self, _: &str) -> Result<String> {
        Err(Error::failed("there is no terminal"))
    }

    fn password(&self, _: &Path) -> Result<SecretString> {
        Err(Error::failed("there is no terminal"))
    }

    fn stops(&self, cancel: &Cancel) -> Result<()> {
        *self.cancel.lock().unwrap() = cancel.clone();
        if self.interrupts {
            cancel.request();
        }
        Ok(())
    }
}

/// An operator with a machine of their own.
pub struct Operator {
    pub dir: tempfile::TempDir,
    pub shown: Arc<Shown>,
    pub build: Digest,
    /// The time on the operator's clock. `None` is the real one.
    pub now: Option<DateTime<Utc>>,
    pub without_approval: Option<String>,
    pub replace_signers: Option<String>,
    pub skip_unreachable: bool,
}

impl Default for Operator {
    fn default() -> Self {
        // Every step flushes the journal. Memory is faster.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        Self {
            dir,
            shown: Arc::default(),
            build: Digest::of(b"build"),
            now: None,
            without_approval: None,
            replace_signers: None,
            skip_unreachable: false,
        }
    }
}

impl Operator {
    /// The environment of a command, with shorter waits for an API server and no pauses between attempts.
    pub fn env(&self, fake: &FakeCluster) -> Env {
        let mut env = Env::new(Arc::new(FakeConnector(fake.clone())), Arc::clone(&self.shown) as Arc<dyn Console>, 8);
        let now = self.now;
        env.clock = Box::new(move || now.unwrap_or_else(Utc::now));
        (env.state_dir, env.build) = (Some(self.dir.path().into()), Some(self.build.clone()));
        // The hosts in memory do not run it, so any small file will do.
        env.program = Some(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml").into());
        env.probing.patience = Patience { upgrade: Duration::ZERO, answer: Duration::from_secs(2) };
        env.retry = RetryPolicy { pauses: vec![Duration::ZERO; 2] };
        env.skip_unreachable = self.skip_unreachable;
        env.without_approval.clone_from(&self.without_approval);
        env.replace_signers.clone_from(&self.replace_signers);
        env
    }

    /// Runs an operation, and confirms it on the command line.
    pub async fn operate<O: Operation>(
        &self,
        fake: &FakeCluster,
        inv: &Inventory,
        request: &Request,
        operation: O,
    ) -> Result<Outcome<O::Done>> {
        let request = Request { given: Given { yes: true, name: operation.consent(inv).name }, ..request.clone() };
        let mut env = self.env(fake);
        // An inventory that was not loaded from a file has no default key for backups.
        let backs_up = inv.backup.is_encrypted() || inv.backup.allow_unencrypted.is_some();
        env.skips_backup = operation.creates_keys() && !backs_up && !inv.protection.lacks_backup_key;

        ops::run(&env, inv, &request, operation).await
    }

    /// Runs a command with these options. Returns its plan when that was only shown or saved.
    pub async fn request(
        &self,
        fake: &FakeCluster,
        inv: &Inventory,
        command: &Command,
        request: &Request,
    ) -> Result<Option<Plan>> {
        macro_rules! run {
            ($operation:expr) => {{
                let operation = $operation;
                match boxed(|| self.operate(fake, inv, request, operation)).await? {
                    Outcome::Planned { plan, .. } => Some(*plan),
                    _ => None,
                }
            }};
        }
        Ok(match command.clone() {
            Command::Apply(bundle) => run!(Apply(content(bundle))),
            Command::Reset(names) => {
                fake.world()
                    .may_go
                    .extend(names.clone().unwrap_or_else(|| inv.hosts.iter().map(|h| h.name.to_string()).collect()));
                run!(Reset::new(inv, names.as_deref())?)
            }
            Command::Leave(names, joins, bundle) => {
                fake.world().may_go.extend(names.clone());
                run!(Leave::new(inv, &names, joins.as_deref(), || Ok(content(bundle)))?)
            }
            Command::RemoveChart(release) => run!(RemoveChart(release.parse().unwrap())),
            Command::Reboot(hosts) => run!(ops::Reboot::new(inv, &[hosts.into()], 5)?),
            Command::Drain(node, reason) => run!(ops::DrainNode::new(inv, node, reason)?),
            Command::Uncordon(node) => run!(ops::UncordonNode::new(inv, node)?),
            Command::Defrag => run!(ops::etcd::Defrag::new(inv)?),
            Command::Stop(stopping) => run!(ops::power::Stop(stopping)),
            Command::Start => run!(ops::power::Start),
            Command::Csr(out) => run!(Csr::new(inv, out)?),
            Command::Install(from) => run!(Install::new(inv, from)?),
            Command::Renew => run!(Renew::new(inv)?),
            Command::RotateCa(wish) => run!(RotateCa::new(inv, wish)?),
            Command::RotateKey(key) => run!(key),
            Command::Recover(gone, bundle) => {
                let gone = gone.iter().map(|name| (*name).to_owned()).collect();
                run!(Recover { gone, from: None, snapshot: None, bundle: content(bundle) })
            }
            Command::Restore(file, force, bundle) => {
                let (env, opening) = (self.env(fake), Opening::new(None, true, inv));
                let options = RestoreOptions { file: &file, opening: &opening, on: None, force_data_loss: force };
                run!(Restore::new(&env, inv, &options, || Ok(content(bundle)))?)
            }
        })
    }

    /// Runs a command without options.
    pub async fn run(&self, fake: &FakeCluster, inv: &Inventory, command: &Command) -> Result<()> {
        self.request(fake, inv, command, &Request::default()).await.map(drop)
    }

    /// The plans and messages so far.
    pub fn text(&self) -> String {
        self.shown.text.lock().unwrap().clone()
    }
}

/// Creates a future in a frame of its own. In a debug build, the frame of the caller would have room for each of its futures,
/// and those of all commands fill most of a test's stack.
fn boxed<F: Future>(create: impl FnOnce() -> F) -> std::pin::Pin<Box<F>> {
    Box::pin(create())
}

thread_local! {
    /// The operator of this test, which has a thread of its own.
    static OPERATOR: std::rc::Rc<Operator> = std::rc::Rc::default();
}

/// The one operator of this test, who continues at once after a kill, without the records of earlier commands.
fn own() -> std::rc::Rc<Operator> {
    let operator = OPERATOR.with(std::rc::Rc::clone);
    // A test runs thousands of commands.
    let _ = std::fs::remove_dir_all(operator.dir.path().join("journal"));
    operator.shown.text.lock().unwrap().clear();
    operator.shown.events.0.lock().unwrap().clear();
    *operator.shown.plan.lock().unwrap() = None;
    operator
}

/// Runs a command as the operator of this test.
pub async fn run(fake: &FakeCluster, inv: &Inventory, command: &Command) -> Result<()> {
    own().run(fake, inv, command).await
}

/// Runs an operation as the operator of this test. `None`: there was nothing to do.
pub async fn operate<O: Operation>(fake: &FakeCluster, inv: &Inventory, operation: O) -> Result<Option<O::Done>> {
    let outcome = Box::pin(own().operate(fake, inv, &Request::default(), operation)).await?;
    Ok(if let Outcome::Done(done) = outcome { Some(done) } else { None })
}

/// All that the operator of this test could read of the last command: messages, plan, events and error.
pub fn last_shown<T>(result: &Result<T>) -> String {
    let shown = OPERATOR.with(|operator| Arc::clone(&operator.shown));
    let text = shown.text.lock().unwrap().clone();
    let plan = serde_json::to_string(&*shown.plan.lock().unwrap()).unwrap();
    let events = serde_json::to_string(&*shown.events.0.lock().unwrap()).unwrap();
    [text, plan, events, result.as_ref().err().map(Error::report).unwrap_or_default()].concat()
}

/// `etcd restore`, with `--on`.
pub async fn restore(
    fake: &FakeCluster,
    inv: &Inventory,
    bundle: &BundleManifest,
    file: &Path,
    on: Option<&str>,
) -> Result<Option<provision::ops::etcd::Restored>> {
    let (env, opening) = (own().env(fake), Opening::new(None, true, inv));
    let options = RestoreOptions { file, opening: &opening, on, force_data_loss: false };
    let restore = Restore::new(&env, inv, &options, || Ok(content(bundle.clone())))?;
    operate(fake, inv, restore).await
}

/// `node remove`, or with `joins` `node replace`.
pub async fn leave(
    fake: &FakeCluster,
    inv: &Inventory,
    bundle: &BundleManifest,
    names: &[&str],
    joins: Option<&str>,
) -> Result<()> {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    run(fake, inv, &Command::Leave(names, joins.map(str::to_owned), bundle.clone())).await
}

/// The plan of a command.
pub async fn dry_run(fake: &FakeCluster, inv: &Inventory, command: &Command) -> Result<Plan> {
    let request = Request { dry_run: true, ..Request::default() };
    Ok(own().request(fake, inv, command, &request).await?.unwrap())
}
