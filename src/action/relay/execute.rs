//! Distributes large blobs so that the operator sends each of them once.
//!
//! Each host that needs such blobs runs this program as a [`Relay`], and fetches them from the source that [`Sources`]
//! selects. A plan has the same steps with and without relays, because SSH replaces every source that fails.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt as _;
use tokio::sync::{Notify, OnceCell};

use super::{FEWEST_HOSTS, Source, Sources, Want};
use crate::action::execute::{Context, Program};
use crate::action::files::execute::upload;
use crate::action::{Notes, PutBlob, blob_path};
use crate::core::error::{Context as _, Result};
use crate::core::escape::visible;
use crate::core::node_paths::{LEASE_DIR, NODE_BLOB_DIR};
use crate::core::ranges::compress;
use crate::core::{Digest, Event, PhaseId, StepNote};
use crate::host::{Answer, Command, ExitState, Probe, Script};
use crate::inventory::{Inventory, RACK_LABEL, RegistryMode, Role, ZONE_LABEL};
use crate::registry::{Fetch, Relay, Server};

/// Smaller blobs go over SSH: the command that fetches a blob has some kilobytes itself.
const SMALLEST: u64 = 32 << 10;
/// The least number of bytes that relays must save, because the operator has to send the program too.
const LEAST_SAVING: u64 = 128 << 20;
/// The operator sends the program to at most this many hosts while no relay has served anything.
const SEEDS: usize = 3;
/// The time limit of a fetch is the size of its blob at this rate, and a minute.
const SLOWEST_BYTES_PER_S: u64 = 256 << 10;
/// The time limit for the end of a relay. It also ends with the lease of its host.
const END: Duration = Duration::from_secs(15);
/// How many relays are ended at the same time.
const END_AT_ONCE: usize = 64;
/// The exit status of [`Script::RelayStart`] when the source of the program failed.
const SOURCE_FAILED: u32 = 69;

/// A host that needs large blobs.
struct Member {
    rack: String,
    listen: SocketAddr,
    /// Hosts of etcd alone do not have the login of the registry.
    is_node: bool,
    /// `None` inside: the host gets its blobs over SSH.
    relay: OnceCell<Option<Relay>>,
}

#[derive(Default)]
struct State {
    sources: Sources,
    /// The hosts that may have the program.
    started: BTreeSet<String>,
    /// The hosts without a relay, by the reason.
    without: BTreeMap<String, BTreeSet<String>>,
    /// The number of hosts that got the program from the operator.
    seeds: usize,
    /// Bytes from the operator, from hosts, and from the registry.
    bytes: [u64; 3],
}

/// The relays of the execution of one plan.
pub(crate) struct Relays {
    members: HashMap<String, Member>,
    /// The blobs that the plan has for any host.
    planned: BTreeSet<Digest>,
    program: OnceCell<Program>,
    state: Mutex<State>,
    ended: Notify,
}

/// An attempt, which ends when it is dropped.
struct Attempt<'a> {
    relays: &'a Relays,
    want: &'a Want<'a>,
    source: Source,
    size: u64,
    has_blob: Option<bool>,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let mut state = self.relays.state();
        state.sources.end(self.want, &self.source, self.has_blob);
        let kind = match self.source {
            Source::Operator => 0,
            Source::Host(_) => 1,
            Source::Registry(_) => 2,
        };
        state.bytes[kind] += if self.has_blob == Some(true) { self.size } else { 0 };
        self.relays.ended.notify_waiters();
    }
}

/// How a script ended that is allowed to fail.
enum Ended {
    Done,
    Failed { code: ExitState, why: String },
}

