//! SSH login with a key file, a password, or the SSH agent, and with the certificates of their keys.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use russh::client::{AuthResult, Handle};
use russh::keys::agent::AgentIdentity;
use russh::keys::agent::client::AgentClient;
use russh::keys::signature::Signer as _;
use russh::keys::ssh_encoding::Encode as _;
use russh::keys::{Certificate, HashAlg, PrivateKey, PublicKey};
use russh::{AgentAuthError, MethodKind, Signer};
use secrecy::ExposeSecret;
use secrecy::zeroize::Zeroizing;
use tokio::net::UnixStream;

use super::certificate;
use super::deadline::{Deadline, silent};
use super::key_file;
use super::login::{Login, lost};
use super::login_password::{named, with_password};
use super::trust::Verifier;
use crate::core::error::{Error, Result};
use crate::core::text;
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
        (None, None) => return deadline.wait(with_defaults(session, login, &at_agent), silent).await?,
        (None, Some(password)) => (password, None),
        (Some(path), password) => {
            let tried = deadline.wait(with_file(session, login, path, &at_agent), silent).await??;
            match (&tried.answer, password) {
                (Some(AuthResult::Success), _) => return Ok(()),
                (Some(AuthResult::Failure { remaining_methods, .. }), Some(password)) => {
                    (password, Some(remaining_methods.clone()))
                }
                _ => {
                    return Err(
                        tried.explain(login, denied(login, &format!("the key {}", expand_home(path).display())))
                    );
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

/// Offers the key of a file and its certificates. The agent signs when the file cannot, as in ssh.
async fn with_file(
    session: &mut Handle<Verifier>,
    login: &Login<'_>,
    path: &Path,
    at_agent: &AtomicBool,
) -> Result<Tried> {
    let path = expand_home(path);
    // The name of a certificate means the key next to it.
    let of_certificate = path.to_str().and_then(|path| path.strip_suffix(certificate::SUFFIX)).map(Path::new);
    let path = of_certificate.filter(|key| key.exists()).unwrap_or(&path);
    let passphrase = login.passphrase.as_ref().map(ExposeSecret::expose_secret);
    let text = text::read(path).map(Zeroizing::new).map_err(russh::keys::Error::from);
    let (key, mut signing) = match text.and_then(|text| key_file::decode(&text, passphrase)) {
        Ok(key) => (key.public_key().clone(), Signing::File(Box::new(key))),
        Err(e) => {
            let locked = passphrase.is_none() && matches!(e, russh::keys::Error::KeyIsEncrypted);
            let Some(key) = public_half(path, locked) else { return Err(not_loaded(login, path, e)) };
            (key, open_agent(login, at_agent).await?)
        }
    };
    let mut offers = Offers::of_files(login);
    offers.add(key.clone().into());
    let next_to = certificate::next_to(path);
    if next_to.exists() {
        offers.read(&next_to);
    }
    signing.identities().iter().for_each(|identity| offers.add(identity.clone()));
    offers.all.retain(|offer| is_same_key(offer, &key) && signing.has(&key));
    if offers.all.is_empty() {
        let error = Error::unreachable(format!("the SSH agent does not have the key {}", path.display()));
        return Err(error.on(login.node).hint(UNLOCK));
    }
    offers.send(session, login, &mut signing).await
}

fn is_same_key(identity: &AgentIdentity, key: &PublicKey) -> bool {
    identity.public_key().key_data() == key.key_data()
}

/// The keys and certificates to offer to a server, in order.
#[derive(Default)]
struct Offers {
    all: Vec<AgentIdentity>,
    /// The problems of files that are skipped, as ssh does.
    hints: Vec<String>,
}

/// The result of [`Offers`].
struct Tried {
    /// The last answer of the server.
    answer: Option<AuthResult>,
    offered: usize,
    hints: Vec<String>,
}

impl Tried {
    /// Adds what is known about the certificates to an error, unless the key was accepted.
    fn explain(self, login: &Login<'_>, error: Error) -> Error {
        if let Some(AuthResult::Failure { partial_success: true, remaining_methods }) = &self.answer {
            let (user, methods) = (login.user, named(remaining_methods));
            return Error::unreachable(format!("the SSH server accepted the key of {user}, and asks for a second factor: {methods}"))
                .on(login.node)
                .hint("for a password, set password_env, password_file or password_prompt beside key_file")
                .hint("for a one-time code, log in once with `ssh -M`, and use that connection in a ProxyCommand of ssh_config");
        }
        self.hints.into_iter().fold(error, Error::hint)
    }
}

impl Offers {
    fn of_files(login: &Login<'_>) -> Self {
        let mut offers = Self::default();
        login.certificates.iter().for_each(|path| offers.read(path));
        offers
    }

    fn read(&mut self, path: &Path) {
        match certificate::read(path) {
            Ok(cert) => self.add(cert.into()),
            Err(error) => self.hints.push(error.in_short()),
        }
    }

    /// Adds an offer once, because each counts against MaxAuthTries.
    fn add(&mut self, new: AgentIdentity) {
        let signature = |identity: &AgentIdentity| match identity {
            AgentIdentity::Certificate { certificate, .. } => Some(certificate.signature().clone()),
            AgentIdentity::PublicKey { .. } => None,
        };
        if !self.all.iter().any(|old| is_same_key(old, &new.public_key()) && signature(old) == signature(&new)) {
            self.all.push(new);
        }
    }

    /// Sends the offers until the server accepts one, or closes the connection. sshd does so after MaxAuthTries offers.
    async fn send(self, session: &mut Handle<Verifier>, login: &Login<'_>, signing: &mut Signing<'_>) -> Result<Tried> {
        let mut tried = Tried { answer: None, offered: 0, hints: self.hints };
        let hash = rsa_hash(session).await;
        for offer in self.all {
            let key = offer.public_key().into_owned();
            tried.offered += 1;
            let answer = match offer {
                AgentIdentity::PublicKey { key, .. } => {
                    session.authenticate_publickey_with(login.user, key, hash, signing).await
                }
                AgentIdentity::Certificate { certificate, .. } => {
                    tried.hints.push(certificate::refused(&certificate));
                    session.authenticate_certificate_with(login.user, certificate, hash, signing).await
                }
            };
            let answer = login.answered(&key, answer.map_err(|e| lost(login, e))?);
            // A server may require two keys.
            let wants_other_key = match tried.answer.insert(answer) {
                AuthResult::Success => false,
                AuthResult::Failure { partial_success, remaining_methods } => {
                    !*partial_success || remaining_methods.contains(&MethodKind::PublicKey)
                }
            };
            if !wants_other_key || session.is_closed() {
                break;
            }
        }
        Ok(tried)
    }
}

fn not_loaded(login: &Login<'_>, path: &Path, e: russh::keys::Error) -> Error {
    let hint = match &e {
        russh::keys::Error::KeyIsEncrypted => UNLOCK,
        _ => "check key_file: it must be a private key in OpenSSH or PEM form, readable by you",
    };
    let error = Error::unreachable(format!("failed to load the SSH key {}", path.display())).on(login.node).hint(hint);
    match e {
        // The wrapper would hide an exceeded limit.
        russh::keys::Error::IO(e) => error.source(e),
        other => error.source(other),
    }
}

/// Returns the public key of a `.pub` file or a certificate or, when `locked`, that of a private key with a passphrase.
fn public_half(path: &Path, locked: bool) -> Option<PublicKey> {
    let text = text::read(path).ok()?;
    if !locked {
        let certified = Certificate::from_openssh(text.trim()).map(|cert| cert.public_key().clone().into());
        return certified.or_else(|_| PublicKey::from_openssh(text.trim())).ok();
    }
    let inside = PrivateKey::from_openssh(&text).ok().map(|key| key.public_key().clone());
    // A key in PEM format is encrypted as a whole. ssh then reads the public key from the `.pub` file next to it.
    let mut beside = path.as_os_str().to_owned();
    beside.push(".pub");
    inside.or_else(|| public_half(Path::new(&beside), false))
}

/// What signs a login.
enum Signing<'a> {
    File(Box<PrivateKey>),
    /// `at_agent` is true while the login waits for the agent, so that a timeout names the cause.
    Agent {
        agent: AgentClient<UnixStream>,
        identities: Vec<AgentIdentity>,
        at_agent: &'a AtomicBool,
    },
}

impl Signing<'_> {
    /// The keys and certificates of the agent.
    fn identities(&self) -> &[AgentIdentity] {
        match self {
            Self::File(_) => &[],
            Self::Agent { identities, .. } => identities,
        }
    }

    fn has(&self, key: &PublicKey) -> bool {
        matches!(self, Self::File(_)) || self.identities().iter().any(|identity| is_same_key(identity, key))
    }
}

impl Signer for Signing<'_> {
    type Error = AgentAuthError;

    async fn auth_sign(
        &mut self,
        offer: &AgentIdentity,
        hash: Option<HashAlg>,
        to_sign: Vec<u8>,
    ) -> Result<Vec<u8>, Self::Error> {
        match self {
            Self::File(key) => Ok(signed(key, hash, to_sign)?),
            Self::Agent { agent, identities, at_agent } => {
                // The agent may have the key without the certificate that is offered.
                let known = identities.iter().find(|identity| is_same_key(identity, &offer.public_key()));
                at_agent.store(true, Ordering::Relaxed);
                let signed = agent.auth_sign(known.unwrap_or(offer), hash, to_sign).await;
                at_agent.store(false, Ordering::Relaxed);
                signed
            }
        }
    }
}

