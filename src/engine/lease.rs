//! The right to change a cluster: a lock on the operator's machine, a lease on every host that the operation uses, and
//! a Lease object in the cluster.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use chrono::Utc;
use futures::future::join_all;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use tokio::task::AbortHandle;

use super::journal::{list_in, verify};
use super::lease_object::{Claim, Claimed};
use crate::core::error::{Context as _, Error, Result};
use crate::core::node_paths::LEASE_DIR;
use crate::core::state::{path_part, private_dir, timestamp, user_and_host};
use crate::core::{new_operation_id, write_private};
use crate::host::{Fence, Host, LeaseReply, LeaseRequest, LeaseState};
use crate::inventory::Inventory;

/// How long a lease on the hosts is valid without a renewal. Another operator has to wait this long after a crash of the
/// operator's machine.
const SECONDS: u64 = 300;
/// The time between two renewals.
const RENEW_EVERY: Duration = Duration::from_secs(60);
/// The time limit for the release at the end of a command.
const RELEASE: Duration = Duration::from_secs(10);
/// How many operations a host may have seen that the first control plane has not.
const MOST_AHEAD: u64 = 1_000_000;
/// A token that no host has.
const NO_TOKEN: u64 = u64::MAX;
/// The number of earlier operations whose leases an operator may continue.
const REMEMBERED: usize = 8;

/// The operation that holds a lock or a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The operator.
    pub user: String,
    /// The operator's machine.
    pub host: String,
    /// The process on that machine.
    pub pid: u32,
    /// When the operation started, RFC 3339 in UTC.
    pub since: String,
    /// The command, like `apply`.
    pub command: String,
}

impl Holder {
    /// Reads the description that a host returned with its lease.
    #[must_use]
    pub fn of(description: &str) -> Option<Self> {
        serde_json::from_str(description).ok()
    }

    /// The operation in a sentence.
    #[must_use]
    pub fn words(&self) -> String {
        let Self { user, host, pid, since, command } = self;
        format!("`provision {command}` of {user} on {host} (process {pid}) since {since}")
    }
}

/// The exclusive right to change one cluster. It ends with [`Lease::leave`].
///
/// The lock on the operator's machine also ends with the process. The lease on the hosts then stays until it expires,
/// but the operator's next command takes it over at once.
#[derive(Debug)]
pub struct Lease {
    file: File,
    /// The directory of journals and locks.
    dir: PathBuf,
    cluster: String,
    holder: Holder,
    /// The file with the ids of this operator's last operations on the hosts.
    ids: PathBuf,
    on_hosts: Option<OnHosts>,
}

