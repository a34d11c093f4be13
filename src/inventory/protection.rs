//! What a cluster gets although its inventory does not ask for it: an audit log, encrypted Secrets and backups.
//!
//! The keys for the last two are files in [`Inventory::keys_dir`], which the first `apply` creates. Until then, all other
//! commands see an inventory without them, which is what a cluster of an earlier release runs.

pub(super) mod state;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::Inventory;
use super::security::profile::{add_encryption, audit_log};
use super::security::{ENCRYPTION, Profile};
use super::settings::control_plane::Component;
use super::site::PatchTarget;
use crate::core::error::{Error, Result};
use crate::core::secret::SecretText;
use crate::core::text;

/// The value of `security.encryption` for Secrets in plain text.
pub const NO_ENCRYPTION: &str = "none";
/// The value of `backup.schedule` for no scheduled backups.
pub(super) const NO_SCHEDULE: &str = "never";
const SCHEDULE: &str = "02:30";

impl Inventory {
    /// The directory of the keys that `apply` creates, relative to the inventory.
    #[must_use]
    pub fn keys_dir(&self) -> PathBuf {
        format!("{}.keys", self.cluster.name).into()
    }

    /// The default of `security.encryption`.
    #[must_use]
    pub fn default_encryption_file(&self) -> PathBuf {
        self.keys_dir().join("encryption.yaml")
    }

    /// The default of `backup.recipients_file`.
    #[must_use]
    pub fn default_recipients_file(&self) -> PathBuf {
        self.keys_dir().join("backup.pub")
    }

    /// Whether the control planes create backups, now or when they have a key for them.
    #[must_use]
    pub fn wants_scheduled_backups(&self) -> bool {
        !self.protection.declines_schedule && self.etcd.is_ours() && !self.certificates.is_external()
    }

    /// Replaces the words that decline a default by what they mean.
    pub(super) fn read_declined_defaults(&mut self) {
        let (encryption, schedule) = (&mut self.security.encryption, &mut self.backup.schedule);

        self.protection.declines_encryption = encryption.take_if(|file| file == Path::new(NO_ENCRYPTION)).is_some();
        self.protection.declines_schedule = schedule.take_if(|schedule| schedule == NO_SCHEDULE).is_some();
    }

    /// Adds the defaults, as far as their keys exist.
    pub(super) fn protect(&mut self) -> Result<()> {
        let logs = self.security.profile == Profile::Baseline && self.security.audit_log != Some(false);
        if logs && !self.configures_api_server("audit-") {
            self.api_servers().for_each(audit_log);
        }

        if !self.protection.declines_encryption && !self.configures_api_server(ENCRYPTION) {
            match self.read_key(&self.default_encryption_file())? {
                Some(configuration) => self.use_default_encryption(configuration),
                None => self.protection.lacks_encryption_key = true,
            }
        }

        if self.backup.is_encrypted() || self.backup.allow_unencrypted.is_some() {
            self.schedule_backups();
        } else if self.etcd.is_ours() {
            match self.read_key(&self.default_recipients_file())? {
                Some(recipients) => self.use_default_recipients(recipients.expose())?,
                None => self.protection.lacks_backup_key = true,
            }
        }
        Ok(())
    }

    /// Encrypts Secrets with this content of [`Self::default_encryption_file`].
    pub fn use_default_encryption(&mut self, configuration: SecretText) {
        let source = self.default_encryption_file();
        self.api_servers().for_each(|api_server| add_encryption(api_server, &source));
        self.security.encryption = Some(source);

        *self = self.with_encryption(&configuration);
    }

    /// Encrypts backups with this content of [`Self::default_recipients_file`].
    ///
    /// Errors (`Invalid`): it has no public keys.
    pub fn use_default_recipients(&mut self, text: &str) -> Result<()> {
        let file = self.default_recipients_file();
        self.add_recipients(&file, text)?;
        self.backup.recipients_file = Some(file);

        self.schedule_backups();
        Ok(())
    }

    fn schedule_backups(&mut self) {
        if self.backup.schedule.is_none() && self.wants_scheduled_backups() {
            self.backup.schedule = Some(SCHEDULE.into());
            self.protection.has_default_schedule = true;
        }
    }

    /// Whether the inventory gives the API server an argument that begins like this, also with a patch.
    #[must_use]
    pub fn configures_api_server(&self, start: &str) -> bool {
        let patches = self.kubeadm.patches.iter().filter(|patch| patch.target == PatchTarget::KubeApiserver);
        let mut patched = patches.flat_map(|patch| patch.patch.values());

        self.apiserver.extra_args.keys().any(|name| name.starts_with(start))
            || patched.any(|value| value.to_string().contains(&format!("--{start}")))
    }

    /// The settings of the API server at each version of an upgrade.
    fn api_servers(&mut self) -> impl Iterator<Item = &mut Component> {
        self.steps.iter_mut().map(|step| &mut step.apiserver).chain([&mut self.apiserver])
    }

    fn read_key(&self, file: &Path) -> Result<Option<SecretText>> {
        let path = self.locate(file);
        match text::read(&path) {
            Ok(text) => Ok(Some(text.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::invalid(format!("failed to read {}", path.display())).source(error)),
        }
    }
}
