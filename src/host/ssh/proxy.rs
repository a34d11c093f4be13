//! The command of ProxyCommand, whose input and output are the connection to a host.

use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncReadExt as _, Join};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::task::JoinHandle;

use crate::core::error::{Error, FailedCommand, Result};

/// Runs `$0` with the user's shell, as ssh does. The command ignores Ctrl-C, after which provision still needs its
/// connections to end the steps that run. It stays in the foreground, because it may prompt on the terminal.
const START: &str = r#"trap '' INT; exec "${SHELL:-/bin/sh}" -c "exec $0""#;
/// How many bytes of standard error are kept.
const MAX_MESSAGES: usize = 4096;
/// The time for a command to exit after it has closed the connection.
const EXITING: Duration = Duration::from_secs(1);

/// A running command. It receives SIGHUP when this is dropped.
pub(super) struct Proxy {
    line: String,
    child: Child,
    messages: Arc<Mutex<Vec<u8>>>,
    reader: JoinHandle<()>,
}

impl Proxy {
    /// Starts the command, and returns it with its connection.
    pub(super) fn start(line: String) -> Result<(Self, Join<ChildStdout, ChildStdin>)> {
        let failed = || Error::unreachable("failed to start the ProxyCommand");
        let mut command = Command::new("/bin/sh");
        command.args(["-c", START, &line]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|e| failed().source(e))?;
        let (Some(stdin), Some(stdout), Some(mut stderr)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(failed());
        };
        let messages = Arc::new(Mutex::new(Vec::new()));
        let kept = Arc::clone(&messages);
        let reader = tokio::spawn(async move {
            let mut buffer = vec![0; MAX_MESSAGES];
            while let Ok(n @ 1..) = stderr.read(&mut buffer).await {
                let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
                kept.extend(&buffer[..n]);
                let excess = kept.len().saturating_sub(MAX_MESSAGES);
                kept.drain(..excess);
            }
        });
        Ok((Self { line, child, messages, reader }, tokio::io::join(stdout, stdin)))
    }

    /// Returns the command with its state and its messages, for the error of a connection that has ended. Also returns
    /// whether the command has failed.
    pub(super) async fn ended(mut self) -> (FailedCommand, bool) {
        let _ = tokio::time::timeout(EXITING, async { tokio::join!(self.child.wait(), &mut self.reader) }).await;
        let status = self.child.try_wait().ok().flatten();
        let ended = status.map_or_else(|| "given up".to_owned(), |status| status.to_string());
        let messages = self.messages.lock().unwrap_or_else(PoisonError::into_inner);
        // The arguments may contain a token.
        let program = self.line.split_whitespace().next().unwrap_or_default();
        let command = FailedCommand::new(format!("{program} ..."), ended, &String::from_utf8_lossy(&messages));
        (command, status.is_some_and(|status| !status.success()))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // A process that was waited for has no id any more.
        if let Some(pid) = self.child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            let _ = kill_process(pid, Signal::HUP);
        }
    }
}