impl Lease {
    /// Locks `cluster` for `command` with a file in `dir`, and does not wait for another operation.
    ///
    /// Errors: `Refused` when another process holds the lock. The message names that process and the time.
    pub fn acquire_in(dir: &Path, cluster: &str, command: &str) -> Result<Self> {
        private_dir(dir)?;
        let path = dir.join(format!("{}.lock", path_part(cluster)?));
        let attempted = || format!("failed to lock {}", path.display());
        // The file is never deleted: another process could create it again and lock the new file at the same time.
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&path)
            .context(attempted)?;
        // A program that the previous holder started at its end has the lock for another moment.
        let mut tries = 0;
        loop {
            match flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => break,
                Err(Errno::WOULDBLOCK) if tries < 4 => std::thread::sleep(Duration::from_millis(50)),
                Err(Errno::WOULDBLOCK) => return Err(locked(&mut file, cluster)),
                Err(errno) => return Err(errno).context(attempted),
            }
            tries += 1;
        }
        let (user, host) = user_and_host();
        let since = timestamp(Utc::now());
        let holder = Holder { user, host, pid: std::process::id(), since, command: command.to_owned() };
        let text = serde_json::to_vec(&holder).context(attempted)?;
        file.set_len(0).context(attempted)?;
        file.write_all(&text).context(attempted)?;
        let ids = dir.join(format!("{cluster}.leases"));
        Ok(Self { file, dir: dir.to_owned(), cluster: cluster.to_owned(), holder, ids, on_hosts: None })
    }

    /// Takes the lease on these hosts, so that no operator on another machine can change them. From now on every change
    /// over these connections carries the token of the lease.
    ///
    /// The first control plane decides between operators who start at the same time. When the operation does not reach
    /// every control plane, another one may have the others, and the Lease object decides.
    ///
    /// Errors: `Refused` when another operation holds the lease of a host, or the object. The message names that operation.
    pub async fn enter(&mut self, inv: &Inventory, hosts: &BTreeMap<String, Arc<dyn Host>>) -> Result<()> {
        let planes: Vec<String> = inv.control_planes().into_iter().map(|node| node.name).collect();
        let mut order: Vec<&Arc<dyn Host>> = hosts.values().collect();
        order.sort_by_key(|host| planes.iter().position(|name| name == host.name()).unwrap_or(usize::MAX));
        let Some((first, others)) = order.split_first() else { return Ok(()) };
        let description = serde_json::to_string(&self.holder).context(|| "failed to describe the lease".into())?;
        let known = std::fs::read_to_string(&self.ids).unwrap_or_default();
        let earlier: Vec<&str> = known.split_whitespace().take(REMEMBERED).collect();
        let id = format!("{}-{}-{}", path_part(&self.holder.host)?, new_operation_id(), Utc::now().format("%f"));
        // The next command has to know the id even when this one is killed now.
        let ids = [&[id.as_str()][..], &earlier].concat().join("\n");
        write_private(&self.ids, ids.as_bytes())?;
        let earlier = earlier.join(" ");
        let wanted = Wanted { id: &id, earlier: &earlier, description: &description, cluster: &self.cluster };
        let reached = planes.iter().filter_map(|name| hosts.get(name)).cloned().collect();
        let operator = self.operator(&id)?;
        let claim = Arc::new(Claim { planes: reached, operator, description: description.clone(), seconds: SECONDS });
        let has_all = claim.planes.len() == planes.len();
        let mut granted = Vec::new();
        let acquired = async {
            let token = wanted.acquire_all(first, others, &planes, &mut granted).await?;
            hosts.values().for_each(|host| host.fence(Fence::new(token)));
            match claim.take(has_all).await {
                Claimed::Held(other) => Err(held(&self.cluster, &other.description(), other.left_s())),
                claimed => Ok::<_, Error>((token, matches!(claimed, Claimed::Taken))),
            }
        };
        let (token, has_object) = match acquired.await {
            Ok(acquired) => acquired,
            Err(error) => {
                let release = granted
                    .iter()
                    .map(|(host, token)| ask(host, LeaseRequest::Release { token: *token, journals: "" }));
                join_all(release).await;
                return Err(error);
            }
        };
        let hosts: Vec<Arc<dyn Host>> = hosts.values().cloned().collect();
        write_private(&self.ids, id.as_bytes())?;
        let renewal = tokio::spawn(renew(hosts.clone(), token, Arc::clone(&claim), has_all)).abort_handle();
        let is_partial = !has_all && !has_object && !claim.planes.is_empty();
        self.on_hosts = Some(OnHosts { hosts, token, claim, renewal, is_partial });
        Ok(())
    }

    /// Whether an operator who reaches only other control planes could get the lease too.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.on_hosts.as_ref().is_some_and(|on_hosts| on_hosts.is_partial)
    }

    /// The name of this operator in the Lease object: the id of the operator's first operation.
    fn operator(&self, id: &str) -> Result<String> {
        let path = self.ids.with_extension("operator");
        match std::fs::read_to_string(&path) {
            Ok(known) if !known.is_empty() => Ok(known),
            _ => write_private(&path, id.as_bytes()).map(|()| id.to_owned()),
        }
    }

    /// The ids of the journals that this process has written since it has the lock, each with its last hash. The hosts keep
    /// them, so a journal that is changed later, or loses its end, does not match them any more.
    fn journals(&self) -> String {
        let own = format!("-{}-", std::process::id());
        let since: String = self.holder.since.chars().filter(|c| !"-:".contains(*c)).take(15).collect();
        let mut all = Vec::new();
        for path in list_in(&self.dir, &self.cluster).unwrap_or_default().into_iter().rev() {
            let id = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            if id < since {
                break;
            }
            if id.contains(&own)
                && let Ok(journal) = verify(&path)
            {
                all.push(format!("{id} {}", journal.head));
            }
        }
        all.join(" ")
    }

    /// Ends the lease on the hosts.
    pub async fn leave(&mut self) {
        if let Some(on_hosts) = self.on_hosts.take() {
            on_hosts.release(&self.journals()).await;
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        // Without `leave`, the lease on the hosts expires.
        self.on_hosts.iter().for_each(|on_hosts| on_hosts.renewal.abort());
        // The lock ends when the file is closed. Its text would only mislead a reader.
        let _ = self.file.set_len(0);
    }
}

/// The lease on the hosts.
struct OnHosts {
    hosts: Vec<Arc<dyn Host>>,
    token: u64,
    claim: Arc<Claim>,
    renewal: AbortHandle,
    is_partial: bool,
}

impl std::fmt::Debug for OnHosts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OnHosts").field("hosts", &self.hosts.len()).field("token", &self.token).finish()
    }
}

impl OnHosts {
    /// Ends the lease on the hosts that answer in time. On the others it expires.
    async fn release(self, journals: &str) {
        self.renewal.abort();
        let _ = tokio::time::timeout(RELEASE, self.claim.release()).await;
        let release = self.hosts.iter().map(|host| ask(host, LeaseRequest::Release { token: self.token, journals }));
        let _ = tokio::time::timeout(RELEASE, join_all(release)).await;
    }
}

