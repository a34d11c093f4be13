//! The error type of the program: what was attempted, on which host, the failed command, the causes, and hints.
//!
//! Every fallible public function returns [`Result`]. The kind of an error determines the exit code: see
//! [`Kind::exit_code`].

use std::fmt;

use super::escape::visible;
use super::limits::Exceeded;

/// How the message of a run that has paused begins. Journals have only the message.
pub const PAUSED: &str = "the change is not complete: ";

/// The class of a failure. It determines the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// An operation failed (exit 1).
    Failed,
    /// The inventory, lock, plan or bundle is not valid (exit 3).
    Invalid,
    /// A host does not answer or is not trusted (exit 4).
    Unreachable,
    /// A safeguard refused a change before it was made (exit 5).
    Refused,
    /// The change waits in a safe place for its next window or for the operator (exit 6).
    Paused,
    /// Wrong usage of the command line (exit 64).
    Usage,
    /// Interrupted by a signal (exit 130).
    Interrupted,
}

impl Kind {
    /// The documented process exit code of this kind.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::Invalid => 3,
            Self::Unreachable => 4,
            Self::Refused => 5,
            Self::Paused => 6,
            Self::Usage => 64,
            Self::Interrupted => 130,
        }
    }
}

/// The remote or local command that caused an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedCommand {
    /// The command line as shown to users. It contains no secrets, because those are passed on standard input.
    pub line: String,
    /// How the command ended, such as "exit 1", "signal KILL" or "lost".
    pub ended: String,
    /// The last [`STDERR_TAIL_LINES`] lines of its standard error.
    pub stderr_tail: String,
}

/// The number of lines of standard error that an error keeps.
pub const STDERR_TAIL_LINES: usize = 20;

impl FailedCommand {
    /// How a command ended that has reached its time limit.
    pub const TIMED_OUT: &str = "timed out";

    /// Keeps the last [`STDERR_TAIL_LINES`] lines of `stderr`.
    pub fn new(line: impl Into<String>, ended: impl Into<String>, stderr: &str) -> Self {
        let stderr = visible(stderr);
        let lines: Vec<&str> = stderr.trim_end().lines().collect();
        let tail = lines[lines.len().saturating_sub(STDERR_TAIL_LINES)..].join("\n");
        Self { line: line.into(), ended: ended.into(), stderr_tail: tail }
    }
}

/// An error of `provision`. `Display` writes one lower-case line for `Error: {}`; [`Error::report`] returns the full
/// report.
#[derive(Debug)]
pub struct Error(Box<Inner>);

#[derive(Debug)]
struct Inner {
    kind: Kind,
    attempted: String,
    host: Option<String>,
    command: Option<FailedCommand>,
    hints: Vec<String>,
    is_refused_login: bool,
    /// Rendered diagnostics (file, line, caret). [`Error::report`] prints them before the message.
    diagnostics: Option<String>,
    source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

/// Shorthand for results of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Creates an error of `kind`. `attempted` describes what was attempted and what is wrong, in lower case and
    /// without a full stop.
    pub fn new(kind: Kind, attempted: impl Into<String>) -> Self {
        Self(Box::new(Inner {
            kind,
            attempted: attempted.into(),
            host: None,
            command: None,
            hints: Vec::new(),
            is_refused_login: false,
            diagnostics: None,
            source: None,
        }))
    }

    /// Creates an error of [`Kind::Failed`].
    pub fn failed(attempted: impl Into<String>) -> Self {
        Self::new(Kind::Failed, attempted)
    }
    /// Creates an error of [`Kind::Invalid`].
    pub fn invalid(attempted: impl Into<String>) -> Self {
        Self::new(Kind::Invalid, attempted)
    }
    /// Creates an error of [`Kind::Unreachable`].
    pub fn unreachable(attempted: impl Into<String>) -> Self {
        Self::new(Kind::Unreachable, attempted)
    }
    /// Creates an error of [`Kind::Refused`].
    pub fn refused(attempted: impl Into<String>) -> Self {
        Self::new(Kind::Refused, attempted)
    }

    /// Creates the error for `subject`, like a path or a URL, which is beyond a limit.
    pub fn beyond(subject: impl fmt::Display, exceeded: Exceeded) -> Self {
        Self::invalid(format!("failed to read {subject}")).source(exceeded)
    }

