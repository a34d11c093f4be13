//! A host that is reached over SSH.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::AsyncRead;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use super::account::Blocked;
use super::connect::{Session, SshConnector};
use super::deadline::silent;
use super::exec::{Broken, Limits, Ran, exec};
use super::limit::limited;
use super::link::{LARGE, gzip};
use super::password::Verdict;
use super::shell::Stage;
use super::sudo::{Root, Wrapped};
use super::upload::{PUT_BLOB, WRITE_FILE, WRITE_FILES, WRONG_CONTENT, input_of, not_stored};
use super::{sudo, transient};
use crate::core::blob::streamed;
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::core::escape::shell_line;
use crate::core::node_paths::NODE_BLOB_DIR;
use crate::core::{Blob, Digest};
use crate::host::api::write_each;
use crate::host::{
    Answer, Command, Connector, DEFAULT_TIMEOUT, ExitState, Fence, FileSpec, Host, Identity, Output, Probe, script,
};
use crate::inventory::{Node, SshTarget};

/// The environment of every command. kubectl keeps a cache in HOME, which is therefore on tmpfs.
const ENVIRONMENT: &str =
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C HOME=/run/provision/home";
/// The maximum number of commands that run on a host at the same time. By default, sshd allows 10 sessions on one
/// connection (MaxSessions).
const MAX_CHANNELS: usize = 8;
/// The time limit for one round of probes.
const PROBE_TIMEOUT: Duration = Duration::from_secs(300);
/// The slowest rate at which a blob may be sent. The time limit of an upload is its size at this rate, and a minute.
const SLOWEST_BYTES_PER_S: u64 = 64 * 1024;
/// The time limit for sudo to check a password on the first connection to a host.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause before a broken connection is opened again while a unit is followed.
const RECONNECT_PAUSE: Duration = Duration::from_secs(2);
/// How long provision tries to connect to a host before a unit has started there.
const CONNECT_FOR: Duration = Duration::from_secs(15);
/// How long provision tries to connect again after the connection broke while a unit ran. The reboot of a server takes
/// minutes. After this time the unit continues, and the next run follows it.
const RECONNECT_FOR: Duration = Duration::from_secs(300);

/// A machine that is reached over SSH. Commands and large blobs use one connection each, and more when the server allows fewer
/// sessions on each. A broken connection is opened again.
pub struct SshHost {
    connector: Arc<SshConnector>,
    name: String,
    target: SshTarget,
    identity: Identity,
    host_key: Option<String>,
    root: Root,
    control: Mutex<Option<Arc<Session>>>,
    bulk: Mutex<Option<Arc<Session>>>,
    /// More connections, for a server that runs fewer commands on one connection than `MAX_CHANNELS`. None of them has
    /// an open channel.
    more: Mutex<Vec<Arc<Session>>>,
    channels: Semaphore,
    trips: AtomicU64,
    fence: RwLock<Option<Fence>>,
}

impl SshHost {
    pub(super) async fn connect(connector: Arc<SshConnector>, node: &Node) -> Result<Self> {
        let root = connector.passwords.root(&node.name, &node.ssh.sudo).await?;
        let session = connector.open(&node.name, &node.ssh).await?;
        let host = Self {
            connector,
            name: node.name.clone(),
            target: node.ssh.clone(),
            identity: Identity { user: node.ssh.user.clone(), key: session.key.clone() },
            host_key: session.host_key.clone(),
            root,
            control: Mutex::new(Some(Arc::new(session))),
            bulk: Mutex::new(None),
            more: Mutex::new(Vec::new()),
            channels: Semaphore::new(MAX_CHANNELS),
            trips: AtomicU64::new(0),
            fence: RwLock::new(None),
        };
        if let Root::Password(password) = &host.root {
            password.prove(&host.name, host.try_password(password)).await?;
        }
        Ok(host)
    }