/// Extends the lease until this task is aborted. A failure has no effect here: when another operation has taken the
/// lease, the hosts refuse the next change.
async fn renew(hosts: Vec<Arc<dyn Host>>, token: u64, claim: Arc<Claim>, has_all: bool) {
    loop {
        tokio::time::sleep(RENEW_EVERY).await;
        join_all(hosts.iter().map(|host| ask(host, LeaseRequest::Renew { token, seconds: SECONDS }))).await;
        // A silent control plane must not delay the next renewal on the other hosts.
        let claimed = tokio::time::timeout(RENEW_EVERY, claim.take(false)).await;
        // An operation with all control planes ignores another holder, which a restored etcd may contain. Any other
        // operation may share no host with that holder, so it gives up its token.
        if matches!(claimed, Ok(Claimed::Held(_))) && !has_all {
            return hosts.iter().for_each(|host| host.fence(Fence::new(NO_TOKEN)));
        }
    }
}

/// Sends a request about its lease to a host.
pub async fn ask(host: &Arc<dyn Host>, request: LeaseRequest<'_>) -> Result<LeaseReply> {
    let command = request.command(LEASE_DIR);
    LeaseReply::read(host.name(), &command, host.run(&command).await?)
}

/// The operation that wants the lease.
struct Wanted<'a> {
    id: &'a str,
    earlier: &'a str,
    description: &'a str,
    cluster: &'a str,
}

/// A host and the token that it granted.
type Granted = (Arc<dyn Host>, u64);

impl Wanted<'_> {
    /// Takes the lease of all hosts with the same token, and returns it. `granted` has every lease that was taken, also
    /// after an error.
    ///
    /// Hosts that are not control planes follow the first control plane: a worker that was cut off from an earlier
    /// operation, or lies, must not keep the others from changes.
    async fn acquire_all(
        &self,
        first: &Arc<dyn Host>,
        others: &[&Arc<dyn Host>],
        planes: &[String],
        granted: &mut Vec<Granted>,
    ) -> Result<u64> {
        let is_plane = |host: &Arc<dyn Host>| planes.iter().any(|name| name == host.name());
        let decided = is_plane(first);
        let mut token = 1;
        loop {
            token = self.take(first, token, false).await?;
            granted.push((Arc::clone(first), token));
            let taking = others.iter().map(|h| self.take(h, token, decided && !is_plane(h)));
            let replies = join_all(taking).await;
            let of_host =
                others.iter().zip(&replies).filter_map(|(h, reply)| Some((Arc::clone(h), *reply.as_ref().ok()?)));
            granted.extend(of_host);
            let tokens = replies.into_iter().collect::<Result<Vec<u64>>>()?;
            // A host may know a higher token from a time when another control plane was the first one.
            let highest = tokens.iter().copied().max().unwrap_or(token);
            if tokens.iter().all(|t| *t == token) {
                return Ok(token);
            }
            token = highest;
        }
    }

    /// Takes the lease of one host and returns its token. With `follows`, the control planes have given theirs already.
    async fn take(&self, host: &Arc<dyn Host>, token: u64, follows: bool) -> Result<u64> {
        let Self { id, earlier, description, cluster } = *self;
        let reply =
            ask(host, LeaseRequest::Take { follows, token, id, earlier, seconds: SECONDS, description }).await?;
        let error = match reply.state {
            LeaseState::Granted if reply.token > token.saturating_add(MOST_AHEAD) => {
                Error::failed("the host returned an impossible token of its lease")
                    .hint(format!("remove {LEASE_DIR} on the host if no other operation runs"))
            }
            LeaseState::Granted => return Ok(reply.token),
            LeaseState::Busy => {
                Error::refused(format!("a command of {} still runs on the host", by(&reply.description)))
                    .hint("run this command again when it has ended; every command has a time limit")
            }
            _ => held(cluster, &reply.description, reply.left_s),
        };
        Err(error.on(host.name()))
    }
}

/// The operation of this description, in words.
fn by(description: &str) -> String {
    Holder::of(description).map_or_else(|| "another operation".to_owned(), |holder| holder.words())
}

fn held(cluster: &str, description: &str, left_s: u64) -> Error {
    Error::refused(format!("cluster {cluster} is locked by {}", by(description))).hint(format!(
        "wait until it has ended; if its machine crashed, the lock expires in {left_s} s, and `provision lock break` ends it at once"
    ))
}

fn locked(file: &mut File, cluster: &str) -> Error {
    let mut text = String::new();
    let read = file.seek(SeekFrom::Start(0)).and_then(|_| file.read_to_string(&mut text));
    let by = match read.ok().and_then(|_| serde_json::from_str::<Holder>(&text).ok()) {
        Some(holder) => holder.words(),
        None => "another operation that has just started".to_owned(),
    };
    Error::refused(format!("cluster {cluster} is locked by {by}"))
        .hint("wait until it has ended; the lock ends with its process, so there is nothing to clean up")
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
