//! Accepts connections, enforces limits and shuts down. [`super::answer`] answers the requests.

use std::collections::HashMap;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulShutdown;
use ipnet::IpNet;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_io_timeout::TimeoutWriter;
use tokio_rustls::TlsAcceptor;

use super::activity::{Activity, Pace, Places};
use super::answer::Answerer;
use super::body::{Logged, say};
use super::catalog::Catalog;
use super::relay::Relay;
use super::tls::acceptor;
use crate::bundle::Bundle;
use crate::core::error::{Context as _, Error, Kind, Result};

/// The maximum number of connections, when the process may open enough files. More connections wait in the kernel's
/// queue.
const CONNECTIONS: u64 = 1024;
/// The maximum number of connections from one address, so that one client cannot use all of them.
const PER_ADDRESS: usize = 256;
/// The time limit for receiving the head of a request, and for an idle connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of a connection with TLS.
const TLS_HANDSHAKE: u8 = 0x16;
/// How long a client may read nothing of a response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of a request's head, in bytes.
const MAX_HEAD: usize = 16 << 10;
/// How long running transfers may continue after a signal.
const GRACE: Duration = Duration::from_secs(30);

/// The settings of the server.
#[derive(Debug, Clone)]
pub struct ServeOptions {
    /// The address and port. Port 0 selects a free one.
    pub listen: SocketAddr,
    /// The PEM files of the certificate and its key. `None` serves without encryption.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// Whether to omit the access log.
    pub quiet: bool,
    /// The networks whose clients are served. Empty for all.
    pub allow: Vec<IpNet>,
    /// Whether to serve raw manifests too. They may contain Secrets.
    pub manifests: bool,
    /// The minimum speed at which clients must read responses.
    pub pace: Pace,
}

impl ServeOptions {
    fn allows(&self, address: IpAddr) -> bool {
        // An IPv4 client of an IPv6 socket has an IPv4-mapped address.
        let address = address.to_canonical();
        self.allow.is_empty() || self.allow.iter().any(|network| network.contains(&address))
    }
}

/// Serves a bundle until `stop` completes. Then running transfers have 30 s to end. `ready` is called with the URL when
/// the server listens.
///
/// Errors: the bundle lacks a blob or has a damaged manifest (`Invalid`), or the address cannot be used.
pub async fn serve(
    bundle: &Bundle,
    options: &ServeOptions,
    stop: impl Future<Output = ()>,
    ready: impl FnOnce(&str, &Catalog),
) -> Result<()> {
    let tls = options.tls.as_ref().map(|(cert, key)| acceptor(cert, key)).transpose()?;
    let answerer = Arc::new(Answerer::new(Catalog::read(bundle, options.manifests).await?));
    listen(Service::Bundle(Arc::clone(&answerer)), tls, options, stop, |url| ready(url, answerer.catalog())).await
}

/// What a server sends.
pub(super) enum Service {
    Bundle(Arc<Answerer>),
    Store(Relay),
}

