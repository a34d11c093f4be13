//! Runs one command over one SSH channel.

use std::sync::OnceLock;
use std::time::Duration;

use russh::client::{Handle, Msg};
use russh::{ChannelMsg, ChannelReadHalf, ChannelWriteHalf};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;

use super::deadline::Deadline;
use super::sudo::{PROMPT, STARTED, STDIN_MARK, Start, Wrapped};
use super::trust::Verifier;
use crate::host::{ExitState, Output};

/// How many bytes of standard error are kept until the command starts.
const MAX_BEFORE_START: usize = 64 * 1024;
/// The size of one write to a channel, in bytes.
const CHUNK: usize = 256 * 1024;
/// The time limit for the request to close a channel, which may have to wait for other requests.
const CLOSING: Duration = Duration::from_secs(1);

/// Why a command has no result.
#[derive(Debug)]
pub(super) enum Broken {
    /// The connection failed before the command started.
    NotStarted(russh::Error),
    /// The server opens no other channel on this connection, but may do so on another one (MaxSessions). The command did
    /// not start.
    Full(russh::Error),
    /// The server did not open a channel within this time. The command did not start.
    NotOpened(Duration),
    /// The server opened a channel, but does not run commands on it.
    NotAllowed,
    /// The server did not reply to the request to run the command within this time. The command may have started.
    NoReply(Duration),
    /// The command exceeded its time limit. The host soon ends a command that has a limit there as well; a unit
    /// continues.
    TimedOut,
    /// The output exceeded this number of bytes. It is an error, because truncated output must not pass for complete
    /// output.
    TooMuch(usize),
}

/// The limits of one command.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// The time for each of these: opening the channel, the server's reply to the request, sudo's check of a password.
    pub(super) reply: Duration,
    /// The time for the whole command.
    pub(super) total: Duration,
    /// The maximum size of standard output, and of standard error, in bytes.
    pub(super) output: usize,
}

/// The result of a command line.
pub(super) struct Ran {
    pub(super) output: Output,
    /// Whether the command itself started. If not, standard error contains the messages of sudo.
    pub(super) started: bool,
}

/// Whether the command's standard input may be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gate {
    Waiting,
    Open,
    /// sudo refused the password. It would read the next input as another password.
    Shut,
}

/// Runs a command line, sends it the password and then `stdin`, and reads the output until the channel is closed. If no
/// exit status arrived by then, the result is [`ExitState::Lost`]. On an error, this function closes the channel.
pub(super) async fn exec(
    session: &Handle<Verifier>,
    wrapped: &Wrapped,
    stdin: impl AsyncRead + Unpin + Send,
    limits: Limits,
    sent: &(dyn Fn(u64) + Send + Sync),
) -> Result<Ran, Broken> {
    // Set when the command has been requested.
    let channel: OnceLock<ChannelWriteHalf<Msg>> = OnceLock::new();
    let work = async {
        let opening = async {
            let channel = session.channel_open_session().await?;
            channel.exec(true, wrapped.line.as_str()).await?;
            Ok(channel)
        };
        let opened = tokio::time::timeout(limits.reply, opening).await.map_err(|_| Broken::NotOpened(limits.reply))?;
        let (mut read, write) = opened
            .map_err(|e| match e {
                russh::Error::ChannelOpenFailure(_) => Broken::Full(e),
                _ => Broken::NotStarted(e),
            })?
            .split();
        let write = channel.get_or_init(|| write);
        let (gate, mut at_gate) = watch::channel(Gate::Waiting);
        let feed = feed(write, wrapped, stdin, &mut at_gate, limits.reply, sent);
        let collect = collect(&mut read, &gate, wrapped.start == Start::AtOnce, limits);
        // `feed` may never end when the command does not read its input, so the end of `collect` ends both.
        tokio::pin!(feed, collect);
        let mut fed = false;
        loop {
            tokio::select! {
                output = &mut collect => return output,
                () = &mut feed, if !fed => fed = true,
            }
        }
    };
    let result = tokio::time::timeout(limits.total, work).await.unwrap_or_else(|_| {
        Err(if channel.get().is_some() { Broken::TimedOut } else { Broken::NotOpened(limits.total) })
    });
    if result.is_err()
        && let Some(channel) = channel.get()
    {
        // On an open channel, the server continues to read the output of the command. The script that follows a unit
        // would then mark the result of the unit as read, although it was lost.
        let _ = tokio::time::timeout(CLOSING, channel.close()).await;
    }
    result
}

