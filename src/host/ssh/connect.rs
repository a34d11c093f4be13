//! SSH connections, directly, through jump hosts or through a command. The host key of every end is verified, and every
//! wait has a limit.

mod shared_jumps;
pub(super) mod unknown_keys;

use std::borrow::Borrow;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use russh::client;
use russh::client::Handle;
use secrecy::SecretString;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_io_timeout::TimeoutWriter;
use tokio_util::sync::DropGuard;

use self::shared_jumps::SharedJumps;
use super::algorithms::{none_in_common, preferred};
use super::auth::login;
use super::deadline::{Cuttable, Deadline, silent};
use super::link::Link;
use super::login::Login;
use super::password::sources::Passwords;
use super::proxy::Proxy;
use super::trust::{GLOBAL_KNOWN_HOSTS, Refusal, Trust, Verifier};
use crate::core::error::{Error, Result};
use crate::core::escape::shell_quote;
use crate::inventory::ssh_config::with_tokens;
use crate::inventory::{Jump, LoginPassword, SshClient, SshTarget, expand_home};

/// The time limit for the TCP connection, and for the exchange of keys.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for the whole login to a host.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum output of one command in bytes. The JSON of all nodes of a cluster with thousands of nodes is smaller.
const MAX_OUTPUT: usize = 256 * 1024 * 1024;
/// The default interval of keepalive messages.
const KEEPALIVE: Duration = Duration::from_secs(15);
/// The maximum number of logins at the same time. By default, sshd begins to drop connections when 10 of them are not
/// authenticated yet (MaxStartups).
const MAX_STARTS: usize = 8;
/// The number of unanswered keepalive messages after which a connection is closed, at the time of the next one.
const UNANSWERED: usize = 4;
const UNANSWERED_AND_ONE: u32 = 5;

/// The pauses before another connection when the server closed one before it exchanged keys. sshd does so while too
/// many other clients are logging in (MaxStartups), at random.
const DROPPED_MS: [u64; 6] = [250, 500, 1000, 2000, 4000, 6000];

const REACH_HINT: &str = "check that the host is up, its address is right, and its sshd is reachable from here";
const PROXY_HINT: &str =
    "run the ProxyCommand in a terminal, and log in there if it requests that: it must print `SSH-2.0-`";
const NAME_HINT: &str =
    "check the name and the name servers of this machine (/etc/resolv.conf), or set ssh_address to an IP address";

/// Settings of all connections.
#[derive(Debug, Clone)]
pub struct SshOptions {
    /// The known_hosts file of the user: the keys of hosts that the inventory does not pin, and revoked keys. The file
    /// of the machine, `/etc/ssh/ssh_known_hosts`, is read as well.
    pub known_hosts: PathBuf,
    /// The time limit for the TCP connection, and for the exchange of keys.
    pub connect_timeout: Duration,
    /// The time limit for the whole login to a host: connection, exchange of keys and authentication, including the SSH
    /// agent. Each jump host has the same limit for its own login. The authentication with a password, opening a
    /// channel, and the server's reply to a command each have the same limit again.
    pub login_timeout: Duration,
    /// The interval of keepalive messages. A connection is closed when four of them remain unanswered, or when the host
    /// accepts no data for as long.
    pub keepalive: Duration,
    /// The maximum size of the standard output, and of the standard error, of one command, in bytes. A larger output is
    /// an error.
    pub max_output: usize,
    /// The socket of the SSH agent. The agent is used for hosts with neither a key file nor a password, and for key
    /// files that are encrypted or public.
    pub agent_socket: Option<PathBuf>,
    /// The keys that ssh tries without a configuration. They follow those of the agent.
    pub default_keys: Vec<PathBuf>,
}

impl Default for SshOptions {
    fn default() -> Self {
        let home = std::env::home_dir().unwrap_or_default();
        Self {
            known_hosts: home.join(".ssh/known_hosts"),
            default_keys: [".ssh/id_ed25519", ".ssh/id_ecdsa", ".ssh/id_rsa"].map(|file| home.join(file)).into(),
            connect_timeout: CONNECT_TIMEOUT,
            login_timeout: LOGIN_TIMEOUT,
            keepalive: KEEPALIVE,
            max_output: MAX_OUTPUT,
            agent_socket: std::env::var_os("SSH_AUTH_SOCK").filter(|s| !s.is_empty()).map(PathBuf::from),
        }
    }
}

