//! The environment of the functions that change hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::backup_data::{BackupData, Proved};
use crate::action::drain::outages::Outages;
use crate::backup::Backup;
use crate::cluster::api::{Application, NamedImages};
use crate::cluster::drain::disturbed::Record;
use crate::cluster::drain::floor::Ledger;
use crate::cluster::drain::forecast::Announced;
use crate::cluster::kubeadm::NodeObject;
use crate::core::error::{Error, Kind, Result};
use crate::core::{Blob, Digest, Event, NullSink, Sink};
use crate::host::{Answer, Command, ExitState, FileSpec, Host, Output, Probe, Script};
use crate::inventory::Inventory;

/// Returns a blob on the operator's machine.
pub type BlobSource = Box<dyn Fn(&Digest) -> Result<Blob> + Send + Sync>;

/// Everything that the functions that change hosts have in common.
pub struct Context {
    /// The connected hosts by name.
    pub hosts: BTreeMap<String, Arc<dyn Host>>,
    /// Returns a blob on the operator's machine by its digest.
    pub blob: BlobSource,
    /// The inventory.
    pub inventory: Arc<Inventory>,
    /// Receives an event for every remote command and every written file.
    pub sink: Arc<dyn Sink>,
    /// The program that runs on nodes for tasks with keys. `None` is the program that runs now.
    pub program: Option<PathBuf>,
    /// The backup that the steps of a restore use.
    pub restore: Option<RestoreSource>,
    /// The result of the test of its snapshot.
    pub(in crate::action) proved: tokio::sync::OnceCell<Proved>,
    /// The control planes of a backup whose machines the restore has not cleared.
    pub(crate) replaced: Arc<OnceLock<Vec<String>>>,
    /// The data of the steps of a backup or a drill.
    pub(crate) backup: Arc<BackupData>,
    /// Held from the check of a pool until its node is cordoned, so that two steps cannot both take the last node. It
    /// has the nodes after the last cordon, and when their list was requested.
    pub(crate) cordoning: tokio::sync::Mutex<Option<(Instant, Vec<NodeObject>)>>,
    /// A node whose upgrade has not ended, as read before the first host is pruned.
    pub(crate) behind: tokio::sync::OnceCell<Option<String>>,
    /// The images that pods and controllers name, as read before the first host is pruned.
    pub(crate) named_images: tokio::sync::OnceCell<NamedImages>,
    /// The repository in which `bundle push` puts each blob.
    pub(crate) repositories: BTreeMap<Digest, String>,
    /// Shared by all plans of an operation.
    pub(crate) turns: Arc<Mutex<Turns>>,
    /// Cancelled when the user requests a stop. A turn that has not changed its host is taken back then.
    pub(crate) stop: CancellationToken,
    signed: Mutex<Signed>,
}

/// The turns of one operation.
#[derive(Default)]
pub(crate) struct Turns {
    /// By node, its applications before its turn.
    pub records: BTreeMap<String, Record>,
    /// The nodes that provision may have cordoned, and has not uncordoned.
    pub cordoned: BTreeSet<String>,
    /// The nodes that took pods at the last cordon.
    pub serving: BTreeSet<String>,
    /// The applications that were evicted, and are back.
    pub moved: BTreeSet<Application>,
    /// The pauses that the plan has shown.
    pub announced: Announced,
    pub ledger: Ledger,
    /// How many pods the drains have evicted.
    pub evictions: u64,
    pub outages: Outages,
}

impl Turns {
    /// The last line of a run that has succeeded. `None` when it has moved no application.
    pub(crate) fn summary(&self) -> Option<String> {
        let moved = match self.moved.len() {
            0 => return self.outages.summary(),
            1 => "1 application moved, and it is back".to_owned(),
            count => format!("{count} applications moved, and all are back"),
        };
        let outages = self.outages.summary().unwrap_or_else(|| "none was seen without a ready pod".to_owned());
        Some(format!("{moved}; {outages}"))
    }
}

/// Certificates in PEM, by host and file.
pub(crate) type Signed = BTreeMap<(String, String), String>;

impl Context {
    /// A context for these hosts.
    #[must_use]
    pub fn new(
        hosts: BTreeMap<String, Arc<dyn Host>>,
        blob: BlobSource,
        inventory: Arc<Inventory>,
        sink: Arc<dyn Sink>,
    ) -> Self {
        Self {
            hosts,
            blob,
            inventory,
            sink,
            program: None,
            restore: None,
            proved: Default::default(),
            replaced: Arc::default(),
            backup: Arc::default(),
            cordoning: Default::default(),
            behind: Default::default(),
            named_images: Default::default(),
            repositories: BTreeMap::new(),
            turns: Arc::default(),
            stop: CancellationToken::new(),
            signed: Mutex::default(),
        }
    }

    /// A context that only probes hosts. It has no blobs and records nothing.
    #[must_use]
    pub fn for_probes(hosts: &BTreeMap<String, Arc<dyn Host>>, inventory: &Inventory) -> Self {
        let none = |digest: &Digest| Err(Error::failed(format!("there is no bundle for the blob {digest}")));
        Self::new(hosts.clone(), Box::new(none), Arc::new(inventory.clone()), Arc::new(NullSink))
    }

