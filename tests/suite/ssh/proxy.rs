//! A line between provision and sshd that is slow, silent or cut: a TCP proxy on loopback.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

/// TCP sends a lost packet again after at least this time (RTO).
const SENT_AGAIN_AFTER: Duration = Duration::from_millis(200);
const CHUNK: usize = 16 * 1024;

#[derive(Debug, Clone, Copy, Default)]
struct State {
    /// Nothing arrives from the server.
    answers_lost: bool,
    /// Nothing arrives from provision.
    requests_lost: bool,
    /// How often all connections were cut.
    cuts: u64,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Quality {
    /// How long data takes in each direction.
    pub delay: Duration,
    /// Every Nth packet is lost; 0 for none.
    pub loses: u64,
}

pub struct Line {
    pub port: u16,
    state: Arc<watch::Sender<State>>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.task.abort();
        self.cut();
    }
}

impl Line {
    /// A line to the server at this port of loopback.
    pub async fn to(server: u16, quality: Quality) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = Arc::new(watch::Sender::new(State::default()));
        let states = Arc::clone(&state);
        let task = tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect(("127.0.0.1", server)).await else { continue };
                let _ = (near.set_nodelay(true), far.set_nodelay(true));
                let ((near_read, near_write), (far_read, far_write)) = (near.into_split(), far.into_split());
                tokio::spawn(carry(near_read, far_write, states.subscribe(), |s| s.requests_lost, quality));
                tokio::spawn(carry(far_read, near_write, states.subscribe(), |s| s.answers_lost, quality));
            }
        });
        Self { port, state, task }
    }

    /// From now on nothing arrives on either side, as behind a firewall that drops all packets.
    pub fn silence(&self) {
        self.state.send_modify(|s| (s.answers_lost, s.requests_lost) = (true, true));
    }

    /// From now on no answer arrives from the server, which still receives everything.
    pub fn lose_answers(&self) {
        self.state.send_modify(|s| s.answers_lost = true);
    }

    /// Ends all connections. New ones work.
    pub fn cut(&self) {
        self.state.send_modify(|s| *s = State { cuts: s.cuts + 1, ..State::default() });
    }
}

/// Carries data in one direction until the line is cut.
async fn carry(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut state: watch::Receiver<State>,
    lost: impl Fn(&State) -> bool,
    quality: Quality,
) {
    let cuts = state.borrow().cuts;
    let mut at_cut = state.clone();
    let (sender, mut receiver) = mpsc::channel::<(Instant, Vec<u8>)>(64);
    let read = async {
        let (mut number, mut last) = (0_u64, Instant::now());
        let mut buffer = vec![0; CHUNK];
        while let Ok(n @ 1..) = from.read(&mut buffer).await {
            number += 1;
            let again = quality.loses > 0 && number.is_multiple_of(quality.loses);
            let takes = quality.delay + if again { SENT_AGAIN_AFTER + 2 * quality.delay } else { Duration::ZERO };
            // TCP delivers in order, so the data after a lost packet waits too.
            last = last.max(Instant::now() + takes);
            if sender.send((last, buffer[..n].to_vec())).await.is_err() {
                break;
            }
        }
        drop(sender);
    };
    let write = async {
        while let Some((at, data)) = receiver.recv().await {
            tokio::time::sleep_until(at).await;
            if state.wait_for(|s| !lost(s)).await.is_err() || to.write_all(&data).await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::select! {
        _ = at_cut.wait_for(|s| s.cuts != cuts) => {}
        _ = async { tokio::join!(read, write) } => {}
    }
}