/// Opens SSH connections. Its hosts share the options, the limit of simultaneous logins, and the passwords.
pub struct SshConnector {
    pub(super) options: SshOptions,
    starts: Semaphore,
    pub(super) passwords: Passwords,
    pub(super) link: Link,
    jumps: SharedJumps,
}

/// An authenticated connection to a verified host. It keeps the connections to its jump hosts open.
pub(super) struct Session {
    /// The proof that a type of russh is `Send` passes all its kinds of keys, and the compiler cannot reuse it within
    /// `async_trait`. So [`super::SshHost`] sees them only behind `dyn`: here, and in the futures of `open` and `exec`.
    handle: Box<dyn Borrow<Handle<Verifier>> + Send + Sync>,
    /// The fingerprint of the key of the login.
    pub(super) key: Option<String>,
    /// The key of the host, unless it showed a certificate.
    pub(super) host_key: Option<String>,
    /// Whether a login on this connection has started `/bin/sh`.
    pub(super) reaches_sh: AtomicBool,
    _jumps: Vec<Arc<Session>>,
    _proxy: Option<Proxy>,
}

impl Session {
    pub(super) fn handle(&self) -> &Handle<Verifier> {
        self.handle.as_ref().borrow()
    }
}

/// A host or a jump host: its address, and the credentials for it.
struct End<'a> {
    node: &'a str,
    /// The machine to which a password is sent: the name of the node, or the address of a jump host.
    machine: &'a str,
    address: &'a str,
    port: u16,
    host_key: Option<&'a str>,
    user: &'a str,
    key_file: Option<&'a Path>,
    passphrase: Option<SecretString>,
    password: Option<LoginPassword>,
    client: &'a SshClient,
}

impl End<'_> {
    /// Returns the ProxyCommand with the values of its tokens.
    fn proxy_command(&self) -> Option<String> {
        let (client, port) = (self.client, self.port.to_string());
        let alias = client.host_key_alias.as_deref().unwrap_or(&client.name);
        let values = [('h', self.address), ('k', alias), ('n', &client.name), ('p', &port), ('r', self.user)];
        let value = |token| values.iter().find(|(known, _)| *known == token).map(|(_, value)| shell_quote(value));
        client.proxy_command.as_ref().map(|text| with_tokens(text, value).unwrap_or_else(|| text.clone()))
    }
}

/// A connection to a jump host, and the address of that host.
type Hop<'a> = (&'a Handle<Verifier>, &'a str);

impl SshConnector {
    #[must_use]
    pub fn new(options: SshOptions) -> Arc<Self> {
        Arc::new(Self {
            options,
            starts: Semaphore::new(MAX_STARTS),
            passwords: Passwords::default(),
            link: Link::default(),
            jumps: SharedJumps::default(),
        })
    }