/// Sends the password, and then `stdin` as soon as the gate is open. Write errors are ignored, because a command may end
/// before it has read all its input. Its output shows why.
async fn feed(
    write: &ChannelWriteHalf<Msg>,
    wrapped: &Wrapped,
    mut stdin: impl AsyncRead + Unpin + Send,
    at_gate: &mut watch::Receiver<Gate>,
    reply: Duration,
    sent: &(dyn Fn(u64) + Send + Sync),
) {
    let mut writer = write.make_writer();
    let _ = async {
        writer.write_all(&wrapped.password).await?;
        if wrapped.start == Start::AnnouncedThenFed {
            let opened = tokio::time::timeout(reply, at_gate.wait_for(|g| *g != Gate::Waiting)).await;
            if !opened.is_ok_and(|gate| gate.is_ok_and(|gate| *gate == Gate::Open)) {
                return Ok(());
            }
            writer.write_all(format!("{STDIN_MARK}\n").as_bytes()).await?;
        }
        let mut buffer = vec![0; CHUNK];
        while let Ok(n @ 1..) = stdin.read(&mut buffer).await {
            writer.write_all(&buffer[..n]).await?;
            sent(n as u64);
        }
        Ok::<(), std::io::Error>(())
    }
    .await;
    let _ = writer.shutdown().await;
    let _ = write.eof().await;
}

/// Reads the output until the server closes the channel. Opens the gate when the command starts; `started` is whether it
/// does not announce its start.
async fn collect(
    read: &mut ChannelReadHalf,
    gate: &watch::Sender<Gate>,
    mut started: bool,
    limits: Limits,
) -> Result<Ran, Broken> {
    let mut output = Output { exit: ExitState::Lost, stdout: Vec::new(), stderr: Vec::new() };
    let (reply_by, mut replied) = (Deadline::after(limits.reply), false);
    loop {
        let message = if replied {
            read.wait().await
        } else {
            tokio::time::timeout_at(reply_by.until(), read.wait()).await.map_err(|_| Broken::NoReply(limits.reply))?
        };
        let Some(message) = message else { return Ok(Ran { output, started }) };
        replied |= !matches!(message, ChannelMsg::WindowAdjusted { .. });
        match message {
            ChannelMsg::Failure => return Err(Broken::NotAllowed),
            ChannelMsg::Data { data } => {
                output.stdout.extend(&data[..]);
                if output.stdout.len() > limits.output {
                    return Err(Broken::TooMuch(limits.output));
                }
            }
            ChannelMsg::ExtendedData { data, .. } => {
                output.stderr.extend(&data[..]);
                if !started {
                    started = strip_start(&mut output.stderr);
                    if started || count(&output.stderr, PROMPT.as_bytes()) > 1 {
                        gate.send_replace(if started { Gate::Open } else { Gate::Shut });
                    }
                    // Each message causes a new search through all of it, so its size is limited.
                    if !started && output.stderr.len() > MAX_BEFORE_START {
                        output.stderr.drain(..output.stderr.len() - MAX_BEFORE_START);
                    }
                }
                if output.stderr.len() > limits.output {
                    return Err(Broken::TooMuch(limits.output));
                }
            }
            ChannelMsg::ExitStatus { exit_status } => output.exit = ExitState::Code(exit_status),
            ChannelMsg::ExitSignal { signal_name, .. } => {
                output.exit = ExitState::Signal(format!("{signal_name:?}"));
            }
            // The end of the output and the exit status arrive in any order, so only a closed channel ends the
            // loop.
            _ => {}
        }
    }
}

/// Whether standard error contains the line [`STARTED`]. If so, removes everything up to the end of that line.
fn strip_start(stderr: &mut Vec<u8>) -> bool {
    let mark = format!("{STARTED}\n").into_bytes();
    let Some(at) = stderr.windows(mark.len()).position(|w| w == mark) else { return false };
    stderr.drain(..at + mark.len());
    true
}

fn count(text: &[u8], part: &[u8]) -> usize {
    text.windows(part.len()).filter(|w| *w == part).count()
}
