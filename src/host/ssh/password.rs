//! Passwords for sudo and for SSH logins. A password that several hosts share is tried on one host first. A refused
//! password is never sent again to the host that refused it, and to other hosts only after one of them has accepted it.

pub(super) mod sources;

use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};

use secrecy::SecretString;
use tokio::sync::Mutex;

use crate::core::error::{Error, Kind, Result};

/// What a password is for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    Sudo,
    /// The SSH login of this user.
    Login(String),
}

impl Purpose {
    fn named(&self) -> String {
        match self {
            Self::Sudo => "the sudo password".into(),
            Self::Login(user) => format!("the SSH password of {user}"),
        }
    }

    fn setting(&self) -> &'static str {
        match self {
            Self::Sudo => "the inventory's sudo setting names",
            Self::Login(_) => "password_env, password_file or the prompt supplies",
        }
    }

    fn error(&self, node: &str, message: String) -> Error {
        let kind = match self {
            Self::Sudo => Kind::Failed,
            Self::Login(_) => Kind::Unreachable,
        };
        Error::new(kind, message).on(node)
    }
}

/// A password, and the hosts that accepted or refused it in this run. Hosts with the same password share it.
pub(super) struct Password {
    purpose: Purpose,
    secret: SecretString,
    /// Locked while a host tries a password that no host has accepted yet.
    trial: Mutex<()>,
    results: std::sync::Mutex<Results>,
}

/// The hosts that accepted or refused a password.
#[derive(Default)]
struct Results {
    accepted_on: BTreeSet<String>,
    refused_on: BTreeSet<String>,
}

impl Password {
    /// Returns the secret, to be sent to this host.
    ///
    /// Errors: this host refused the password before, or another host refused it and no host has accepted it.
    pub(super) fn for_host(&self, node: &str) -> Result<&SecretString> {
        let refused_on = {
            let results = self.results();
            let elsewhere = results.refused_on.first().filter(|_| results.accepted_on.is_empty());
            results.refused_on.get(node).or(elsewhere).cloned()
        };
        let Some(first) = refused_on else { return Ok(&self.secret) };
        let attempted = match self.purpose {
            Purpose::Sudo => "become root",
            Purpose::Login(_) => "log in",
        };
        let message = format!(
            "failed to {attempted}: {} was not accepted on {first}, so provision does not send it again",
            self.purpose.named()
        );
        Err(self.purpose.error(node, message).hint(format!(
            "check the password that {}, and set another one for hosts that differ",
            self.purpose.setting()
        )))
    }

    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that this host refused the password.
    pub(super) fn refuse(&self, node: &str) {
        self.results().refused_on.insert(node.to_owned());
    }

    /// Whether any host has accepted the password.
    pub(super) fn is_accepted(&self) -> bool {
        !self.results().accepted_on.is_empty()
    }

    /// Whether this host has accepted the password.
    pub(super) fn is_accepted_on(&self, node: &str) -> bool {
        self.results().accepted_on.contains(node)
    }

    /// Runs `trial`, which sends the password to this host. Until a host has accepted the password, the hosts try it
    /// one after the other.
    ///
    /// Errors: those of `trial`; those of [`Self::for_host`].
    pub(super) async fn prove(&self, node: &str, trial: impl Future<Output = Result<Verdict>>) -> Result<()> {
        let alone = self.trial.lock().await;
        self.for_host(node)?;
        let alone = (!self.is_accepted()).then_some(alone);
        // A host that did not request the password proves nothing, so the next host tries it alone too.
        if trial.await? == Verdict::Accepted {
            self.results().accepted_on.insert(node.to_owned());
        }
        drop(alone);
        Ok(())
    }
}

/// Whether a password was accepted, or was not requested at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Accepted,
    NotAsked,
}