    /// Connects to a host, verifies its key and logs in. This takes at most the login timeout for the host and for each
    /// of its jump hosts, or twice that with a password. The time in which another host is the first to try the same
    /// password is not included.
    ///
    /// Errors (`Unreachable`): the host does not answer, its key is not trusted, or it denies the login.
    pub(super) fn open<'a>(&'a self, node: &'a str, target: &'a SshTarget) -> BoxFuture<'a, Result<Session>> {
        Box::pin(self.open_through_jumps(node, target))
    }

    async fn open_through_jumps(&self, node: &str, target: &SshTarget) -> Result<Session> {
        let _permit = self.starts.acquire().await.map_err(|e| Error::failed("the connector is closed").source(e))?;
        let passphrase = passphrase(node, target)?;
        let mut hops: Vec<Arc<Session>> = Vec::new();
        for (index, jump) in target.jumps.iter().enumerate() {
            let name = format!("{node} (jump host {})", jump.address);
            let end = jump_end(&name, target, jump, passphrase.clone());
            let before = target.jumps.get(index.wrapping_sub(1)).map(|j| j.address.as_str());
            let login = async {
                let session = self.open_end(hops.last().map(|hop| hop.handle()).zip(before), &end).await?;
                Ok(Arc::new(Session { _jumps: hops.clone(), ..session }))
            };

            let hop = match end.password {
                Some(_) => self.jumps.open(&target.jumps[..=index], end.user, login).await?,
                None => login.await?,
            };
            hops.push(hop);
        }
        let end = host_end(node, target, passphrase);
        let last = target.jumps.last().map(|j| j.address.as_str());
        let session = self.open_end(hops.last().map(|hop| hop.handle()).zip(last), &end).await?;
        Ok(Session { _jumps: hops, ..session })
    }

    /// Opens the connection to a host or a jump host, through `hop` if there is one.
    async fn open_end(&self, hop: Option<Hop<'_>>, end: &End<'_>) -> Result<Session> {
        let password = match &end.password {
            Some(named) => {
                let password = self.passwords.login(end.node, end.user, named).await?;
                if end.key_file.is_none() {
                    // Do not connect with a password that was refused before: the login must fail, and sshd may block
                    // clients that connect without logging in.
                    password.for_host(end.machine).map_err(|e| e.on(end.node))?;
                }
                Some(password)
            }
            None => None,
        };
        let credentials = Login {
            node: end.node,
            machine: end.machine,
            user: end.user,
            key_file: end.key_file,
            certificates: &end.client.certificates,
            passphrase: end.passphrase.clone(),
            password: password.as_deref(),
            agent: self.options.agent_socket.as_deref(),
            default_keys: &self.options.default_keys,
            accepted: OnceLock::new(),
        };
        let deadline = Deadline::after(self.options.login_timeout);
        let trust = self.trust(end)?;
        tracing::debug!(host = end.node, end.address, end.port, end.user, "ssh connection");
        let (mut handle, guard, proxy) = self.exchange_keys(hop, end, trust.clone(), deadline).await?;
        // The name of a jump host is not that of its machine, and its answer says nothing about the node.
        let is_node = end.node == end.machine;
        if let Err(mut error) = login(&mut handle, &credentials, deadline).await {
            if let Some(blocked) = trust.blocked.get() {
                error = blocked.error(end.node, end.user).with_kind(error.kind()).source(error);
            }
            return Err(if is_node { error.of_login() } else { error });
        }
        // From here on the connection ends when its handle is dropped, or when keepalives remain unanswered.
        guard.disarm();
        let (key, host_key) = (credentials.accepted.into_inner(), trust.accepted.get().cloned());
        tracing::debug!(host = end.node, key, "ssh login");
        let handle = Box::new(handle);
        Ok(Session { handle, key, host_key, reaches_sh: AtomicBool::new(false), _jumps: Vec::new(), _proxy: proxy })
    }

    fn trust(&self, end: &End<'_>) -> Result<Trust> {
        let own = [&self.options.known_hosts].into_iter().chain(&end.client.known_hosts).map(|file| expand_home(file));
        let files: Vec<PathBuf> = own.chain([GLOBAL_KNOWN_HOSTS.into()]).collect();
        let alias = end.client.host_key_alias.as_deref();
        Trust::new(end.node, end.address, end.port, alias, end.host_key, &files)
    }

    /// Connects to a host, exchanges keys and verifies the host. When the server closes the connection before that, this
    /// is repeated after a pause.
    async fn exchange_keys(
        &self,
        hop: Option<Hop<'_>>,
        end: &End<'_>,
        mut trust: Trust,
        deadline: Deadline,
    ) -> Result<(Handle<Verifier>, DropGuard, Option<Proxy>)> {
        let shown = format!("{}:{}", end.address, end.port);
        let (mut pauses, mut tried) = (DROPPED_MS.into_iter().map(Duration::from_millis), 0);
        loop {
            let mut proxy = None;
            let (stream, shown): (Box<dyn Duplex>, _) = match (hop, end.proxy_command()) {
                (Some(hop @ (_, through)), _) => {
                    (self.forward(hop, end, deadline).await?, format!("{shown} behind the jump host {through}"))
                }
                (None, Some(line)) => {
                    let (started, stream) = Proxy::start(line).map_err(|e| e.on(end.node))?;
                    proxy = Some(started);
                    (Box::new(stream), format!("{shown} through the ProxyCommand"))
                }
                (None, None) => (self.reach(end.address, end.port, end.node, deadline).await?, shown.clone()),
            };
            // A command may have to log in somewhere first.
            let limit = if proxy.is_some() { deadline } else { deadline.or_after(self.options.connect_timeout) };
            let closed = match (self.start(trust.clone(), stream, &shown, end.node, limit).await, proxy) {
                (Ok(Started::Verified(handle, guard)), proxy) => return Ok((handle, guard, proxy)),
                (Ok(Started::Refused(Refusal::Final(error))), _) if end.node == end.machine => {
                    return Err(error.of_login());
                }
                (Ok(Started::Refused(Refusal::Final(error))), _) | (Err(error), None) => return Err(error),
                (Ok(Started::Refused(Refusal::OfCertificate)), _) => {
                    trust = trust.without_certificates();
                    continue;
                }
                (Err(error), Some(proxy)) => return Err(error.command(proxy.ended().await.0).hint(PROXY_HINT)),
                (Ok(Started::Closed(error)), Some(proxy)) => {
                    if let (command, true) = proxy.ended().await {
                        let failed = Error::unreachable(format!("failed to connect to {shown}"));
                        return Err(failed.on(end.node).command(command).hint(PROXY_HINT));
                    }
                    error
                }
                (Ok(Started::Closed(error)), None) => error,
            };
            tried += 1;
            let Some(pause) = pauses.next().filter(|pause| deadline.outlasts(*pause)) else {
                return Err(Error::unreachable(format!(
                    "failed to connect to {shown}: the server closed {tried} connections before it exchanged keys"
                ))
                .on(end.node)
                .source(closed)
                .hint(
                    "read the log of the host's sshd (`journalctl -u ssh`): too many clients may be logging in \
                     (MaxStartups), or it refuses this machine (hosts.deny, PerSourcePenalties)",
                ));
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Opens a TCP connection.
    async fn reach(&self, address: &str, port: u16, node: &str, deadline: Deadline) -> Result<Box<dyn Duplex>> {
        let unresolved = format!("resolve the name {address}");
        // A name server that does not answer must not look like a host that does not.
        let addresses: Vec<SocketAddr> = deadline
            .or_after(self.options.connect_timeout)
            .wait(tokio::net::lookup_host((address, port)), |limit| {
                silent(node, &unresolved, "answer from the name server", limit).hint(NAME_HINT)
            })
            .await?
            .map_err(|e| Error::unreachable(format!("failed to {unresolved}")).on(node).source(e).hint(NAME_HINT))?
            .collect();
        let attempted = format!("connect to {address}:{port}");
        let stream = deadline
            .or_after(self.options.connect_timeout)
            .wait(TcpStream::connect(addresses.as_slice()), |limit| {
                silent(node, &attempted, "TCP connection", limit).hint(REACH_HINT)
            })
            .await?
            .and_then(|stream| stream.set_nodelay(true).map(|()| stream))
            .map_err(|e| Error::unreachable(format!("failed to {attempted}")).on(node).source(e).hint(REACH_HINT))?;
        Ok(Box::new(stream))
    }

    /// Opens a connection through a jump host.
    async fn forward(&self, (hop, through): Hop<'_>, end: &End<'_>, deadline: Deadline) -> Result<Box<dyn Duplex>> {
        const HINT: &str = "check that the jump host reaches the host and allows forwarding (AllowTcpForwarding)";
        let attempted = format!("reach {}:{} through {through}", end.address, end.port);
        let channel = deadline
            .or_after(self.options.connect_timeout)
            .wait(hop.channel_open_direct_tcpip(end.address, u32::from(end.port), "127.0.0.1", 0), |limit| {
                silent(end.node, &attempted, "answer from the jump host", limit).hint(HINT)
            })
            .await?
            .map_err(|e| Error::unreachable(format!("failed to {attempted}")).on(end.node).source(e).hint(HINT))?;
        Ok(Box::new(channel.into_stream()))
    }

    /// Exchanges keys over a connection and verifies the host.
    async fn start(
        &self,
        trust: Trust,
        stream: Box<dyn Duplex>,
        shown: &str,
        node: &str,
        deadline: Deadline,
    ) -> Result<Started> {
        let keepalive = self.options.keepalive;
        let mut config = client::Config::default();
        config.nodelay = true;
        config.keepalive_interval = Some(keepalive);
        config.keepalive_max = UNANSWERED;
        config.inactivity_timeout = None;
        config.preferred = preferred(&trust);

        let refused = Arc::new(Mutex::new(None));
        let verifier = Verifier { trust, refused: Arc::clone(&refused) };
        // russh sends no keepalive messages while it waits for a write.
        let mut stream = TimeoutWriter::new(stream);
        stream.set_timeout(Some(keepalive.saturating_mul(UNANSWERED_AND_ONE)));
        let (stream, guard, heard) = Cuttable::new(Box::pin(stream));
        let started = deadline
            .wait(client::connect_stream(Arc::new(config), stream, verifier), |limit| {
                if heard.load(Ordering::Relaxed) {
                    silent(node, &format!("exchange keys with {shown}"), "answer from the SSH server", limit)
                        .hint("check the load of the host and the log of its sshd: `journalctl -u ssh`")
                } else {
                    silent(node, &format!("connect to {shown}"), "identification of an SSH server", limit)
                        .hint("check that it is sshd that listens there, and that it is not overloaded (MaxStartups)")
                }
            })
            .await?;
        let refusal = refused.lock().ok().and_then(|mut slot| slot.take());
        match (started, refusal) {
            (Ok(handle), _) => Ok(Started::Verified(handle, guard)),
            (Err(_), Some(refusal)) => Ok(Started::Refused(refusal)),
            (Err(closed @ (russh::Error::Disconnect | russh::Error::HUP | russh::Error::IO(_))), None) => {
                Ok(Started::Closed(closed))
            }
            (Err(russh::Error::NoCommonAlgo { kind, ours, theirs }), None) => {
                Err(none_in_common(shown, &kind, &ours, &theirs).on(node))
            }
            (Err(e), None) => {
                Err(Error::unreachable(format!("failed to connect to {shown}")).on(node).source(e).hint(REACH_HINT))
            }
        }
    }
}

/// The end of an exchange of keys.
enum Started {
    /// The host has the expected key. The connection ends when the guard is dropped.
    Verified(Handle<Verifier>, DropGuard),
    /// The host has another key.
    Refused(Refusal),
    /// The server closed the connection before its key was known.
    Closed(russh::Error),
}

fn passphrase(node: &str, target: &SshTarget) -> Result<Option<SecretString>> {
    let passphrase = match &target.key_passphrase_env {
        Some(name) => Some(SecretString::from(std::env::var(name).map_err(|_| {
            Error::failed(format!("the environment variable {name} with the key's passphrase is not set")).on(node)
        })?)),
        None => None,
    };
    Ok(passphrase)
}

fn host_end<'a>(node: &'a str, target: &'a SshTarget, passphrase: Option<SecretString>) -> End<'a> {
    End {
        node,
        machine: node,
        address: &target.address,
        port: target.port,
        host_key: target.host_key.as_deref(),
        user: &target.user,
        key_file: target.key_file.as_deref(),
        passphrase,
        password: target.password.clone(),
        client: &target.client,
    }
}

/// Returns a jump host with its credentials. A jump host with neither a key file nor a password of its own has those of
/// the host, but the host's password only if the user is the same.
fn jump_end<'a>(node: &'a str, target: &'a SshTarget, jump: &'a Jump, passphrase: Option<SecretString>) -> End<'a> {
    let user = jump.user.as_deref().unwrap_or(&target.user);
    let own = jump.key_file.is_some() || jump.password().is_some();
    let shared = target.password.clone().filter(|_| !own && user == target.user);
    End {
        node,
        machine: &jump.address,
        address: &jump.address,
        port: jump.port.unwrap_or(22),
        host_key: jump.host_key.as_deref(),
        user,
        key_file: if own { jump.key_file.as_deref() } else { target.key_file.as_deref() },
        passphrase,
        password: jump.password().or(shared),
        client: &jump.client,
    }
}

/// A connection over TCP, through a jump host or through a command.
trait Duplex: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send {}
impl<T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send> Duplex for T {}