    /// Tests the sudo password with a command that does nothing else.
    async fn try_password(&self, password: &super::password::Password) -> Result<Verdict> {
        let wrapped = sudo::trial(password, &self.name, ENVIRONMENT)?;
        let ran = self.send(&self.control, &wrapped, "sudo", tokio::io::empty(), TRIAL_TIMEOUT, &|_| {}).await?;
        let output = self.unless_refused(ran)?;
        let output = output.check(&self.name, &Command::new(["sudo"]), "try the sudo password")?;
        Ok(sudo::verdict(&output.stdout))
    }

    async fn session(&self, slot: &Mutex<Option<Arc<Session>>>) -> Result<Arc<Session>> {
        let mut slot = slot.lock().await;
        if let Some(session) = slot.as_ref().filter(|s| !s.handle().is_closed()) {
            return Ok(Arc::clone(session));
        }
        let session = Arc::new(self.connector.open(&self.name, &self.target).await?);
        *slot = Some(Arc::clone(&session));
        Ok(session)
    }

    /// Returns a connection that no other command uses: an idle one if there is one and `new` is false.
    async fn another(&self, new: bool) -> Result<Arc<Session>> {
        let idle = {
            let mut more = self.more.lock().await;
            more.retain(|session| !session.handle().is_closed());
            if new { None } else { more.pop() }
        };
        match idle {
            Some(session) => Ok(session),
            None => Ok(Arc::new(self.connector.open(&self.name, &self.target).await?)),
        }
    }

    /// Discards a connection, so that the next command opens another one.
    async fn forget(&self, slot: &Mutex<Option<Arc<Session>>>, session: &Arc<Session>) {
        let mut slot = slot.lock().await;
        if slot.as_ref().is_some_and(|current| Arc::ptr_eq(current, session)) {
            *slot = None;
        }
    }

