//! The settings that `ssh_config` adds to an inventory.

use std::path::PathBuf;

use crate::inventory::nodes::host::{Jump, SshClient, Written};

/// The settings of a host that its configuration supplies.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SshFound {
    pub(super) address: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) user: Option<String>,
    pub(super) key_file: Option<PathBuf>,
    pub(super) jumps: Vec<Jump>,
    pub(super) client: SshClient,
    /// Why this machine cannot connect to the host.
    pub(super) unusable: Option<String>,
}

impl SshFound {
    /// Adds the settings that the inventory does not contain. The jump hosts of the inventory are already part of
    /// `self.jumps`.
    pub(crate) fn fill(&self, written: &mut Written) {
        written.unusable.clone_from(&self.unusable);
        if self.unusable.is_some() {
            return;
        }
        written.address = self.address.clone().or(written.address.take());
        written.port = written.port.or(self.port);
        written.user = written.user.take().or(self.user.clone());
        if written.key_file.is_none() && written.password.is_none() {
            written.key_file.clone_from(&self.key_file);
        }
        written.client.clone_from(&self.client);
        written.jumps = Some(self.jumps.clone());
    }
}
