//! What all methods of authentication share.

use std::path::Path;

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
    pub(super) passphrase: Option<SecretString>,
    pub(super) password: Option<&'a Password>,
    /// The socket of the SSH agent. The agent is used when there is neither a key file nor a password, and when the key
    /// file cannot sign without it.
    pub(super) agent: Option<&'a Path>,
}

pub(super) fn lost(login: &Login<'_>, e: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::unreachable(format!("the connection broke while logging in as {}", login.user)).on(login.node).source(e)
}
