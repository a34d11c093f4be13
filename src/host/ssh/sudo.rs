//! Runs commands as root, with sudo where necessary. A password is passed on standard input only, and sudo reads one
//! line of it.

use std::sync::Arc;

use secrecy::ExposeSecret as _;
use secrecy::zeroize::Zeroizing;

use super::account::Blocked;
use super::password::{Password, Verdict};
use super::shell::marked;
use crate::core::error::{Error, FailedCommand, Result};
use crate::host::ExitState;

/// The prompt that sudo prints. A second prompt means that sudo refused the password.
pub(super) const PROMPT: &str = "provision: sudo asks for a password ";
/// The line before the standard input of the command. A password that sudo did not read comes before this line and is
/// skipped.
pub(super) const STDIN_MARK: &str = "provision: stdin follows";

/// Runs the arguments of a script as a program, also when the shell has a command of that name.
const RUN: &str = "(exec \"$@\")";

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

/// A command line for `/bin/sh` on the host.
pub(super) struct Wrapped {
    pub(super) line: String,
    /// The standard input for sudo: the password and a line feed, or nothing. After a password, other input is sent only
    /// when the command has started, because sudo would read it as further passwords. It follows the line [`STDIN_MARK`].
    pub(super) password: Zeroizing<Vec<u8>>,
}

impl Root {
    /// Returns the command line that runs `command` as root with the variables of `environment` (`NAME=VALUE ...`).
    ///
    /// Errors: the password was refused before.
    pub(super) fn wrap(&self, node: &str, environment: &str, command: &str, has_input: bool) -> Result<Wrapped> {
        let without_password =
            |sudo: &str| Wrapped { line: line(sudo, environment, RUN, command), password: Zeroizing::new(Vec::new()) };
        Ok(match self {
            Self::Login => without_password(""),
            Self::Passwordless => without_password("env LC_ALL=C sudo -n -- "),
            Self::Password(password) if has_input => {
                // Without the mark the input was truncated, and the command must not run with an empty input instead.
                let script = format!("until [ \"$l\" = \"{STDIN_MARK}\" ]; do IFS= read -r l || exit 1; done; {RUN}");
                with_password(password, node, environment, &script, command)?
            }
            Self::Password(password) => {
                with_password(password, node, environment, &format!("{RUN} </dev/null"), command)?
            }
        })
    }

    /// Returns the error for a command that did not start because of sudo, and records that sudo refused the password
    /// if that may be the reason. `said` is the standard error, which has only messages of sudo.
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

        // sudo also reports that it cannot read the new password, which is only a consequence.
        let error = Blocked::of(said).map_or(error, |blocked| blocked.error(node, user));
        error.on(node).command(FailedCommand::new("sudo", exit.to_string(), said.replace(PROMPT, "").trim()))
    }
}

/// Returns a command line that only tests whether sudo requires this password and accepts it.
///
/// Errors: the password was refused before.
pub(super) fn trial(password: &Password, node: &str, environment: &str) -> Result<Wrapped> {
    let script =
        format!("if IFS= read -r l && [ \"$l\" != \"{STDIN_MARK}\" ]; then echo {NOT_ASKED}; else echo {ASKED}; fi");
    with_password(password, node, environment, &script, "")
}

/// Reads the output of a [`trial`] that started.
pub(super) fn verdict(stdout: &[u8]) -> Verdict {
    if stdout.trim_ascii() == ASKED.as_bytes() { Verdict::Accepted } else { Verdict::NotAsked }
}

/// Whether the prompt in these messages is that of sudo-rs, which puts it in brackets.
pub(super) fn is_sudo_rs(said: &[u8]) -> bool {
    String::from_utf8_lossy(said).contains(&format!("[sudo: {PROMPT}"))
}

/// Returns the line that runs `script` with the words of `command` as its arguments.
fn line(sudo: &str, environment: &str, script: &str, command: &str) -> String {
    format!("exec {sudo}env {environment} sh -c '{}' sh {command}", marked(script))
}

fn with_password(password: &Password, node: &str, environment: &str, script: &str, command: &str) -> Result<Wrapped> {
    let secret = password.for_host(node)?.expose_secret();
    let mut input = Zeroizing::new(Vec::with_capacity(secret.len() + 1));
    input.extend_from_slice(secret.as_bytes());
    input.push(b'\n');
    // -k: sudo requires the password even if it was entered a moment ago. -S: sudo reads it from standard input.
    let sudo = format!("env LC_ALL=C sudo -k -S -p '{PROMPT}' -- ");
    Ok(Wrapped { line: line(&sudo, environment, script, command), password: input })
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
    /// Reads the reason from the exact messages of sudo 1.8 and 1.9, and of sudo-rs, in the C locale.
    fn of(exit: &ExitState, said: &str) -> Self {
        // sudo-rs prints `[sudo: PROMPT] Password: ` and its next message on one line.
        let parts =
            || said.split(PROMPT).map(|p| p.strip_prefix(']').and_then(|p| p.split_once(": ")).map_or(p, |p| p.1));
        let lines = || parts().flat_map(str::lines).map(str::trim);
        let sudo = || lines().filter_map(|l| l.strip_prefix("sudo: ").or(l.strip_prefix("sudo-rs: ")));
        let no_sudo = |l: &str| {
            l.contains("sudo") && (l.contains("not found") || l.contains("No such file") || l.contains("can't execute"))
        };
        if *exit == ExitState::Code(127) || lines().any(|l| l.starts_with("env: ") && no_sudo(l)) {
            Self::NoSudo
        } else if sudo().any(|l| l.starts_with("sorry, you must have a tty")) {
            Self::NoTerminal
        } else if sudo().any(is_about_password) {
            Self::Password
        } else if lines().chain(sudo()).any(is_not_allowed) || sudo().any(|l| l.ends_with("I'm afraid I can't do that"))
        {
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
        || line.ends_with(" incorrect authentication attempts")
        || [
            "no password was provided",
            "a password is required",
            "a terminal is required",
            "no tty present",
            "interactive authentication is required",
            "Authentication failed, try again",
            "Authentication required but not attempted",
            "Incorrect authentication attempt",
        ]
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
