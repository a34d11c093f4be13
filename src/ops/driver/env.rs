//! All that an operation uses besides the inventory: hosts, the user, the clock, and files on the operator's machine.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures::StreamExt as _;
use secrecy::SecretString;

use crate::bundle::SigningKey;
use crate::cluster::facts::{Facts, Patience, gather};
use crate::core::error::{Error, Kind, Result};
use crate::core::ranges::compress;
use crate::core::{Digest, Sink, hash_file};
use crate::engine::{Cancel, Lease, RetryPolicy};
use crate::host::Connector;
use crate::host::ssh::{SshConnector, SshOptions};
use crate::inventory::{Inventory, Node};
use crate::ops::survey::{Hosts, Probing};
use crate::plan::Plan;

/// How long provision waits until a `kubeadm upgrade` of an earlier run has ended, and how long it repeats the probes when
/// the API server answered before and is now too busy.
const PATIENCE: Patience = Patience { upgrade: Duration::from_secs(300), answer: Duration::from_secs(30) };

/// After this time, a command says what it waits for.
const SILENCE: Duration = Duration::from_secs(2);
/// What a command waits for while it gathers facts.
pub const FACTS: &str = "the hosts to report their state";

/// The user of a command.
pub trait Console: Send + Sync {
    /// Shows a line that is not the result of the command.
    fn message(&self, line: &str);
    /// Says what the command has been waiting for since some seconds.
    fn waits_for(&self, what: &str);
    /// Shows a plan. With `is_result`, the command ends with it.
    fn plan(&self, plan: &Plan, is_result: bool) -> Result<()>;
    /// A receiver for the events of one operation.
    fn progress(&self) -> Arc<dyn Sink>;
    /// Whether a user can answer questions.
    fn is_terminal(&self) -> bool;
    /// The answer to a question, without its line feed.
    fn answer(&self, question: &str) -> Result<String>;
    /// The password of the operator's key.
    fn password(&self, key: &Path) -> Result<SecretString>;
    /// Passes on the user's requests to stop from now on.
    fn stops(&self, cancel: &Cancel) -> Result<()>;
}

/// The environment of an operation. Tests replace its parts, and run the real commands on hosts in memory.
pub struct Env {
    pub connector: Arc<dyn Connector>,
    pub console: Arc<dyn Console>,
    pub clock: Box<dyn Fn() -> DateTime<Utc> + Send + Sync>,
    /// The directory of journals and locks. `None` is that of the user.
    pub state_dir: Option<PathBuf>,
    /// The digest of this program. `None` is that of the running one.
    pub build: Option<Digest>,
    /// The program that runs on nodes for tasks with keys. `None` is the running one.
    pub program: Option<PathBuf>,
    pub probing: Probing,
    pub retry: RetryPolicy,
    /// The file of the key that signs journals.
    pub operator_key: Option<PathBuf>,
    /// The reason for a change without approvals.
    pub without_approval: Option<String>,
    /// The reason for other signers than those that the cluster records.
    pub replace_signers: Option<String>,
    /// `--skip-unreachable`
    pub skip_unreachable: bool,
    /// `--no-backup`
    pub skips_backup: bool,
    opened_key: OnceLock<Arc<SigningKey>>,
    is_announcing: AtomicBool,
}

impl Env {
    /// The environment of a user, with these hosts.
    #[must_use]
    pub fn new(connector: Arc<dyn Connector>, console: Arc<dyn Console>, concurrency: usize) -> Self {
        Self {
            connector,
            console,
            clock: Box::new(Utc::now),
            state_dir: None,
            build: None,
            program: None,
            probing: Probing { concurrency, patience: PATIENCE },
            retry: RetryPolicy::default(),
            operator_key: None,
            without_approval: None,
            replace_signers: None,
            skip_unreachable: false,
            skips_backup: false,
            opened_key: OnceLock::new(),
            is_announcing: AtomicBool::new(false),
        }
    }

    /// The environment of a user who reaches the hosts over SSH.
    #[must_use]
    pub fn over_ssh(known_hosts: Option<PathBuf>, console: Arc<dyn Console>, concurrency: usize) -> Self {
        let mut options = SshOptions::default();
        if let Some(path) = known_hosts {
            options.known_hosts = path;
        }
        Self::new(Arc::new(SshConnector::new(options)), console, concurrency)
    }

    pub(in crate::ops) fn now(&self) -> DateTime<Utc> {
        (self.clock)()
    }

    pub(in crate::ops) fn warn(&self, text: impl std::fmt::Display) {
        self.console.message(&format!("Warning: {text}"));
    }

