//! SSH login with a key file, a password, or the SSH agent.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use russh::Signer;
use russh::client::{AuthResult, Handle};
use russh::keys::agent::AgentIdentity;
use russh::keys::agent::client::AgentClient;
use russh::keys::{HashAlg, PrivateKey, PrivateKeyWithHashAlg, PublicKey, load_secret_key};
use secrecy::ExposeSecret;
use tokio::net::UnixStream;

use super::deadline::{Deadline, silent};
use super::login::{Login, lost};
use super::login_password::with_password;
use super::trust::Verifier;
use crate::core::error::{Error, Result};
use crate::inventory::expand_home;

const UNLOCK: &str = "load the key into an SSH agent with `ssh-add`, or, when it has a passphrase, name the environment variable \
                      that holds it in key_passphrase_env";

/// Logs in with the key file if one is set, then with the password if one is set. Without either, tries each key of the
/// agent. When a key file is set, no other key is offered, because sshd counts every offered key against MaxAuthTries.
/// The login with the password has the same time limit again, which begins when this host may try the password.
///
/// Errors: the server accepts none of these, or the server or the agent does not answer before the deadline.
pub(super) async fn login(session: &mut Handle<Verifier>, login: &Login<'_>, deadline: Deadline) -> Result<()> {
    let at_agent = AtomicBool::new(false);
    let silent = |limit| {
        if at_agent.load(Ordering::Relaxed) { agent_silent(login, limit) } else { server_silent(login, limit) }
    };
    let (password, allowed) = match (login.key_file, login.password) {
        (None, None) => return deadline.wait(with_agent(session, login, &at_agent), silent).await?,
        (None, Some(password)) => (password, None),
        (Some(path), password) => {
            let answer = deadline.wait(with_file(session, login, path, &at_agent), silent).await??;
            match (answer, password) {
                (AuthResult::Success, _) => return Ok(()),
                (AuthResult::Failure { remaining_methods, .. }, Some(password)) => (password, Some(remaining_methods)),
                (AuthResult::Failure { .. }, None) => {
                    return Err(denied(login, &format!("the key {}", expand_home(path).display())));
                }
            }
        }
    };
    let sent = AtomicBool::new(false);
    let trial = async {
        let work = with_password(session, login, password, allowed, &sent);
        let silent = |limit| {
            // A directory service may have counted a wrong password, and the next host would send it again.
            if sent.load(Ordering::Relaxed) && !password.is_accepted() {
                password.refuse(login.machine);
            }
            server_silent(login, limit)
        };
        deadline.again().wait(work, silent).await?
    };
    password.prove(login.machine, trial).await.map_err(|e| e.on(login.node))
}

fn server_silent(login: &Login<'_>, limit: Duration) -> Error {
    silent(login.node, &format!("log in as {}", login.user), "answer from the SSH server", limit)
        .hint("check the load of the host and what its sshd waits for (PAM, DNS, a directory): `journalctl -u ssh`")
}

fn agent_silent(login: &Login<'_>, limit: Duration) -> Error {
    silent(login.node, &format!("log in as {}", login.user), "answer from the SSH agent", limit)
        .hint("try `ssh-add -l`, confirm what the agent asks, or set key_file for the host (or in [defaults])")
}

async fn rsa_hash(session: &Handle<Verifier>) -> Option<HashAlg> {
    session.best_supported_rsa_hash().await.ok().flatten().flatten()
}

async fn with_file(
    session: &mut Handle<Verifier>,
    login: &Login<'_>,
    path: &Path,
    at_agent: &AtomicBool,
) -> Result<AuthResult> {
    let path = expand_home(path);
    let key = match load_secret_key(&path, login.passphrase.as_ref().map(ExposeSecret::expose_secret)) {
        Ok(key) => key,
        Err(e) => {
            let locked = login.passphrase.is_none() && matches!(e, russh::keys::Error::KeyIsEncrypted);
            let Some(key) = public_half(&path, locked) else { return Err(not_loaded(login, &path, e)) };
            return with_identity(session, login, &path, key, at_agent).await;
        }
    };
    let (hash, public) = (rsa_hash(session).await, key.public_key().clone());
    let answer = session.authenticate_publickey(login.user, PrivateKeyWithHashAlg::new(Arc::new(key), hash)).await;
    Ok(login.answered(&public, answer.map_err(|e| lost(login, e))?))
}

fn not_loaded(login: &Login<'_>, path: &Path, e: russh::keys::Error) -> Error {
    let hint = match &e {
        russh::keys::Error::KeyIsEncrypted => UNLOCK,
        _ => "check key_file: it must be a private key in OpenSSH or PEM form, readable by you",
    };
    Error::unreachable(format!("failed to load the SSH key {}", path.display())).on(login.node).source(e).hint(hint)
}

/// Returns the public key of a `.pub` file or, when `locked`, that of a private key with a passphrase.
fn public_half(path: &Path, locked: bool) -> Option<PublicKey> {
    let text = std::fs::read_to_string(path).ok()?;
    if !locked {
        return PublicKey::from_openssh(&text).ok();
    }
    let inside = PrivateKey::from_openssh(&text).ok().map(|key| key.public_key().clone());
    // A key in PEM format is encrypted as a whole. ssh then reads the public key from the `.pub` file next to it.
    let mut beside = path.as_os_str().to_owned();
    beside.push(".pub");
    inside.or_else(|| public_half(Path::new(&beside), false))
}