    /// Runs a command line as root. Errors show `shown` instead of the line. The command has no other input than
    /// `stdin`, and none when `has_input` is false. When it `changes` the host and another operation has taken the lease, the
    /// host refuses it.
    #[expect(clippy::too_many_arguments, reason = "private, and each has a type of its own")]
    async fn root_line(
        &self,
        slot: &Mutex<Option<Arc<Session>>>,
        line: &str,
        shown: &str,
        stdin: impl AsyncRead + Unpin + Send,
        has_input: bool,
        timeout: Duration,
        changes: bool,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Output> {
        let fence = self.fence.read().unwrap_or_else(PoisonError::into_inner).clone().filter(|_| changes);
        let line = fence.map_or_else(|| line.to_owned(), |fence| fence.guard(line));
        let wrapped = self.root.wrap(&self.name, ENVIRONMENT, &line, has_input)?;
        let ran = self.send(slot, &wrapped, shown, stdin, timeout, sent).await?;
        Fence::check(&self.name, self.unless_refused(ran)?)
    }

    /// Returns the output, or an error when the login or sudo did not run the command.
    fn unless_refused(&self, ran: Ran) -> Result<Output> {
        if ran.stage == Stage::Started || ran.output.exit == ExitState::Lost {
            return Ok(ran.output);
        }
        let said = String::from_utf8_lossy(&ran.output.stderr);
        if ran.stage == Stage::Login {
            let (user, printed) = (&self.target.user, ran.output.text());
            let output = format!("{printed}{said}");
            let command = FailedCommand::new("/bin/sh", ran.output.exit.to_string(), &output);
            if let Some(blocked) = Blocked::of(&output) {
                return Err(blocked.error(&self.name, user).command(command));
            }

            return Err(Error::failed(format!("the login of {user} did not run the command"))
                .on(&self.name)
                .command(command)
                .hint(format!(
                    "make `echo id | ssh {user}@HOST /bin/sh` work: check the user's shell, that its startup files neither \
                     read input nor start another shell, and ForceCommand and command= of sshd"
                )));
        }
        Err(self.root.refusal(&self.name, &self.target.user, &ran.output.exit, &said))
    }

    async fn send(
        &self,
        slot: &Mutex<Option<Arc<Session>>>,
        wrapped: &Wrapped,
        shown: &str,
        mut stdin: impl AsyncRead + Unpin + Send,
        timeout: Duration,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Ran> {
        let _channel = self.channels.acquire().await.context(|| "the connection is closed".into())?;
        let session = self.session(slot).await?;
        self.trips.fetch_add(1, Ordering::Relaxed);
        let options = &self.connector.options;
        let limits = Limits { reply: options.login_timeout, total: timeout, output: options.max_output };
        let command: String = shown.chars().take(200).collect();
        tracing::debug!(host = self.name, command, "ssh command");
        let mut result = exec(&session, wrapped, &mut stdin, limits, sent).await;
        // A command that runs for minutes must not delay the others, such as the renewal of the lease. An idle connection may
        // be full for a moment after its last command, a new one is not.
        for new in [false, true] {
            if !matches!(result, Err(Broken::Full(_))) {
                break;
            }
            let another = self.another(new).await?;
            result = exec(&another, wrapped, &mut stdin, limits, sent).await;
            if result.is_ok() {
                self.more.lock().await.push(another);
            }
        }
        let ended = result.as_ref().map_or("broken".to_owned(), |ran| ran.output.exit.to_string());
        tracing::debug!(host = self.name, command, ended, "ssh result");
        let broken = match result {
            Ok(ran) => return Ok(ran),
            Err(broken) => broken,
        };
        if matches!(broken, Broken::NotOpened(_) | Broken::NoReply(_)) {
            // The server may never answer on this connection again.
            self.forget(slot, &session).await;
        }
        Err(self.broken(broken, shown, timeout))
    }

    fn broken(&self, broken: Broken, shown: &str, timeout: Duration) -> Error {
        const SILENT_HINT: &str = "check the load of the host and the log of its sshd (`journalctl -u ssh`), and run the \
                                   same command again";
        let ended = |ended: &str| FailedCommand::new(shown, ended, "");
        match broken {
            Broken::NotStarted(e) => Error::unreachable("the connection broke before the command started")
                .on(&self.name)
                .command(ended("not started"))
                .source(e),
            Broken::Full(e) => Error::failed("the SSH server opens no session for a command")
                .on(&self.name)
                .command(ended("not started"))
                .source(e)
                .hint("set MaxSessions in the host's sshd_config to 1 or more (its default is 10), and reload sshd"),
            Broken::NotOpened(limit) => silent(&self.name, "open a channel", "answer from the SSH server", limit)
                .command(ended("not started"))
                .hint(SILENT_HINT),
            Broken::NotAllowed => Error::failed("the SSH server does not run commands for this user")
                .on(&self.name)
                .command(ended("not started"))
                .hint("check ForceCommand, restrict and command= in the host's sshd_config and authorized_keys"),
            Broken::NoReply(limit) => silent(&self.name, "start a command", "answer from the SSH server", limit)
                .command(ended("lost: it may have started"))
                .hint(SILENT_HINT),
            Broken::TooMuch(limit) => Error::failed(format!("the host sent more than {limit} bytes of output"))
                .on(&self.name)
                .command(ended("given up: it may still run"))
                .hint("run the command on the host and check its output"),
            Broken::TimedOut => Error::failed(format!("the command did not end within {} s", timeout.as_secs()))
                .on(&self.name)
                .command(ended(FailedCommand::TIMED_OUT))
                .hint("check the load of the host; a command that runs as a unit continues, and the next run waits for its end"),
        }
    }

    async fn script(&self, text: &str, args: &[&str], shown: &str, stdin: &[u8]) -> Result<Output> {
        let mut words = vec!["sh", "-c", text, "sh"];
        words.extend(args);
        let line = limited(&shell_line(&words), DEFAULT_TIMEOUT);
        self.root_line(&self.control, &line, shown, stdin, !stdin.is_empty(), DEFAULT_TIMEOUT, true, &|_| {}).await
    }

    /// Sends a blob. `sent` gets no bytes of a compressed one.
    async fn upload(
        &self,
        (local, digest, size): (&Blob, &Digest, u64),
        is_compressed: bool,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Output> {
        let content = if is_compressed { streamed(gzip(local)) } else { local.read(0, size).await? };
        let format = if is_compressed { "gzip" } else { "plain" };
        let line = shell_line(&["sh", "-c", PUT_BLOB, "sh", NODE_BLOB_DIR, digest.hex(), &size.to_string(), format]);
        let timeout = Duration::from_secs(60 + size / SLOWEST_BYTES_PER_S);
        // A small blob does not delay other commands, so it needs no second connection.
        let upload = (size >= LARGE).then(|| self.connector.link.upload());
        let slot = if upload.is_some() { &self.bulk } else { &self.control };
        let count = |bytes| {
            upload.iter().for_each(|upload| upload.sent(bytes));
            sent(if is_compressed { 0 } else { bytes });
        };
        self.root_line(slot, &line, &shown_blob(digest), content, size > 0, timeout, true, &count).await
    }

    /// Runs a command as a unit and follows it until it ends, over as many connections as necessary.
    async fn run_unit(&self, command: &Command, unit: &str) -> Result<Output> {
        let id = transient::new_id();
        let mut mode = transient::Mode::Start;
        let until = Instant::now() + command.timeout;
        let mut back_by = until.min(Instant::now() + CONNECT_FOR);
        loop {
            let line = transient::line(command, unit, &id, mode);
            let left = until.saturating_duration_since(Instant::now());
            let (shown, stdin) = (command.line(), command.stdin.as_slice());
            let result =
                self.root_line(&self.control, &line, &shown, stdin, !stdin.is_empty(), left, true, &|_| {}).await;
            match &result {
                Ok(output) if output.exit == ExitState::Lost => {
                    back_by = until.min(Instant::now() + RECONNECT_FOR);
                    mode = transient::Mode::Follow;
                }
                Err(error) if error.kind() == crate::core::error::Kind::Unreachable => {}
                _ => return result,
            }
            if Instant::now() + RECONNECT_PAUSE >= back_by {
                return result;
            }
            tokio::time::sleep(RECONNECT_PAUSE).await;
        }
    }
}

fn shown_blob(digest: &Digest) -> String {
    format!("put blob {}", digest.short())
}

#[async_trait]
impl Host for SshHost {
    fn name(&self) -> &str {
        &self.name
    }

    fn identity(&self) -> Option<Identity> {
        Some(self.identity.clone())
    }

    fn host_key(&self) -> Option<&str> {
        self.host_key.as_deref()
    }

    async fn page_from_here(&self, address: std::net::SocketAddr, path: &str) -> Option<String> {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let request = async {
            let (mut stream, mut page) = (tokio::net::TcpStream::connect(address).await.ok()?, String::new());
            stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.ok()?;
            stream.take(4096).read_to_string(&mut page).await.ok().map(|_| page)
        };
        tokio::time::timeout(Duration::from_secs(3), request).await.ok()?
    }

    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        let text = script::render(probes);
        let shown = format!("{} read-only probes", probes.len());
        let mut tried_again = false;
        loop {
            let result = self
                .root_line(&self.control, "sh -s", &shown, text.as_bytes(), true, PROBE_TIMEOUT, false, &|_| {})
                .await;
            let lost = match &result {
                Ok(output) => output.exit == ExitState::Lost,
                Err(error) => error.kind() == crate::core::error::Kind::Unreachable,
            };
            // Probes change nothing, so they are repeated once over a new connection.
            if lost && !tried_again {
                tried_again = true;
                continue;
            }
            let output = result?.check(&self.name, &Command::new(["sh", "-s"]), "probe the host")?;
            return script::parse(probes, &output.text()).map_err(|e| e.on(&self.name));
        }
    }

    async fn run(&self, command: &Command) -> Result<Output> {
        if let Some(unit) = &command.unit {
            return self.run_unit(command, unit).await;
        }
        let words: Vec<String> = transient::env_words(command).into_iter().chain(command.argv.clone()).collect();
        let line = limited(&shell_line(&words), command.timeout);
        let stdin = command.stdin.as_slice();
        self.root_line(&self.control, &line, &command.line(), stdin, !stdin.is_empty(), command.timeout, true, &|_| {})
            .await
    }

    async fn write_file(&self, file: &FileSpec) -> Result<()> {
        let digest = Digest::of(&file.content);
        let mode = format!("{:04o}", file.mode);
        let shown = format!("write {}", file.path);
        let output = self.script(WRITE_FILE, &[&file.path, &mode, digest.hex()], &shown, &file.content).await?;
        if let Some(error) = not_stored(&file.path, &output) {
            return Err(error.on(&self.name));
        }
        match output.exit {
            ExitState::Code(WRONG_CONTENT) => {
                Err(Error::failed(format!("{} changed during the transfer", file.path)).on(&self.name))
            }
            _ => output.check(&self.name, &Command::new([shown]), &format!("write {}", file.path)).map(drop),
        }
    }

    async fn write_files(&self, files: &[FileSpec]) -> Result<(), (usize, Error)> {
        if let [first, _, ..] = files {
            let shown = format!("write {} and {} more", first.path, files.len() - 1);
            let (args, stdin) = input_of(files);
            let args: Vec<&str> = args.iter().map(String::as_str).collect();
            let output = self.script(WRITE_FILES, &args, &shown, &stdin).await.map_err(|error| (0, error))?;
            if output.ok() || output.exit == ExitState::Lost {
                return output.check(&self.name, &Command::new([&shown]), &shown).map(drop).map_err(|error| (0, error));
            }
        }
        // After a failure, this shows which file is the cause.
        write_each(self, files).await
    }

    async fn put_blob(
        &self,
        local: &Blob,
        digest: &Digest,
        size: u64,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<()> {
        let is_compressed = self.connector.link.is_faster_with_gzip(local).await;
        let output = self.upload((local, digest, size), is_compressed, sent).await?;
        if is_compressed && output.ok() {
            sent(size);
        }
        if let Some(error) = not_stored(&format!("a blob of {size} bytes"), &output) {
            return Err(error.on(&self.name));
        }
        match output.exit {
            ExitState::Code(WRONG_CONTENT) => {
                let here = crate::core::hash_blob(local).await?;
                let error = if here == *digest {
                    Error::invalid(format!("blob {digest} changed during the transfer"))
                        .hint("run the same command again; if it happens twice, check the link and the host's memory")
                } else {
                    Error::invalid(format!("blob {digest} is damaged in the bundle ({local} hashes to {here})"))
                        .hint("copy the bundle again from its medium; `provision bundle verify` lists damaged files")
                };
                Err(error.on(&self.name))
            }
            _ => output
                .check(&self.name, &Command::new([shown_blob(digest)]), "put a blob into the node's store")
                .map(drop),
        }
    }

    async fn reconnect(&self) {
        *self.control.lock().await = None;
    }

    fn fence(&self, fence: Fence) {
        *self.fence.write().unwrap_or_else(PoisonError::into_inner) = Some(fence);
    }

    fn round_trips(&self) -> u64 {
        self.trips.load(Ordering::Relaxed)
    }
}

#[async_trait]
impl Connector for Arc<SshConnector> {
    async fn connect(&self, node: &Node) -> Result<Arc<dyn Host>> {
        if let Some(name) = &node.ssh.unresolved {
            return Err(Error::unreachable(format!("this machine finds no address of {name}, so it contacts no host"))
                .on(&node.name)
                .hint(format!("make {name} resolve here, or write its address in the inventory")));
        }
        if let Some(why) = &node.ssh.unusable {
            return Err(Error::unreachable(format!("failed to follow the host's ssh_config: {why}"))
                .on(&node.name)
                .hint("correct that file, or set ssh_address, user, port, key_file and jump in place of ssh_config"));
        }
        let host = SshHost::connect(Arc::clone(self), node).await?;
        Ok(Arc::new(host))
    }
}
