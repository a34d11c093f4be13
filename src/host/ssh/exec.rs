//! Runs one command over one SSH channel.

use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use russh::client::Msg;
use russh::{ChannelMsg, ChannelReadHalf, ChannelWriteHalf, Sig};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;

use super::connect::Session;
use super::deadline::Deadline;
use super::shell::{LOGIN, Stage, Stream, request};
use super::sudo::{PROMPT, STDIN_MARK, Wrapped, is_sudo_rs};
use crate::host::{ExitState, Output};

/// The standard input of a command.
type Input<'a> = dyn AsyncRead + Unpin + Send + 'a;

/// The size of one write to a channel, in bytes.
const CHUNK: usize = 256 * 1024;
/// The time limit for the request to close a channel, which may have to wait for other requests.
const CLOSING: Duration = Duration::from_secs(1);
/// The time for sudo to end after a signal.
const DYING: Duration = Duration::from_secs(5);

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
    /// Unless the command started, the output has the messages of the login or of sudo.
    pub(super) stage: Stage,
}

/// What decides whether input may be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gate {
    At(Stage),
    /// sudo refused the password. It would read the next input as another password.
    Shut,
    /// As `Shut`, and sudo would read the end of the input as empty passwords, which can lock the account.
    Kill,
}

/// Runs a command line, sends it the password and then `stdin`, and reads the output until the channel is closed. If no
/// exit status arrived by then, the result is [`ExitState::Lost`]. On an error, this function closes the channel.
pub(super) fn exec<'a>(
    session: &'a Session,
    wrapped: &'a Wrapped,
    stdin: &'a mut Input<'a>,
    limits: Limits,
    sent: &'a (dyn Fn(u64) + Send + Sync),
) -> BoxFuture<'a, Result<Ran, Broken>> {
    Box::pin(exec_on_channel(session, wrapped, stdin, limits, sent))
}

async fn exec_on_channel(
    session: &Session,
    wrapped: &Wrapped,
    stdin: &mut Input<'_>,
    limits: Limits,
    sent: &(dyn Fn(u64) + Send + Sync),
) -> Result<Ran, Broken> {
    // Set when the command has been requested.
    let channel: OnceLock<ChannelWriteHalf<Msg>> = OnceLock::new();
    let work = async {
        let opening = async {
            let channel = session.handle().channel_open_session().await?;
            channel.exec(true, LOGIN).await?;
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
        let (gate, mut at_gate) = watch::channel(Gate::At(Stage::Login));
        let feed = feed(session, write, wrapped, stdin, &mut at_gate, limits.reply, sent);
        let collect = collect(&mut read, &gate, limits);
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

/// Sends the command line, the password, and then `stdin` as soon as the gate allows. Write errors are ignored, because a
/// command may end before it has read all its input. Its output shows why.
async fn feed(
    session: &Session,
    write: &ChannelWriteHalf<Msg>,
    wrapped: &Wrapped,
    stdin: &mut Input<'_>,
    at_gate: &mut watch::Receiver<Gate>,
    reply: Duration,
    sent: &(dyn Fn(u64) + Send + Sync),
) {
    let mut writer = write.make_writer();
    let mut past = async |stage| {
        let passed = at_gate.wait_for(|gate| !matches!(gate, Gate::At(at) if *at <= stage));
        tokio::time::timeout(reply, passed).await.ok()?.ok().map(|gate| *gate)
    };
    let _ = async {
        writer.write_all(request(&wrapped.line).as_bytes()).await?;
        // A login may start another shell, which would run the input. Each connection checks this once, because it costs
        // a round trip.
        if !session.reaches_sh.load(Ordering::Relaxed) {
            if past(Stage::Login).await.is_none() {
                return Ok(());
            }
            session.reaches_sh.store(true, Ordering::Relaxed);
        }
        if !wrapped.password.is_empty() {
            writer.write_all(&wrapped.password).await?;
            match past(Stage::Ready).await {
                Some(Gate::At(_)) => {}
                Some(Gate::Shut) | None => return Ok(()),
                Some(Gate::Kill) => {
                    let _ = write.signal(Sig::KILL).await;
                    // The channel closes before this time is over, unless the server ignores signals.
                    tokio::time::sleep(DYING).await;
                    return Ok(());
                }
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
    let _ = write.eof().await;
}

/// Reads the output until the server closes the channel, and sets the gate.
async fn collect(read: &mut ChannelReadHalf, gate: &watch::Sender<Gate>, limits: Limits) -> Result<Ran, Broken> {
    let (mut exit, mut stdout, mut stderr) = (ExitState::Lost, Stream::stdout(), Stream::stderr());
    let (reply_by, mut replied) = (Deadline::after(limits.reply), false);
    loop {
        let message = if replied {
            read.wait().await
        } else {
            tokio::time::timeout_at(reply_by.until(), read.wait()).await.map_err(|_| Broken::NoReply(limits.reply))?
        };
        let Some(message) = message else {
            let stage = stdout.stage;
            return Ok(Ran { output: Output { exit, stdout: stdout.finish(), stderr: stderr.finish() }, stage });
        };
        replied |= !matches!(message, ChannelMsg::WindowAdjusted { .. });
        match message {
            ChannelMsg::Failure => return Err(Broken::NotAllowed),
            ChannelMsg::Data { data } => stdout.push(&data[..]),
            ChannelMsg::ExtendedData { data, .. } => stderr.push(&data[..]),
            ChannelMsg::ExitStatus { exit_status } => exit = ExitState::Code(exit_status),
            ChannelMsg::ExitSignal { signal_name, .. } => exit = ExitState::Signal(format!("{signal_name:?}")),
            // The end of the output and the exit status arrive in any order, so only a closed channel ends the
            // loop.
            _ => {}
        }
        if stdout.exceeds(limits.output) || stderr.exceeds(limits.output) {
            return Err(Broken::TooMuch(limits.output));
        }
        let in_sudo = stdout.stage == Stage::Ready && stderr.stage == Stage::Ready;
        gate.send_replace(match in_sudo && count(&stderr.bytes, PROMPT.as_bytes()) > 1 {
            true if is_sudo_rs(&stderr.bytes) => Gate::Kill,
            true => Gate::Shut,
            false => Gate::At(stdout.stage),
        });
    }
}

fn count(text: &[u8], part: &[u8]) -> usize {
    text.windows(part.len()).filter(|w| *w == part).count()
}