/// As [`serve`], for any service.
pub(super) async fn listen(
    service: Service,
    tls: Option<TlsAcceptor>,
    options: &ServeOptions,
    stop: impl Future<Output = ()>,
    ready: impl FnOnce(&str),
) -> Result<()> {
    let listening = || format!("failed to listen on {}", options.listen);
    let listener = TcpListener::bind(options.listen).await.map_err(|e| {
        Error::new(Kind::Failed, listening()).source(e).hint("use a free port and an address of this host")
    })?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    let address = listener.local_addr().context(listening)?;
    ready(&format!("{scheme}://{address}"));
    let service = Arc::new(service);
    let places = Places::new(connections());
    let turns = Turns::default();
    let graceful = GracefulShutdown::new();
    let mut stop = std::pin::pin!(stop);
    loop {
        let accepted = tokio::select! {
            () = &mut stop => break,
            accepted = listener.accept() => accepted,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(e) => {
                // The process has no file or memory left for the moment, or the client closed the connection. The
                // server continues.
                say(&format!("failed to accept a connection: {e}"));
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        if !options.allows(peer.ip()) {
            say(&format!("{} is in no network that --allow names: its connection is closed", peer.ip()));
            continue;
        }
        let Some(turn) = turns.take(peer.ip()) else {
            // The connection is closed at once, so that the client gets an error and other clients are served.
            continue;
        };
        let place = tokio::select! {
            () = &mut stop => break,
            place = places.take() => place,
        };
        let activity = Activity::new(&places);
        let connection =
            Connection { service: Arc::clone(&service), peer, quiet: options.quiet, pace: options.pace, activity };
        let (tls, watcher) = (tls.clone(), graceful.watcher());
        tokio::spawn(async move {
            // An error concerns only the client of this connection. Its requests are in the access log.
            let _ = connection.serve(stream, tls, watcher).await;
            drop((place, turn));
        });
    }
    drop(listener);
    if tokio::time::timeout(GRACE, graceful.shutdown()).await.is_err() {
        say("some transfers did not end in time and were cut off");
    }
    Ok(())
}

/// The maximum number of connections. Each one needs two files (the connection and a blob), and the process needs some
/// more.
fn connections() -> usize {
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from((files.saturating_sub(64) / 2).clamp(1, CONNECTIONS)).unwrap_or(1)
}

/// The number of connections of each address.
#[derive(Clone, Default)]
struct Turns(Arc<Mutex<HashMap<IpAddr, usize>>>);

/// A connection that is counted until it is dropped.
struct Turn(Turns, IpAddr);

impl Turns {
    /// Returns `None` when the address has reached its limit.
    fn take(&self, address: IpAddr) -> Option<Turn> {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(address).or_default();
        (*count < PER_ADDRESS).then(|| {
            *count += 1;
            Turn(self.clone(), address)
        })
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut counts = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = counts.get_mut(&self.1) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.1);
            }
        }
    }
}

struct Connection {
    service: Arc<Service>,
    peer: SocketAddr,
    quiet: bool,
    pace: Pace,
    activity: Arc<Activity>,
}

type Io = Pin<Box<dyn Stream>>;
trait Stream: AsyncRead + AsyncWrite + Send {}
impl<T: AsyncRead + AsyncWrite + Send> Stream for T {}

impl Connection {
    async fn serve(
        self,
        stream: TcpStream,
        tls: Option<TlsAcceptor>,
        watcher: hyper_util::server::graceful::Watcher,
    ) -> Result<()> {
        let attempted = || format!("failed to serve {}", self.peer);
        stream.set_nodelay(true).context(attempted)?;
        // A host that does not have this program yet fetches it from a relay without TLS.
        let mut first = [TLS_HANDSHAKE];
        if matches!(*self.service, Service::Store(_)) {
            let peeked = tokio::time::timeout(HANDSHAKE_TIMEOUT, stream.peek(&mut first)).await;
            peeked.context(attempted)?.context(attempted)?;
        }
        let tls = tls.filter(|_| first == [TLS_HANDSHAKE]);
        let is_encrypted = tls.is_some();
        let mut stream = TimeoutWriter::new(stream);
        stream.set_timeout(Some(WRITE_TIMEOUT));
        let stream = self.activity.count(stream);
        let io: Io = match tls {
            None => Box::pin(stream),
            Some(tls) => {
                let shaken = tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept(stream));
                let shaken = tokio::select! {
                    shaken = shaken => shaken,
                    why = self.activity.ends(self.pace) => return Err(Error::failed(why)),
                };
                Box::pin(shaken.context(attempted)?.context(attempted)?)
            }
        };
        let this = &self;
        let service = service_fn(|request| async move {
            let begun = Instant::now();
            this.activity.answers();
            let line = (!this.quiet).then(|| {
                let now = chrono::Utc::now().to_rfc3339_opts(chrono::SecondsFormat::Millis, true);
                format!("{now} {} {} {}", this.peer.ip(), request.method(), request.uri())
            });
            let answer = match &*this.service {
                Service::Bundle(answerer) => answerer.answer(&request).await,
                Service::Store(relay) => relay.answer(&request, is_encrypted).await,
            };
            this.activity.sends();
            let line = line.map(|l| format!("{l} {}", answer.status().as_u16()));
            Ok::<_, std::convert::Infallible>(
                answer.map(|body| Logged::new(body, line, begun, Arc::clone(&this.activity))),
            )
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_header_size(MAX_HEAD)
            .max_headers(64)
            .serve_connection(TokioIo::new(io), service);
        tokio::select! {
            served = watcher.watch(connection) => served.context(attempted),
            why = self.activity.ends(self.pace) => {
                if !self.quiet {
                    say(&format!("the connection of {} is closed: {why}", self.peer.ip()));
                }
                Err(Error::failed(why))
            }
        }
    }
}
