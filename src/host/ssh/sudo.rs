//! Runs commands as root, with sudo where necessary. A password is passed on standard input only, and sudo reads one
//! line of it.

use std::sync::Arc;

use secrecy::ExposeSecret as _;
use secrecy::zeroize::Zeroizing;

use super::password::{Password, Verdict};
use crate::core::error::{Error, FailedCommand, Result};
use crate::host::ExitState;

/// The line that the remote shell writes to standard error right before it runs the command. Everything before this
/// line is from sudo.
pub(super) const STARTED: &str = "provision: the command starts";
/// The prompt that sudo prints. A second prompt means that sudo refused the password.
pub(super) const PROMPT: &str = "provision: sudo asks for a password ";
/// The line before the standard input of the command. A password that sudo did not read comes before this line and is
/// skipped.
pub(super) const STDIN_MARK: &str = "provision: stdin follows";

/// The output of a [`trial`] when sudo read the password.
const ASKED: &str = "asked";
/// The output of a [`trial`] when sudo required no password.
const NOT_ASKED: &str = "not asked";

/// How commands on a host get root privileges.
#[derive(Clone)]
pub(super) enum Root {
    /// The SSH user is root.
    Login,
    /// sudo requires no password.
    Passwordless,
    /// sudo requires this password.
    Password(Arc<Password>),
}

/// How a command line reports that its command starts, and when the standard input may be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// The command starts at once and reports nothing.
    AtOnce,
    /// [`STARTED`] is written to standard error before the command starts.
    Announced,
    /// As `Announced`. The standard input is sent only after that line, because sudo would read it as further
    /// passwords. It follows the line [`STDIN_MARK`].
    AnnouncedThenFed,
}

/// A command line for a remote login shell.
pub(super) struct Wrapped {
    pub(super) line: String,
    /// The standard input for sudo: the password and a line feed, or nothing.
    pub(super) password: Zeroizing<Vec<u8>>,
    pub(super) start: Start,
}

impl Root {
    /// Returns the command line that runs `command` as root with the variables of `environment` (`NAME=VALUE ...`).
    ///
    /// Errors: the password was refused before.
    pub(super) fn wrap(&self, node: &str, environment: &str, command: &str, has_input: bool) -> Result<Wrapped> {
        let none = || Zeroizing::new(Vec::new());
        Ok(match self {
            Self::Login => {
                Wrapped { line: format!("env {environment} {command}"), password: none(), start: Start::AtOnce }
            }
            Self::Passwordless => {
                let script = format!("echo \"{STARTED}\" >&2; exec \"$@\"");
                Wrapped {
                    line: format!("env LC_ALL=C sudo -n -- env {environment} sh -c '{script}' sh {command}"),
                    password: none(),
                    start: Start::Announced,
                }
            }
            Self::Password(password) if has_input => {
                // Without the mark the input was truncated, and the command must not run with an empty input instead.
                let script = format!(
                    "echo \"{STARTED}\" >&2; \
                     while IFS= read -r l; do [ \"$l\" = \"{STDIN_MARK}\" ] && exec \"$@\"; done; exit 1"
                );
                with_password(password, node, environment, &script, command, Start::AnnouncedThenFed)?
            }
            Self::Password(password) => {
                let script = format!("echo \"{STARTED}\" >&2; exec \"$@\" </dev/null");
                with_password(password, node, environment, &script, command, Start::Announced)?
            }
        })
    }

    /// Returns the error for a command that did not start because of sudo, and records that sudo refused the password
    /// if that may be the reason. `said` is the standard error, which has only messages of sudo or of the login shell.
    pub(super) fn refusal(&self, node: &str, user: &str, exit: &ExitState, said: &str) -> Error {
        let refusal = Refusal::of(exit, said);
        let error = match refusal {
            Refusal::Password if matches!(self, Self::Password(_)) => Error::failed("sudo did not accept the password")
                .hint("check the password that the inventory's sudo setting names; provision tries it once only"),
            Refusal::Password => Error::failed("sudo asks for a password, but the inventory says it asks for none").hint(
                "set sudo = { method = \"env\", env = \"NAME\" }, or \"file\" or \"prompt\", or allow NOPASSWD on the host",
            ),
            Refusal::NotAllowed => Error::failed(format!("the user {user} may not run provision's commands with sudo"))
                .hint(format!("add to the sudoers of the host: `{user} ALL=(ALL) ALL`")),
            Refusal::NoTerminal => Error::failed("sudo requires a terminal (requiretty)")
                .hint(format!("add to the sudoers of the host: `Defaults:{user} !requiretty`")),
            Refusal::NoSudo => {
                Error::failed("there is no sudo on the host").hint("install sudo, or log in as root")
            }
            Refusal::Other => Error::failed("sudo did not run the command")
                .hint(format!("try it on the host as {user}: `sudo -k -S -- id -u`, and read the log of sudo")),
        };
        if let Self::Password(password) = self
            && matches!(refusal, Refusal::Password | Refusal::Other)
        {
            password.refuse(node);
        }
        error.on(node).command(FailedCommand::new("sudo", exit.to_string(), said.replace(PROMPT, "").trim()))
    }
}

