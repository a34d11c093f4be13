//! The interface between the program and a machine.

use async_trait::async_trait;

use super::command::{Command, Output};
use super::lease::Fence;
use super::probe::{Answer, Probe};
use crate::core::error::{Error, Result};
use crate::core::{Blob, Digest};

/// A file to write to a host.
#[derive(Clone, PartialEq, Eq)]
pub struct FileSpec {
    /// Absolute path.
    pub path: String,
    pub content: Vec<u8>,
    /// Permission bits.
    pub mode: u32,
}

/// How provision logged in to a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The user on the host.
    pub user: String,
    /// The SHA-256 fingerprint of the user's key, as `ssh-keygen -l` prints it. `None` for a login without a key.
    pub key: Option<String>,
}

/// One machine. Every method works there as root. Implementations: [`super::ssh::SshHost`] and [`super::LocalHost`].
///
/// An error has the kind `Unreachable` when the connection is its cause.
#[async_trait]
pub trait Host: Send + Sync {
    /// The name of the node in the inventory.
    fn name(&self) -> &str;

    /// The first login to the host. `None` for a host that needs none.
    fn identity(&self) -> Option<Identity> {
        None
    }

    /// The SSH key with which the host was verified, as `host_key` of an inventory has it. `None` for a certificate.
    fn host_key(&self) -> Option<&str> {
        None
    }

    /// Answers all `probes` in one round trip. The answers have the order of the probes.
    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>>;

    /// Runs a command until it ends. A command that ran and failed is `Ok` with its exit state.
    async fn run(&self, command: &Command) -> Result<Output>;

    /// Replaces a file (root:root) atomically: writes a new file in the same directory, compares its digest, syncs it
    /// to disk, and renames it. Creates missing parent directories.
    async fn write_file(&self, file: &FileSpec) -> Result<()>;

    /// As [`Self::write_file`] for each of these files, in their order.
    ///
    /// Errors: that of the first file that fails, with the number of files that are known to be written.
    async fn write_files(&self, files: &[FileSpec]) -> Result<(), (usize, Error)> {
        write_each(self, files).await
    }

    /// Writes a blob of the bundle into the node's content store (`NODE_BLOB_DIR`) under its digest. The blob is
    /// streamed, hashed on the node, and renamed only when the digest matches. `sent` is called with the number of
    /// bytes sent since the last call.
    async fn put_blob(
        &self,
        local: &Blob,
        digest: &Digest,
        size: u64,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<()>;

    /// The answer to an HTTP request of the operator's machine to an address in the network of this host. `None` when
    /// nothing answers, and for a host that is not in a real network.
    async fn page_from_here(&self, _address: std::net::SocketAddr, _path: &str) -> Option<String> {
        None
    }

    /// Opens a new connection for the next command. Commands that run keep theirs.
    async fn reconnect(&self) {}

    /// From now on the host refuses every change over this connection unless its lease has this token. A host to which
    /// only this program has access ignores it.
    fn fence(&self, _: Fence) {}

    /// The number of round trips (commands sent) so far, for the benchmark and `-v`.
    fn round_trips(&self) -> u64;
}

/// [`Host::write_files`] with one call for each file.
pub(super) async fn write_each(host: &(impl Host + ?Sized), files: &[FileSpec]) -> Result<(), (usize, Error)> {
    for (done, file) in files.iter().enumerate() {
        host.write_file(file).await.map_err(|error| (done, error))?;
    }
    Ok(())
}

/// Connects to hosts.
#[async_trait]
pub trait Connector: Send + Sync {
    /// Connects to the node, checks its host key and logs in.
    async fn connect(&self, node: &crate::inventory::Node) -> Result<std::sync::Arc<dyn Host>>;
}