    /// Sets the host on which the error occurred.
    #[must_use]
    pub fn on(mut self, host: impl Into<String>) -> Self {
        self.0.host = Some(host.into());
        self
    }
    /// Sets the command that failed.
    #[must_use]
    pub fn command(mut self, command: FailedCommand) -> Self {
        self.0.command = Some(command);
        self
    }
    /// Adds a hint: something that the user can do about the error.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        if Exceeded::cause_of(&self).is_none() {
            self.0.hints.push(hint.into());
        }
        self
    }
    /// Sets the cause. When that is an exceeded limit, the error is `Invalid` and has only the hint for limits, because
    /// the hints of a reader are for a file that is missing or malformed.
    #[must_use]
    pub fn source(mut self, source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        self.0.source = Some(source.into());
        if Exceeded::cause_of(&self).is_some() {
            (self.0.kind, self.0.hints) = (Kind::Invalid, vec![Exceeded::HINT.to_owned()]);
        }
        self
    }
    /// Sets diagnostics that are already rendered: errors of the inventory with line and caret.
    #[must_use]
    pub fn diagnostics(mut self, rendered: impl Into<String>) -> Self {
        self.0.diagnostics = Some(rendered.into());
        self
    }
    /// Replaces the kind and keeps everything else.
    #[must_use]
    pub fn with_kind(mut self, kind: Kind) -> Self {
        self.0.kind = kind;
        self
    }

    /// Records that the host answers, and only its key or the login was refused.
    #[must_use]
    pub fn of_login(mut self) -> Self {
        self.0.is_refused_login = true;
        self
    }
    /// Whether the host runs, although it cannot be used.
    #[must_use]
    pub fn is_refused_login(&self) -> bool {
        self.0.is_refused_login
    }

    /// The error of a run in which `count` steps have changed hosts. A check does not know what ran before it, so its claim
    /// that nothing was changed is corrected, in the causes too.
    #[must_use]
    pub fn after_changes(mut self, count: usize) -> Self {
        self.0.attempted = after_changes(&self.0.attempted, count);
        self.0.hints.iter_mut().for_each(|hint| *hint = after_changes(hint, count));
        self.0.source = self.0.source.take().map(|source| match source.downcast::<Self>() {
            Ok(cause) => Box::new(cause.after_changes(count)) as Box<dyn std::error::Error + Send + Sync>,
            Err(other) => other,
        });
        self
    }

    /// The refusal that a step reported, because its message says everything. Other errors are returned as they are.
    #[must_use]
    pub fn refusal_or_self(mut self) -> Self {
        if self.0.kind != Kind::Refused {
            return self;
        }
        match self.0.source.take().map(|source| source.downcast::<Self>()) {
            Some(Ok(refusal)) => *refusal,
            Some(Err(other)) => self.source(other),
            None => self,
        }
    }

    #[must_use]
    pub fn kind(&self) -> Kind {
        self.0.kind
    }
    /// The host on which the error occurred, if there is one.
    #[must_use]
    pub fn host(&self) -> Option<&str> {
        self.0.host.as_deref()
    }
    /// The command that failed, if there is one.
    #[must_use]
    pub fn failed_command(&self) -> Option<&FailedCommand> {
        self.0.command.as_ref()
    }
    /// Whether a command has reached its time limit.
    #[must_use]
    pub fn has_timed_out(&self) -> bool {
        self.failed_command().is_some_and(|command| command.ended == FailedCommand::TIMED_OUT)
    }
    #[must_use]
    pub fn hints(&self) -> &[String] {
        &self.0.hints
    }

    /// Returns the error on one line, for the hint of another error: its message, its causes, and the last line of
    /// standard error of each failed command.
    #[must_use]
    pub fn in_short(&self) -> String {
        let mut parts = vec![self.to_string()];
        let mut last: Option<&Error> = Some(self);
        while let Some(error) = last {
            if let Some(command) = &error.0.command {
                let said = command.stderr_tail.lines().last().map(|l| format!(": {l}")).unwrap_or_default();
                parts.push(format!("{}{said}", command.ended));
            }
            parts.extend(error.0.source.as_ref().map(ToString::to_string));
            last = error.0.source.as_deref().and_then(|s| s.downcast_ref());
        }
        parts.join("; ")
    }

    /// Returns the full error for a terminal: `Error:`, host, command, the chain of `Caused by:`, and the `Hint:`
    /// lines. Everything is escaped for a terminal except the diagnostics, which may contain colours.
    #[must_use]
    pub fn report(&self) -> String {
        let diagnostics = self.0.diagnostics.as_ref().map(|d| format!("{}\n\n", d.trim_end()));
        diagnostics.unwrap_or_default() + &visible(&self.chain())
    }

    /// The hints of the first error in the chain that has some. Errors that only add context have none.
    #[must_use]
    pub fn nearest_hints(&self) -> &[String] {
        let mut hints = self.hints();
        let mut inner = std::error::Error::source(self);
        while let Some(error) = inner.filter(|_| hints.is_empty()) {
            hints = error.downcast_ref::<Error>().map(Error::hints).unwrap_or_default();
            inner = error.source();
        }
        hints
    }

    fn chain(&self) -> String {
        use std::fmt::Write as _;
        let mut out = String::new();
        let _ = writeln!(out, "{}: {self}", if self.kind() == Kind::Paused { "Paused" } else { "Error" });
        if let Some(command) = &self.0.command {
            let _ = writeln!(out, "  command: {}", command.line);
            let _ = writeln!(out, "  ended:   {}", command.ended);
            if !command.stderr_tail.is_empty() {
                let _ = writeln!(out, "  stderr (last {STDERR_TAIL_LINES} lines):");
                for line in command.stderr_tail.lines() {
                    let _ = writeln!(out, "    {line}");
                }
            }
        }
        let mut cause: Option<&dyn std::error::Error> = self.0.source.as_deref().map(|s| s as &dyn std::error::Error);
        let mut number = 1;
        while let Some(inner) = cause {
            if number == 1 {
                out.push_str("Caused by:\n");
            }
            let _ = writeln!(out, "  {number}: {inner}");
            // `Display` of an error does not include the failed command, so print it with each cause.
            if let Some(ours) = inner.downcast_ref::<Error>()
                && let Some(command) = ours.failed_command()
            {
                let _ = writeln!(out, "     command: {} ({})", command.line, command.ended);
                for line in command.stderr_tail.lines() {
                    let _ = writeln!(out, "       {line}");
                }
            }
            number += 1;
            cause = inner.source();
        }
        let hints = self.nearest_hints();
        if !hints.is_empty() {
            out.push('\n');
        }
        for hint in hints {
            let _ = writeln!(out, "Hint: {hint}");
        }
        out
    }
}