/// Returns a command line that only tests whether sudo requires this password and accepts it.
///
/// Errors: the password was refused before.
pub(super) fn trial(password: &Password, node: &str, environment: &str) -> Result<Wrapped> {
    let script =
        format!("echo \"{STARTED}\" >&2; if IFS= read -r l; then echo \"{NOT_ASKED}\"; else echo \"{ASKED}\"; fi");
    with_password(password, node, environment, &script, "", Start::Announced)
}

/// Reads the output of a [`trial`] that started.
pub(super) fn verdict(stdout: &[u8]) -> Verdict {
    if stdout.trim_ascii() == ASKED.as_bytes() { Verdict::Accepted } else { Verdict::NotAsked }
}

fn with_password(
    password: &Password,
    node: &str,
    environment: &str,
    script: &str,
    command: &str,
    start: Start,
) -> Result<Wrapped> {
    let secret = password.for_host(node)?.expose_secret();
    let mut line = Zeroizing::new(Vec::with_capacity(secret.len() + 1));
    line.extend_from_slice(secret.as_bytes());
    line.push(b'\n');
    // -k: sudo requires the password even if it was entered a moment ago. -S: sudo reads it from standard input.
    let text = format!("env LC_ALL=C sudo -k -S -p '{PROMPT}' -- env {environment} sh -c '{script}' sh {command}");
    Ok(Wrapped { line: text.trim_end().to_owned(), password: line, start })
}

/// Why sudo did not run a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    /// sudo requires a password, or refused this one.
    Password,
    NotAllowed,
    NoTerminal,
    NoSudo,
    Other,
}

impl Refusal {
    /// Reads the reason from the exact messages of sudo 1.8 and 1.9 in the C locale.
    fn of(exit: &ExitState, said: &str) -> Self {
        let lines = || said.split(PROMPT).flat_map(str::lines).map(str::trim);
        let sudo = || lines().filter_map(|l| l.strip_prefix("sudo: "));
        let no_sudo = |l: &str| {
            l.contains("sudo") && (l.contains("not found") || l.contains("No such file") || l.contains("can't execute"))
        };
        if *exit == ExitState::Code(127) || lines().any(|l| l.starts_with("env: ") && no_sudo(l)) {
            Self::NoSudo
        } else if sudo().any(|l| l.starts_with("sorry, you must have a tty")) {
            Self::NoTerminal
        } else if sudo().any(is_about_password) {
            Self::Password
        } else if lines().any(is_not_allowed) {
            Self::NotAllowed
        } else {
            Self::Other
        }
    }
}

/// Whether a line of sudo, without its prefix `sudo: `, is about the password.
fn is_about_password(line: &str) -> bool {
    let counted = line.split_once(" incorrect password attempt");
    counted.is_some_and(|(n, rest)| n.parse::<u32>().is_ok() && matches!(rest, "" | "s"))
        || ["no password was provided", "a password is required", "a terminal is required", "no tty present"]
            .iter()
            .any(|start| line.starts_with(start))
}

fn is_not_allowed(line: &str) -> bool {
    let about_user = line.starts_with("Sorry, user ")
        && (line.contains(" is not allowed to execute ") || line.contains(" may not run sudo on "));
    // The line begins with the name of the user: `USER is not ...`.
    about_user
        || line.split_once(" is not ").is_some_and(|(user, rest)| {
            !user.contains(' ')
                && (rest.starts_with("in the sudoers file") || rest.starts_with("allowed to run sudo on "))
        })
}

#[cfg(test)]
#[path = "sudo_tests.rs"]
mod tests;