/// Returns `data` followed by its signature. For a certificate of an RSA key, russh itself would name SHA-1.
fn signed(key: &PrivateKey, hash: Option<HashAlg>, mut data: Vec<u8>) -> Result<Vec<u8>, russh::keys::Error> {
    let signature = match key.key_data().rsa() {
        Some(rsa) => (rsa, hash).try_sign(&data)?,
        None => key.try_sign(&data)?,
    };
    signature.encode_prefixed(&mut data)?;
    Ok(data)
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
async fn open_agent<'a>(login: &Login<'_>, at_agent: &'a AtomicBool) -> Result<Signing<'a>> {
    at_agent.store(true, Ordering::Relaxed);
    let socket = login.agent.ok_or_else(|| no_agent(login, &"SSH_AUTH_SOCK is not set"))?;
    let mut agent = AgentClient::connect_uds(socket).await.map_err(|e| no_agent(login, &e))?;
    let identities = agent.request_identities().await.map_err(|e| no_agent(login, &e))?;
    at_agent.store(false, Ordering::Relaxed);
    Ok(Signing::Agent { agent, identities, at_agent })
}

/// Tries what ssh tries without a configuration: the agent, and then the default files.
async fn with_defaults(session: &mut Handle<Verifier>, login: &Login<'_>, at_agent: &AtomicBool) -> Result<()> {
    let Err(mut error) = with_agent(session, login, at_agent).await else { return Ok(()) };
    at_agent.store(false, Ordering::Relaxed);

    for path in login.default_keys.iter().filter(|path| path.exists()) {
        if session.is_closed() {
            break;
        }
        error = match with_file(session, login, path, at_agent).await {
            Ok(tried) if tried.answer.as_ref().is_some_and(AuthResult::success) => return Ok(()),
            Ok(_) => error.hint(format!("or authorize {} for {}: the host refused it", path.display(), login.user)),
            Err(_) => error.hint(format!("or, to use {}, {UNLOCK}", path.display())),
        };
    }
    Err(error)
}

async fn with_agent(session: &mut Handle<Verifier>, login: &Login<'_>, at_agent: &AtomicBool) -> Result<()> {
    let mut signing = open_agent(login, at_agent).await?;
    let mut offers = Offers::of_files(login);
    offers.all.retain(|offer| signing.has(&offer.public_key()));
    signing.identities().iter().for_each(|identity| offers.add(identity.clone()));
    let all = offers.all.len();
    let tried = offers.send(session, login, &mut signing).await?;
    if tried.answer.as_ref().is_some_and(AuthResult::success) {
        return Ok(());
    }
    let error = agent_denied(login, tried.offered, all, session.is_closed());
    Err(tried.explain(login, error))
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