/// A message as it is true after `count` steps have changed hosts.
#[must_use]
pub fn after_changes(message: &str, count: usize) -> String {
    let truth = match count {
        0 => return message.to_owned(),
        1 => "1 earlier step has changed a host".to_owned(),
        _ => format!("{count} earlier steps have changed hosts"),
    };
    message.replace("nothing was changed", &truth).replace("no host was changed", &truth)
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(host) = &self.0.host {
            write!(f, "{host}: ")?;
        }
        f.write_str(&self.0.attempted)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.source.as_deref().map(|s| s as &(dyn std::error::Error + 'static))
    }
}

/// Adds context to the error of a result.
pub trait Context<T> {
    /// Wraps the error as the cause of a new one whose message is `attempted`. The new error has the kind of an inner
    /// [`Error`], else [`Kind::Failed`].
    fn context(self, attempted: impl FnOnce() -> String) -> Result<T>;
}

impl<T, E: Into<Box<dyn std::error::Error + Send + Sync>>> Context<T> for std::result::Result<T, E> {
    fn context(self, attempted: impl FnOnce() -> String) -> Result<T> {
        self.map_err(|e| {
            let boxed: Box<dyn std::error::Error + Send + Sync> = e.into();
            let kind = boxed.downcast_ref::<Error>().map_or(Kind::Failed, Error::kind);
            Error::new(kind, attempted()).source(boxed)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_names_host_command_cause_and_hint() {
        let error = Error::failed("failed to start containerd")
            .on("cp1")
            .command(FailedCommand::new("systemctl start containerd", "exit 1", "a\nb\n"))
            .source(Error::failed("inner"))
            .hint("look at journalctl -u containerd");
        assert_eq!(
            error.report(),
            "Error: cp1: failed to start containerd\n  command: systemctl start containerd\n  ended:   exit 1\n  \
             stderr (last 20 lines):\n    a\n    b\nCaused by:\n  1: inner\n\nHint: look at journalctl -u containerd\n"
        );
    }

    #[test]
    fn short_form_is_one_line_with_the_last_line_of_stderr() {
        let command = FailedCommand::new("systemd-run", "exit 1", "a\nit is there already\n");
        let error = Error::failed("failed to start").on("cp1").source(Error::failed("inner").command(command));
        assert_eq!(error.in_short(), "cp1: failed to start; inner; exit 1: it is there already");
    }

    #[test]
    fn failed_command_keeps_the_last_twenty_lines_of_stderr() {
        let long: String = (0..50).map(|n| format!("{n}\n")).collect();
        let kept = FailedCommand::new("x", "exit 1", &long).stderr_tail;
        assert_eq!(kept.lines().count(), STDERR_TAIL_LINES);
        assert!(kept.ends_with("49"));
    }

    #[test]
    fn added_context_keeps_the_kind_of_the_error() {
        let inner: Result<()> = Err(Error::refused("no"));
        assert_eq!(inner.context(|| "outer".into()).map_err(|e| e.kind()), Err(Kind::Refused));
    }

    #[test]
    fn report_shows_the_hint_of_a_cause_below_added_context() {
        let inner: Result<()> = Err(Error::refused("no").hint("do this"));
        let outer = inner.context(|| "b".into()).context(|| "a".into());
        let report = outer.map_err(|e| e.report()).err().unwrap_or_default();
        assert!(report.ends_with("  2: no\n\nHint: do this\n"), "{report}");
    }
}