impl Relays {
    /// The relays for these uploads, each with its host. `None` when they would not pay off, or are switched off.
    pub(crate) fn of<'a>(inv: &Inventory, uploads: impl Iterator<Item = (&'a str, &'a PutBlob)>) -> Option<Self> {
        let (mut hosts, mut planned, mut saving) = (BTreeSet::new(), BTreeSet::new(), 0u64);
        for (host, blob) in uploads.filter(|(_, blob)| blob.size >= SMALLEST) {
            hosts.insert(host);
            saving = saving.saturating_add(if planned.insert(blob.digest.clone()) { 0 } else { blob.size });
        }
        if !inv.distribution.relay || hosts.len() < FEWEST_HOSTS || saving < LEAST_SAVING {
            return None;
        }
        let members = inv.machines().into_iter().filter(|node| hosts.contains(node.name.as_str())).map(|node| {
            let rack =
                [ZONE_LABEL, RACK_LABEL].map(|label| node.labels.get(label).map_or("", String::as_str)).join("/");
            let listen = SocketAddr::new(node.address, inv.distribution.port);
            (node.name, Member { rack, listen, is_node: node.role != Role::Etcd, relay: OnceCell::new() })
        });
        let (program, state, ended) = Default::default();
        Some(Self { members: members.collect(), planned, program, state, ended })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn attempt<'a>(&'a self, want: &'a Want<'a>, size: u64) -> Attempt<'a> {
        loop {
            let ended = self.ended.notified();
            let source = self.state().sources.begin(want);
            match source {
                Some(source) => return Attempt { relays: self, want, source, size, has_blob: None },
                None => ended.await,
            }
        }
    }

    /// The relay of a host that [`Sources`] has selected. It is known as soon as the start of the relay has returned.
    async fn relay_of(&self, host: &str) -> Option<&Relay> {
        self.members.get(host)?.relay.get_or_init(async || None).await.as_ref()
    }

    /// Puts a blob into the store of a host.
    pub(crate) async fn put(&self, ctx: &Context, host: &str, blob: &PutBlob, notes: Notes<'_>) -> Result<()> {
        let member = match self.members.get(host).filter(|_| blob.size >= SMALLEST) {
            Some(member) if member.relay.get_or_try_init(|| self.start(ctx, host, member)).await?.is_some() => member,
            _ => return upload(ctx, host, blob, notes).await.inspect(|()| self.state().bytes[0] += blob.size),
        };
        let (PutBlob { digest, size, .. }, registry) = (blob, &ctx.inventory.registry);
        let repository =
            ctx.repositories.get(digest).filter(|_| member.is_node && registry.mode == RegistryMode::External);
        let registries = repository.map_or(0, |_| registry.urls.len());
        let mut want = Want { host, rack: &member.rack, digest, registries, tried: Vec::new() };
        loop {
            let mut attempt = self.attempt(&want, *size).await;
            let found = match &attempt.source {
                Source::Operator => {
                    return upload(ctx, host, blob, notes).await.inspect(|()| attempt.has_blob = Some(true));
                }
                Source::Host(name) => self.relay_of(name).await.map(|relay| (name.as_str(), of_relay(relay, digest))),
                Source::Registry(at) => repository.and_then(|name| of_registry(&ctx.inventory, *at, name, digest)),
            };
            if let Some((name, (url, server))) = found {
                let order = Fetch { url, digest: digest.clone(), size: *size, store: NODE_BLOB_DIR.into(), server };
                let command = Command::script(Script::RelayFetch, &[digest.hex(), name]).stdin(json(&order)?);
                let command = command.timeout(Duration::from_secs(60 + size / SLOWEST_BYTES_PER_S));
                let Ended::Failed { why, .. } = run(ctx, host, &command).await? else {
                    attempt.has_blob = Some(true);
                    notes(StepNote::Bytes { done: *size, total: *size });
                    return Ok(());
                };
                notes(StepNote::Text(format!("failed to fetch it from {name}, so another source follows: {why}")));
            }
            attempt.has_blob = Some(false);
            let source = attempt.source.clone();
            drop(attempt);
            want.tried.push(source);
        }
    }

    /// Gets the program to a host and starts it. `None` when the host cannot have a relay.
    async fn start(&self, ctx: &Context, host: &str, member: &Member) -> Result<Option<Relay>> {
        let without = |why: String| {
            self.state().without.entry(why).or_default().insert(host.into());
            Ok(None)
        };
        let machine = ctx.run(host, &Command::script(Script::RelayEnd, &[])).await?;
        if !machine.ok() {
            return without(format!("failed to end an earlier relay: {}", machine.exit));
        }
        if Program::fits(host, machine.text().trim()).is_err() {
            return without(format!("this program is for {}", std::env::consts::ARCH));
        }
        let (content, digest) = self.program.get_or_try_init(|| Program::of(ctx)).await?.content();
        let lease = format!("{LEASE_DIR}/lease").into();
        let relay = Relay::new(member.listen, NODE_BLOB_DIR.into(), lease, digest.clone())?;
        // The program may be a blob of the plan too, which other hosts have.
        let (size, key) = (content.size(), Digest::of(b"the running program of a relay"));
        let mut want = Want { host, rack: &member.rack, digest: &key, registries: 0, tried: Vec::new() };
        let mut last = format!("the relays of the first {SEEDS} hosts did not work");
        self.state().started.insert(host.into());
        loop {
            let mut attempt = self.attempt(&want, size).await;
            let (ticket, source) = if let Source::Host(name) = &attempt.source {
                let Some(other) = self.relay_of(name).await else { return without(last) };
                (other.ticket(digest), [other.listen.ip().to_string(), other.listen.port().to_string(), String::new()])
            } else if self.may_seed(&want) {
                let is_there =
                    matches!(ctx.probe(host, Probe::Blob(digest.clone())).await?, Answer::Blob(s) if s == size);
                if !is_there {
                    ctx.host(host)?.put_blob(content, digest, size, &|_| {}).await?;
                }
                let keep = if is_there || self.planned.contains(digest) { "keep" } else { "" };
                (String::new(), ["store".into(), blob_path(digest), keep.into()])
            } else {
                return without(last);
            };
            let args = [digest.hex(), &size.to_string(), &source[0], &source[1], &source[2]];
            let command = Command::script(Script::RelayStart, &args).stdin(format!("{ticket}\n{}", json(&relay)?));
            match run(ctx, host, &command).await? {
                Ended::Done => {
                    attempt.has_blob = Some(true);
                    return Ok(Some(relay));
                }
                Ended::Failed { code: ExitState::Code(SOURCE_FAILED), why } if attempt.source != Source::Operator => {
                    (attempt.has_blob, last) = (Some(false), why);
                }
                Ended::Failed { why, .. } => return without(why),
            }
            let source = attempt.source.clone();
            drop(attempt);
            want.tried.push(source);
        }
    }

    /// Whether the operator sends the program to one more host. A host that reaches no relay does not get it while others do.
    fn may_seed(&self, want: &Want<'_>) -> bool {
        let mut state = self.state();
        let may = if state.bytes[1] == 0 { state.seeds < SEEDS } else { want.tried.len() < 2 };
        state.seeds += usize::from(may);
        may
    }

    /// Ends all relays, removes their files, and reports where the blobs came from.
    pub(crate) async fn end(&self, ctx: &Context) {
        let State { started, without, bytes, .. } = {
            let mut state = self.state();
            let sources = std::mem::take(&mut state.sources);
            std::mem::replace(&mut *state, State { sources, ..State::default() })
        };
        let note = |text: String| ctx.sink.event(&Event::Note { step: PhaseId::Distribute.as_str().into(), text });
        for (why, hosts) in without {
            note(format!("over SSH to {}: {why}", compress(hosts.iter().map(String::as_str))));
        }
        if bytes != [0; 3] {
            let [operator, hosts, registry] = bytes.map(|bytes| bytes.div_ceil(1_000_000));
            note(format!(
                "{operator} MB came from this machine, {hosts} MB from hosts, {registry} MB from the registry"
            ));
        }
        let end = |host: String| async move {
            let command = Command::script(Script::RelayEnd, &[]);
            let ended = tokio::time::timeout(END, run(ctx, &host, &command)).await;
            (!matches!(ended, Ok(Ok(Ended::Done)))).then_some(host)
        };
        let left: Vec<_> = futures::stream::iter(started).map(end).buffer_unordered(END_AT_ONCE).collect().await;
        if left.iter().any(Option::is_some) {
            let left = compress(left.iter().flatten().map(String::as_str));
            note(format!("failed to end the relay on {left}; it ends by itself with the lease of this operation"));
        }
    }
}