/// Logs in with this key of the agent, as ssh does for a key file that cannot sign by itself.
async fn with_identity(
    session: &mut Handle<Verifier>,
    login: &Login<'_>,
    path: &Path,
    key: PublicKey,
    at_agent: &AtomicBool,
) -> Result<AuthResult> {
    let (mut signing, keys) = open_agent(login, at_agent).await?;
    if !keys.iter().any(|k| k.key_data() == key.key_data()) {
        return Err(Error::unreachable(format!("the SSH agent does not have the key {}", path.display()))
            .on(login.node)
            .hint(UNLOCK));
    }
    let hash = rsa_hash(session).await;
    let answer = session.authenticate_publickey_with(login.user, key.clone(), hash, &mut signing).await;
    Ok(login.answered(&key, answer.map_err(|e| lost(login, std::io::Error::other(format!("{e:?}"))))?))
}

/// Signs with the agent. `at_agent` is true while the login waits for the agent, so that a timeout names the cause.
struct Signing<'a> {
    agent: AgentClient<UnixStream>,
    at_agent: &'a AtomicBool,
}

impl Signer for Signing<'_> {
    type Error = <AgentClient<UnixStream> as Signer>::Error;

    async fn auth_sign(
        &mut self,
        key: &AgentIdentity,
        hash_alg: Option<HashAlg>,
        to_sign: Vec<u8>,
    ) -> Result<Vec<u8>, Self::Error> {
        self.at_agent.store(true, Ordering::Relaxed);
        let signed = self.agent.auth_sign(key, hash_alg, to_sign).await;
        self.at_agent.store(false, Ordering::Relaxed);
        signed
    }
}

fn no_agent(login: &Login<'_>, e: &dyn std::fmt::Display) -> Error {
    let (why, hint) = match login.key_file {
        Some(path) => (format!("failed to use the SSH key {}:", path.display()), UNLOCK),
        None => (
            "no key_file is set and".to_owned(),
            "set key_file for the host (or in [defaults]), or start an agent and `ssh-add` the key",
        ),
    };
    Error::unreachable(format!("{why} the SSH agent does not answer: {e}")).on(login.node).hint(hint)
}

/// Connects to the agent and lists its keys.
async fn open_agent<'a>(login: &Login<'_>, at_agent: &'a AtomicBool) -> Result<(Signing<'a>, Vec<PublicKey>)> {
    at_agent.store(true, Ordering::Relaxed);
    let socket = login.agent.ok_or_else(|| no_agent(login, &"SSH_AUTH_SOCK is not set"))?;
    let mut agent = AgentClient::connect_uds(socket).await.map_err(|e| no_agent(login, &e))?;
    let identities = agent.request_identities().await.map_err(|e| no_agent(login, &e))?;
    at_agent.store(false, Ordering::Relaxed);
    let mut keys = Vec::new();
    for identity in identities {
        if let AgentIdentity::PublicKey { key, .. } = identity {
            keys.push(key);
        }
    }
    Ok((Signing { agent, at_agent }, keys))
}

async fn with_agent(session: &mut Handle<Verifier>, login: &Login<'_>, at_agent: &AtomicBool) -> Result<()> {
    let (mut signing, keys) = open_agent(login, at_agent).await?;
    let (all, mut offered, mut closed) = (keys.len(), 0, false);
    for key in keys {
        let hash = rsa_hash(session).await;
        offered += 1;
        let result = session.authenticate_publickey_with(login.user, key.clone(), hash, &mut signing).await;
        match result.map(|answer| login.answered(&key, answer)) {
            Ok(result) if result.success() => return Ok(()),
            // The server has closed the connection. sshd does so after MaxAuthTries keys.
            Ok(_) if session.is_closed() => {
                closed = true;
                break;
            }
            Ok(_) => {}
            Err(e) => return Err(lost(login, std::io::Error::other(format!("{e:?}")))),
        }
    }
    Err(agent_denied(login, offered, all, closed))
}

/// The error when the server accepts none of the agent's keys. `offered` is the number of keys that were tried.
fn agent_denied(login: &Login<'_>, offered: usize, all: usize, closed: bool) -> Error {
    if all == 0 {
        return denied(login, "the SSH agent, which has no key")
            .hint("or set key_file for the host (or in [defaults])");
    }
    let keys = if all == 1 { "key" } else { "keys" };
    if !closed {
        return denied(login, &format!("all {all} {keys} of the SSH agent"))
            .hint("or set key_file for the host (or in [defaults])");
    }
    Error::unreachable(format!(
        "login as {} was denied: the SSH server closed the connection after {offered} of the {all} {keys} that the SSH agent \
         offers (too many authentication failures)",
        login.user
    ))
    .on(login.node)
    .hint(
        "set key_file for the host (or in [defaults]), and only that key is offered: sshd accepts few of an agent \
         (MaxAuthTries, by default 6)",
    )
}

fn denied(login: &Login<'_>, tried: &str) -> Error {
    Error::unreachable(format!("login as {} was denied; tried {tried}", login.user))
        .on(login.node)
        .hint(format!("put the public key into ~{}/.ssh/authorized_keys on the host", login.user))
        .hint("or set a password of the login with password_env, password_file or password_prompt")
}
