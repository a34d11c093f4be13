//! What all methods of authentication share.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use russh::client::AuthResult;
use russh::keys::{HashAlg, PublicKey};
use secrecy::SecretString;

use super::password::Password;
use crate::core::error::Error;

/// The credentials of one login.
pub(super) struct Login<'a> {
    pub(super) node: &'a str,
    /// The machine to which a password is sent: the node, or a jump host, which many nodes share.
    pub(super) machine: &'a str,
    pub(super) user: &'a str,
    pub(super) key_file: Option<&'a Path>,
    /// The certificates of the user, in addition to the one next to the key file and those of the agent.
    pub(super) certificates: &'a [PathBuf],
    pub(super) passphrase: Option<SecretString>,
    pub(super) password: Option<&'a Password>,
    /// The socket of the SSH agent. The agent is used when there is neither a key file nor a password, and when the key
    /// file cannot sign without it.
    pub(super) agent: Option<&'a Path>,
    /// The files that are tried after the agent, as far as they exist.
    pub(super) default_keys: &'a [PathBuf],
    /// The fingerprint of the key that the server accepted.
    pub(super) accepted: OnceLock<String>,
}

impl Login<'_> {
    /// Records `key` if the server accepted it, and returns the server's answer.
    pub(super) fn answered(&self, key: &PublicKey, answer: AuthResult) -> AuthResult {
        if answer.success() {
            self.accepted.get_or_init(|| key.fingerprint(HashAlg::Sha256).to_string());
        }
        answer
    }
}

pub(super) fn lost(login: &Login<'_>, e: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::unreachable(format!("the connection broke while logging in as {}", login.user)).on(login.node).source(e)
}
