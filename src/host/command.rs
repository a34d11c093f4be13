//! A command for a host, and its result.

use std::fmt;
use std::time::Duration;

use super::node_scripts::Script;
use crate::core::error::{Error, FailedCommand};
use crate::core::escape::{shell_line, visible};

/// A command to run as root on a host.
///
/// The journal records `argv`, so it must not contain secrets. Pass them on standard input, or in a file written with
/// [`super::Host::write_file`].
#[derive(Clone, PartialEq, Eq)]
pub struct Command {
    /// Program and arguments, without quotes: the implementation of the host quotes them for the remote shell.
    pub argv: Vec<String>,
    /// Standard input. It may be secret, so `Debug` shows only its length.
    pub stdin: Vec<u8>,
    /// Environment variables of the command. They must not be secret.
    pub env: Vec<(String, String)>,
    /// The time limit of the command.
    pub timeout: Duration,
    /// The name, without `.service`, of a transient systemd unit in which the command runs. Such a command continues
    /// when the connection is lost, and a second command with this name follows the running unit instead of starting it
    /// again.
    pub unit: Option<String>,
    /// The standard output may contain a secret, so no error shows it.
    pub secret: bool,
    script: Option<Script>,
}

/// The time limit of a command that sets none.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// The variables with which kubectl, helm and etcdctl would send the requests for the cluster to a proxy of the site.
pub(super) const PROXY_VARIABLES: [&str; 6] =
    ["http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];

impl Command {
    /// Creates a command with the default time limit and without input.
    pub fn new<S: Into<String>>(argv: impl IntoIterator<Item = S>) -> Self {
        Self {
            argv: argv.into_iter().map(Into::into).collect(),
            stdin: Vec::new(),
            env: Vec::new(),
            timeout: DEFAULT_TIMEOUT,
            unit: None,
            secret: false,
            script: None,
        }
    }
    /// Creates the command `sh -c TEXT sh ARGS...`. The script can use the functions of `put.sh`.
    #[must_use]
    pub fn script(script: Script, args: &[&str]) -> Self {
        let text = format!("{}{}", include_str!("put.sh"), script.text());
        Self { script: Some(script), ..Self::new(["sh", "-c", &text, "sh"].into_iter().chain(args.iter().copied())) }
    }
    /// Returns the script and its arguments, if the command runs one.
    #[must_use]
    pub fn as_script(&self) -> Option<(Script, Vec<&str>)> {
        Some((self.script?, self.argv.iter().skip(4).map(String::as_str).collect()))
    }
    /// The variables of the host that the command does not get. A command of the site gets all of them.
    pub(super) fn ignored_variables(&self) -> &'static [&'static str] {
        match self.script {
            Some(Script::Hook | Script::Gate | Script::PlaceFile | Script::RemovePlacedFile) => &[],
            _ => &PROXY_VARIABLES,
        }
    }

    /// Sets the standard input.
    #[must_use]
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.stdin = bytes.into();
        self
    }
    /// Sets an environment variable.
    #[must_use]
    pub fn env(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.env.push((key.into(), value.into()));
        self
    }
    /// Sets the time limit.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
    /// Marks the standard output as secret, so that no error shows it.
    #[must_use]
    pub fn secret(mut self) -> Self {
        self.secret = true;
        self
    }
    /// Runs the command in the transient unit of this name, without `.service`.
    #[must_use]
    pub fn unit(mut self, name: impl Into<String>) -> Self {
        self.unit = Some(name.into());
        self
    }
    /// Returns the command line as shown to users and written to the journal. A script is shown by its name.
    #[must_use]
    pub fn line(&self) -> String {
        match self.as_script() {
            Some((script, args)) => shell_line(&[&[script.name()], args.as_slice()].concat()),
            None => shell_line(&self.argv),
        }
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Command")
            .field("line", &self.line())
            .field("stdin_bytes", &self.stdin.len())
            .field("timeout", &self.timeout)
            .field("unit", &self.unit)
            .finish()
    }
}

/// How a command ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitState {
    /// The command exited with this status.
    Code(u32),
    /// A signal of this name ended the command.
    Signal(String),
    /// The connection was lost before an exit status arrived. The command may or may not have run.
    Lost,
    /// The command has reached this time limit, and the host ends it. Its output is not known.
    TimedOut(Duration),
}

impl fmt::Display for ExitState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit {code}"),
            Self::Signal(name) => write!(f, "signal {name}"),
            Self::Lost => f.write_str("lost (no exit status came: was it rebooted?)"),
            Self::TimedOut(limit) => write!(f, "timed out after {} s", limit.as_secs()),
        }
    }
}

/// The output of a command, and how it ended.
#[derive(Clone, PartialEq, Eq)]
pub struct Output {
    pub exit: ExitState,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

impl fmt::Debug for Output {
    /// Shows only the number of bytes, because the output may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Output")
            .field("exit", &self.exit)
            .field("stdout_bytes", &self.stdout.len())
            .field("stderr_bytes", &self.stderr.len())
            .finish()
    }
}