fn of_relay(relay: &Relay, digest: &Digest) -> (String, Server) {
    let server = Server::Relay { certificate: relay.certificate.clone(), ticket: relay.ticket(digest) };
    (format!("https://{}{}", relay.listen, Relay::path(digest)), server)
}

/// The URL of a registry of the site, and the source of a blob there.
fn of_registry<'a>(
    inv: &'a Inventory,
    at: usize,
    repository: &str,
    digest: &Digest,
) -> Option<(&'a str, (String, Server))> {
    let (registry, base) = (&inv.registry, inv.registry.urls.get(at)?);
    let prefix = registry.prefix.as_ref().map(|prefix| format!("{prefix}/")).unwrap_or_default();
    let login = registry.login.as_ref().and_then(|login| Some(login.as_ref().ok()?.expose().to_owned()));
    let url = format!("{}/v2/{prefix}{repository}/blobs/{digest}", base.trim_end_matches('/'));
    Some((base, (url, Server::Registry { ca: registry.ca.clone(), login })))
}

fn json(order: &impl serde::Serialize) -> Result<String> {
    serde_json::to_string(order).context(|| "failed to write the order of a relay".into())
}

/// Errors: the connection to the host was lost.
async fn run(ctx: &Context, host: &str, command: &Command) -> Result<Ended> {
    let output = ctx.run(host, command).await?;
    if output.ok() || output.exit == ExitState::Lost {
        return output.check(host, command, "pass a blob between hosts").map(|_| Ended::Done);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let why = said.lines().next_back().map_or_else(|| output.exit.to_string(), |line| line.chars().take(200).collect());
    Ok(Ended::Failed { code: output.exit, why: visible(&why).into_owned() })
}