    /// A context for a backup or a drill, with the same hosts and the same journal.
    pub(crate) fn for_backup(&self, backup: Arc<BackupData>) -> Self {
        Self { backup, sink: Arc::clone(&self.sink), ..Self::for_probes(&self.hosts, &self.inventory) }
    }

    /// The certificates that steps of this run signed for later steps.
    pub(crate) fn signed(&self) -> MutexGuard<'_, Signed> {
        self.signed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn turns(&self) -> MutexGuard<'_, Turns> {
        self.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The host with this name.
    ///
    /// Errors: it is not connected.
    pub(crate) fn host(&self, name: &str) -> Result<&Arc<dyn Host>> {
        self.hosts.get(name).ok_or_else(|| Error::failed(format!("the plan names host {name}, which is not connected")))
    }

    /// Runs a command and records it. The result is `Ok` also when the command ran and failed.
    pub(crate) async fn run(&self, host: &str, command: &Command) -> Result<Output> {
        self.run_shown(host, command, command).await
    }

    /// Runs a command. `attempted` completes "failed to" in the error when the command fails.
    pub(crate) async fn must(&self, host: &str, command: Command, attempted: &str) -> Result<Output> {
        self.run(host, &command).await?.check(host, &command, attempted)
    }

    /// Runs a script. `attempted` completes "failed to" in the error when the script fails.
    pub(crate) async fn script(
        &self,
        host: &str,
        script: Script,
        args: &[&str],
        timeout: Duration,
        attempted: &str,
    ) -> Result<Output> {
        self.must(host, Command::script(script, args).timeout(timeout), attempted).await
    }

    /// Runs a command that is recorded as `shown`. The result is `Ok` also when the command ran and failed, or has reached
    /// its time limit. A unit continues after its limit and may still succeed, so that is an error.
    pub(crate) async fn run_shown(&self, host: &str, command: &Command, shown: &Command) -> Result<Output> {
        let begun = Instant::now();
        let output = self.host(host)?.run(command).await;
        let seconds = Some(begun.elapsed().as_secs_f64());
        let ended = output.as_ref().map_or_else(ToString::to_string, |o| o.exit.to_string());
        self.sink.event(&Event::Command { host: host.to_owned(), line: shown.line(), ended, seconds });

        match output {
            Err(error) if error.has_timed_out() && command.unit.is_none() => {
                Ok(Output { exit: ExitState::TimedOut(command.timeout), stdout: Vec::new(), stderr: Vec::new() })
            }
            output => output,
        }
    }

    /// Writes a file that belongs to root, and records it with its digest.
    pub(crate) async fn write(&self, host: &str, path: &str, content: &[u8], mode: u32) -> Result<()> {
        let file = WrittenFile { path, content, mode, is_secret: false };
        self.write_all(host, &[file]).await.map_err(|(_, error)| error)
    }

    /// Writes a file with a secret that belongs to root, and records it without its digest.
    pub(crate) async fn write_secret(&self, host: &str, path: &str, content: &[u8], mode: u32) -> Result<()> {
        let file = WrittenFile { path, content, mode, is_secret: true };
        self.write_all(host, &[file]).await.map_err(|(_, error)| error)
    }

    /// Writes files that belong to root in their order, and records them. Errors: see [`Host::write_files`].
    pub(crate) async fn write_all(&self, host: &str, files: &[WrittenFile<'_>]) -> Result<(), (usize, Error)> {
        let spec =
            |file: &WrittenFile<'_>| FileSpec { path: file.path.into(), content: file.content.into(), mode: file.mode };
        let specs: Vec<FileSpec> = files.iter().map(spec).collect();
        let result = self.host(host).map_err(|error| (0, error))?.write_files(&specs).await;
        for (index, file) in files.iter().enumerate() {
            let (mode, digest) = (format!("{:04o}", file.mode), (!file.is_secret).then(|| Digest::of(file.content)));
            let (host, path) = (host.to_owned(), file.path.to_owned());
            self.sink.event(&match result.as_ref().err().filter(|(done, _)| index >= *done) {
                None => Event::FileWritten { host, path, mode, digest },
                // The file may have arrived, and then no later attempt writes and records it.
                Some((_, error)) if error.kind() == Kind::Unreachable => {
                    let content = digest.map_or_else(|| "a secret".to_owned(), |digest| digest.to_string());
                    let line = format!("write {path}, mode {mode}: {content}");
                    Event::Command { host, line, ended: error.to_string(), seconds: None }
                }
                Some(_) => break,
            });
        }
        result
    }

    /// Sends one probe to a host.
    pub(crate) async fn probe(&self, host: &str, probe: Probe) -> Result<Answer> {
        let mut answers = self.host(host)?.probe(&[probe]).await?;
        answers.pop().ok_or_else(|| Error::failed("the host gave no answer").on(host))
    }
}

/// A file for [`Context::write_all`].
pub(crate) struct WrittenFile<'a> {
    pub(crate) path: &'a str,
    pub(crate) content: &'a [u8],
    pub(crate) mode: u32,
    /// The journal does not have the digest of a secret.
    pub(crate) is_secret: bool,
}

/// A backup that was verified.
pub struct RestoreSource {
    /// The manifest and the secret files.
    pub backup: Backup,
    /// The snapshot of etcd.
    pub snapshot: File,
}