impl Output {
    /// Whether the command exited with 0.
    #[must_use]
    pub fn ok(&self) -> bool {
        self.exit == ExitState::Code(0)
    }
    /// Returns the standard output as text, escaped for a terminal.
    #[must_use]
    pub fn text(&self) -> String {
        visible(&String::from_utf8_lossy(&self.stdout)).into_owned()
    }
    /// Returns the output when the command exited with 0, else an error that names `attempted` and the command.
    pub fn check(self, host: &str, command: &Command, attempted: &str) -> Result<Self, Error> {
        if self.ok() {
            return Ok(self);
        }
        let stderr = visible(&String::from_utf8_lossy(&self.stderr)).into_owned();
        // Some programs, such as kubeadm, sometimes print the reason of a failure on standard output.
        let shown = match (stderr.trim().is_empty(), command.secret) {
            (false, _) => stderr,
            (true, false) => self.text(),
            (true, true) => "(nothing; what it printed to standard output may be secret and is not shown)".into(),
        };
        let kind = if self.exit == ExitState::Lost {
            crate::core::error::Kind::Unreachable
        } else {
            crate::core::error::Kind::Failed
        };
        let error = Error::new(kind, format!("failed to {attempted}")).on(host).command(FailedCommand::new(
            command.line(),
            self.exit.to_string(),
            &shown,
        ));
        Err(match DiskFault::in_output(&shown) {
            Some(fault) => error.hint(fault.remedy()),
            None if self.exit == ExitState::Lost => error.hint(
                "check that the host is up and reachable, then run the same command again: it continues from what it finds \
                 on the hosts",
            ),
            None if matches!(self.exit, ExitState::TimedOut(_)) => {
                error.hint("check the load of the host, then run the same command again")
            }
            None => error,
        })
    }
}

/// A disk that accepts no writes, as the cause of a failed command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// Linux mounts a file system read-only after an error of its disk.
    ReadOnly,
    /// No space, no inodes, or the quota is exceeded.
    Full,
}

impl DiskFault {
    /// Searches the output of a failed command for the messages of Linux. Programs in Go print them in lower case.
    #[must_use]
    pub fn in_output(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase();
        if text.contains("read-only file system") {
            Some(Self::ReadOnly)
        } else if text.contains("no space left on device") || text.contains("disk quota exceeded") {
            Some(Self::Full)
        } else {
            None
        }
    }

    /// What the user can do about it.
    #[must_use]
    pub fn remedy(self) -> &'static str {
        match self {
            Self::ReadOnly => {
                "read why the host's file system is read-only (`dmesg`), repair its disk, mount it read-write again or \
                 reboot the host, and run the same command again"
            }
            Self::Full => {
                "free some space on the host (`df -h` and `df -i`) and run the same command again: it continues with \
                 what is missing"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "-----BEGIN RSA PRIVATE KEY-----\nVEhJUw==";

    fn failed(command: &Command, stderr: &str) -> Error {
        let output =
            Output { exit: ExitState::Code(1), stdout: KEY.as_bytes().to_vec(), stderr: stderr.as_bytes().to_vec() };
        assert!(!format!("{output:?}").contains("66"), "{output:?}");
        match output.check("cp1", command, "read it") {
            Ok(_) => panic!("it failed"),
            Err(error) => error,
        }
    }

    #[test]
    fn script_is_shown_by_its_name_and_arguments() {
        assert_eq!(Command::script(Script::Hook, &["w1", "a b"]).line(), "hook w1 'a b'");
    }

    #[test]
    fn command_error_shows_stdout_unless_the_command_is_secret() {
        let command = Command::new(["cat", "/etc/kubernetes/pki/ca.key"]);
        assert!(failed(&command, "").report().contains("VEhJUw=="));
        let error = failed(&command.clone().secret(), "");
        for text in [error.report(), format!("{error:?}"), error.in_short()] {
            assert!(!text.contains("VEhJUw=="), "{text}");
        }
        assert!(error.report().contains("is not shown"), "{}", error.report());
        assert!(failed(&command.secret(), "no such file\n").report().contains("no such file"));
    }

    #[test]
    fn error_of_a_full_or_read_only_disk_has_a_matching_hint() {
        let hints = |stderr| failed(&Command::new(["kubeadm"]), stderr).hints().join("\n");
        assert!(hints("cp: cannot create '/etc/x': Read-only file system\n").contains("dmesg"));
        assert!(hints("write /var/lib/x: no space left on device\n").contains("df -i"));
        assert_eq!(hints("no such file\n"), "");
    }

    #[test]
    fn control_characters_in_command_output_are_escaped() {
        let text = failed(&Command::new(["x"]).secret(), "\u{1b}[2J\u{202e}\u{9b}1m\rok").report();
        assert!(text.contains("\\u001b[2J\\u202e\\u009b1m\\u000dok"), "{text}");
        let output = Output { exit: ExitState::Code(0), stdout: b"a\x1b]0;b\x07\n".to_vec(), stderr: Vec::new() };
        assert_eq!(output.text(), "a\\u001b]0;b\\u0007\n");
    }
}
