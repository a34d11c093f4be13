//! SSH login with a password: by the method `password`, or by `keyboard-interactive` if the server does not accept
//! that.

use std::sync::atomic::{AtomicBool, Ordering};

use russh::client::{AuthResult, Handle, KeyboardInteractiveAuthResponse as Response, Prompt};
use russh::{MethodKind, MethodSet};
use secrecy::ExposeSecret as _;

use super::account::Blocked;
use super::login::{Login, lost};
use super::password::{Password, Verdict};
use super::trust::Verifier;
use crate::core::error::{Error, Result};
use crate::core::escape::visible;

/// The maximum number of rounds of prompts that a server may send.
const MAX_ROUNDS: usize = 8;
/// The maximum number of characters of a server's prompt that an error shows.
const MAX_SHOWN: usize = 80;
/// The cause of errors when russh reports a refusal without remaining methods, which means that the connection ended.
const CLOSED: &str = "the SSH server closed the connection";

/// Logs in with the password, which is sent at most once. `sent` becomes true when the password is sent. `allowed` has
/// the methods that the server accepts, if they are already known.
///
/// Errors: the server accepts no passwords, refuses this one, or requires more than a password; or the password was
/// refused before.
pub(super) async fn with_password(
    session: &mut Handle<Verifier>,
    login: &Login<'_>,
    password: &Password,
    allowed: Option<MethodSet>,
    sent: &AtomicBool,
) -> Result<Verdict> {
    let allowed = match allowed {
        Some(allowed) => allowed,
        // As ssh does: the reply to the method `none` lists the accepted methods, and does not count as a failed
        // attempt.
        None => match session.authenticate_none(login.user).await.map_err(|e| lost(login, e))? {
            AuthResult::Success => return Ok(Verdict::NotAsked),
            AuthResult::Failure { remaining_methods, .. } => remaining_methods,
        },
    };
    if allowed.is_empty() {
        return Err(lost(login, CLOSED));
    }
    if allowed.contains(&MethodKind::Password) {
        let secret = password.for_host(login.machine)?.expose_secret();
        sent.store(true, Ordering::Relaxed);
        let answered = session.authenticate_password(login.user, secret).await;
        return match answered.map_err(|e| unanswered(login, password, e))? {
            AuthResult::Success => Ok(Verdict::Accepted),
            AuthResult::Failure { partial_success: true, remaining_methods } => Err(more(login, &remaining_methods)),
            AuthResult::Failure { remaining_methods, .. } if remaining_methods.is_empty() => {
                Err(unanswered(login, password, CLOSED))
            }
            AuthResult::Failure { .. } => Err(refused(login, password)),
        };
    }
    if allowed.contains(&MethodKind::KeyboardInteractive) {
        return interactive(session, login, password, sent).await;
    }
    Err(no_password_method(login, &allowed))
}

async fn interactive(
    session: &mut Handle<Verifier>,
    login: &Login<'_>,
    password: &Password,
    sent: &AtomicBool,
) -> Result<Verdict> {
    let is_sent = || sent.load(Ordering::Relaxed);
    let started = session.authenticate_keyboard_interactive_start(login.user, None).await;
    let mut response = started.map_err(|e| lost(login, e))?;
    for _ in 0..MAX_ROUNDS {
        let prompts = match response {
            Response::Success => return Ok(if is_sent() { Verdict::Accepted } else { Verdict::NotAsked }),
            Response::Failure { partial_success: true, remaining_methods } => {
                return Err(more(login, &remaining_methods));
            }
            Response::Failure { remaining_methods, .. } if !is_sent() => {
                return Err(no_password_method(login, &remaining_methods));
            }
            Response::Failure { .. } => return Err(refused(login, password)),
            Response::InfoRequest { prompts, .. } => prompts,
        };
        let answers = match prompts.as_slice() {
            [] => Vec::new(),
            [one] if !one.echo && !is_sent() => {
                let secret = password.for_host(login.machine)?.expose_secret().to_owned();
                sent.store(true, Ordering::Relaxed);
                vec![secret]
            }
            asked => return Err(unexpected_prompt(login, password, asked, is_sent())),
        };
        let answered = session.authenticate_keyboard_interactive_respond(answers).await;
        response = answered.map_err(|e| if is_sent() { unanswered(login, password, e) } else { lost(login, e) })?;
    }
    Err(refused(login, password))
}

pub(super) fn named(methods: &MethodSet) -> String {
    let names: Vec<&str> = methods.iter().map(Into::into).collect();
    if names.is_empty() { "nothing more".into() } else { names.join(", ") }
}

fn no_password_method(login: &Login<'_>, allowed: &MethodSet) -> Error {
    Error::unreachable(format!(
        "failed to log in as {} with a password: the SSH server accepts none (it accepts {})",
        login.user,
        named(allowed)
    ))
    .on(login.node)
    .hint("set key_file for the host, or `PasswordAuthentication yes` in its sshd_config until it has a key")
}

/// The connection ended without an answer to the password. A directory service may have counted a wrong password all
/// the same, so this counts as a refusal unless the host accepted the password before.
fn unanswered(login: &Login<'_>, password: &Password, e: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    if !password.is_accepted_on(login.machine) {
        password.refuse(login.machine);
    }
    lost(login, e).hint(
        "read the log of the host's sshd (`journalctl -u ssh`): it closes the connection after a wrong password, and while \
         the host shuts down",
    )
}

fn refused(login: &Login<'_>, password: &Password) -> Error {
    password.refuse(login.machine);
    Error::unreachable(format!("the SSH server did not accept the password of {}", login.user)).on(login.node).hint(
        "check what password_env, password_file or the prompt supplies, and whether this user may log in to the host \
         with a password (PermitRootLogin); provision tries it once only",
    )
}

fn more(login: &Login<'_>, methods: &MethodSet) -> Error {
    Error::unreachable(format!(
        "the SSH server accepted the password of {} and requires more: {}",
        login.user,
        named(methods)
    ))
    .on(login.node)
    .hint("set key_file and the password when AuthenticationMethods of the host requires both")
}

/// The error for prompts that a password alone does not answer: a code, a new password, or the password again.
fn unexpected_prompt(login: &Login<'_>, password: &Password, asked: &[Prompt], sent: bool) -> Error {
    if sent {
        password.refuse(login.machine);
    }
    let text: Vec<&str> = asked.iter().map(|p| p.prompt.trim()).collect();
    let text = text.join(" / ");
    let hint = Blocked::of_prompts(&text).map_or_else(
        || {
            "log in once with ssh to see what it requests (a code, a new password); provision sends only the password, \
             and only once"
                .to_owned()
        },
        |blocked| blocked.hint(login.user),
    );

    let text: String = text.chars().take(MAX_SHOWN).collect();
    let after = if sent { " after the password" } else { "" };
    Error::unreachable(format!(
        "failed to log in as {}: the SSH server asks{after}: \"{}\"",
        login.user,
        visible(&text).replace('\n', " ")
    ))
    .on(login.node)
    .hint(hint)
}