    /// Does work that shows no progress, and says what it waits for when it takes long. Only the outermost call speaks.
    pub fn announced<'a, T>(&'a self, what: &'a str, work: impl Future<Output = T> + 'a) -> impl Future<Output = T> {
        // The future of a plan is too large to be moved on the stack.
        let mut work = Box::pin(work);
        async move {
            if self.is_announcing.swap(true, Ordering::Relaxed) {
                return work.await;
            }
            let done = match tokio::time::timeout(SILENCE, &mut work).await {
                Ok(done) => done,
                Err(_) => {
                    self.console.waits_for(what);
                    work.await
                }
            };
            self.is_announcing.store(false, Ordering::Relaxed);
            done
        }
    }

    pub(in crate::ops) fn state_dir(&self) -> Result<PathBuf> {
        self.state_dir.clone().map_or_else(crate::core::state::state_dir, Ok)
    }

    pub(in crate::ops) async fn build(&self) -> Result<Digest> {
        match &self.build {
            Some(build) => Ok(build.clone()),
            None => hash_file(Path::new("/proc/self/exe")).await,
        }
    }

    /// Locks the cluster on this machine.
    pub(in crate::ops) fn lock(&self, inv: &Inventory, command: &str) -> Result<Lease> {
        Lease::acquire_in(&self.state_dir()?, &inv.cluster.name, command)
    }

    /// Takes the lease on these hosts.
    pub(super) async fn enter(&self, lease: &mut Lease, inv: &Inventory, hosts: &Hosts) -> Result<()> {
        lease.enter(inv, hosts).await?;
        if lease.is_partial() {
            self.console.message(
                "warning: the lock does not cover all control planes, and the API did not store it; make sure that no \
                 other operator changes the cluster",
            );
        }
        Ok(())
    }

    /// The key that signs journals. The user is prompted for its password once.
    ///
    /// Errors: the key cannot be opened; (`Refused`) the inventory lists operators, and this is not the key of one of them.
    pub(super) fn operator_key(&self, inv: &Inventory) -> Result<Option<Arc<SigningKey>>> {
        let (cluster, required) = (&inv.cluster.name, !inv.trust.operators.is_empty());
        let path = match &self.operator_key {
            Some(path) => path,
            None if required => {
                return Err(Error::refused(format!(
                    "the journals of cluster {cluster} must be signed; nothing was changed"
                ))
                .hint("pass your secret key with --operator-key FILE, or set PROVISION_OPERATOR_KEY"));
            }
            None => return Ok(None),
        };
        let key = match self.opened_key.get() {
            Some(key) => key,
            None => {
                let needed = SigningKey::needs_password(path)?;
                let password = if needed { self.console.password(path)? } else { SecretString::default() };
                let key = SigningKey::open(path, &password)?;
                self.opened_key.get_or_init(|| Arc::new(key))
            }
        };
        if required && inv.trust.operator(key.public()).is_none() {
            let path = path.display();
            return Err(Error::refused(format!(
                "{path} is not the key of an operator of {cluster}; nothing was changed"
            ))
            .hint(format!("use another key, or add [[trust.operators]] with key = \"{}\"", key.public())));
        }
        Ok(Some(Arc::clone(key)))
    }

    /// Gathers the facts of these hosts.
    pub async fn gather(&self, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        self.announced(FACTS, gather(inv, hosts, self.probing.concurrency)).await
    }

    /// Connects to all these nodes in parallel. The error lists every node that cannot be reached.
    pub async fn connect(&self, nodes: &[Node]) -> Result<Hosts> {
        let (hosts, errors) = self.connect_some(nodes).await;
        if errors.is_empty() { Ok(hosts) } else { Err(together(errors, nodes.len())) }
    }

    /// Connects to the nodes that can be reached, and warns of the others.
    ///
    /// Errors: no node answers.
    pub async fn connect_any(&self, nodes: &[Node]) -> Result<Hosts> {
        let (hosts, mut errors) = self.connect_some(nodes).await;
        if hosts.is_empty() && !errors.is_empty() {
            return Err(errors.remove(0));
        }
        errors.iter().for_each(|error| self.warn(error.in_short()));
        Ok(hosts)
    }

    /// Connects to the nodes that can be reached, and returns the errors of the others.
    pub async fn connect_some(&self, nodes: &[Node]) -> (Hosts, Vec<Error>) {
        let connecting =
            nodes.iter().map(|node| async move { (node.name.clone(), self.connector.connect(node).await) });
        let at_once = self.probing.concurrency.max(1);
        let all = futures::stream::iter(connecting).buffer_unordered(at_once).collect::<Vec<_>>();
        let results = self.announced("the SSH connections", all).await;
        let (mut hosts, mut errors) = (Hosts::new(), Vec::new());
        for (name, result) in results {
            match result {
                Ok(host) => {
                    hosts.insert(name, host);
                }
                Err(error) => errors.push(error),
            }
        }
        (hosts, errors)
    }
}

/// One error for the hosts that cannot be used, of `total` hosts.
pub(in crate::ops) fn together(mut errors: Vec<Error>, total: usize) -> Error {
    let n = errors.len();
    if n == 1 {
        return errors.remove(0);
    }
    errors.sort_by(|a, b| a.host().cmp(&b.host()));
    let all = causes(&errors).iter().map(|line| format!("\n  {line}")).collect::<String>();
    let kind = errors.first().map_or(Kind::Unreachable, Error::kind);
    let mut error = Error::new(kind, format!("{n} of {total} hosts cannot be used:{all}"));
    let mut seen = BTreeSet::new();
    for hint in errors.iter().flat_map(Error::hints).filter(|hint| seen.insert(*hint)) {
        let hosts: Vec<&str> = errors.iter().filter(|e| e.hints().contains(hint)).filter_map(Error::host).collect();
        error = error.hint(if hosts.len() == n { hint.clone() } else { format!("{}: {hint}", hosts.join(", ")) });
    }
    error
}

/// A line for each cause of these errors, with the names of all its hosts.
#[must_use]
pub fn causes(errors: &[Error]) -> Vec<String> {
    let mut causes: Vec<(String, Vec<&str>)> = Vec::new();
    for error in errors {
        let line = error.in_short();
        let host = error.host().filter(|host| line.starts_with(&format!("{host}: ")));
        let cause = &line[host.map_or(0, str::len)..];
        match causes.iter_mut().find(|(other, _)| other == cause) {
            Some((_, hosts)) => hosts.extend(host),
            None => causes.push((cause.to_owned(), Vec::from_iter(host))),
        }
    }
    causes.into_iter().map(|(cause, hosts)| compress(hosts) + &cause).collect()
}
