//! `[backup]`: who can read a backup, and how many are kept.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::str::FromStr as _;

use age::x25519;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::core::error::{Error, Result};
use crate::core::{Digest, text};
use crate::inventory::Inventory;
use crate::inventory::bundle::trust::Signer;
use crate::inventory::validate::longest_interval_s;

/// `[backup]`: the files that `etcd snapshot` writes. A backup contains every secret of the cluster, so it is
/// encrypted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Backup {
    /// The age public keys, like "age1...", that a backup is encrypted to. The owner of any of these keys can read the
    /// backup.
    pub recipients: Vec<String>,
    /// A file with further recipients, one on each line, relative to the inventory. `apply --first-run` creates it
    /// with its key. Default without `recipients`: `CLUSTER.keys/backup.pub`, which any `apply` creates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recipients_file: Option<PathBuf>,
    /// Allows backups without encryption, which anyone who has the file can read. Each run prints a warning.
    pub allow_unencrypted: Option<UnencryptedBackup>,
    /// How many backups of the cluster to keep in a directory. Older ones are deleted after the new backup is verified.
    pub keep: u32,
    /// When each control plane writes a backup of its own to `/var/lib/provision-backups`: an `OnCalendar=` expression
    /// of systemd, like "daily" or "Mon..Fri 22:00", or "never". Default: "02:30".
    pub schedule: Option<String>,
    /// Whether each control plane proves its scheduled backups: it restores the snapshot into an etcd of its own, and
    /// reads that one. Default: with a schedule. `true` without a schedule only installs the program that
    /// `etcd drill` needs.
    pub drill: Option<bool>,
    /// A command for `sh -c` that copies each scheduled backup off its control plane. It runs there as root, with the paths
    /// of the two files in `PROVISION_BACKUP` and `PROVISION_SIGNATURE`. Plans show it, so it must contain no secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub export: Option<String>,
    /// The signers whose signatures of backups `etcd restore` accepts. Root on a control plane can sign with the key of
    /// that control plane. These signers are not trusted for bundles.
    pub signers: Vec<Signer>,
}

impl Default for Backup {
    fn default() -> Self {
        Self {
            recipients: Vec::new(),
            recipients_file: None,
            allow_unencrypted: None,
            keep: 7,
            schedule: None,
            drill: None,
            export: None,
            signers: Vec::new(),
        }
    }
}

impl Backup {
    /// Whether backups are encrypted, also when the file of the recipients is not on this machine.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        !self.recipients.is_empty() || self.recipients_file.is_some()
    }

    /// Whether control planes can restore snapshots into an etcd of their own.
    #[must_use]
    pub fn drills(&self) -> bool {
        self.drill.unwrap_or(self.schedule.is_some())
    }

    /// The longest time between two scheduled backups in seconds; 0 without a schedule.
    #[must_use]
    pub fn longest_interval_s(&self) -> u64 {
        self.schedule.as_deref().map_or(0, longest_interval_s)
    }
}

impl Inventory {
    /// The path of `backup.recipients_file`, if this machine lacks the file.
    #[must_use]
    pub fn missing_recipients_file(&self) -> Option<PathBuf> {
        let file = self.backup.recipients_file.as_ref().filter(|file| !self.files_read.contains_key(*file));
        file.map(|file| self.locate(file))
    }

    /// Errors (`Invalid`): this machine lacks `backup.recipients_file`.
    pub fn require_recipients_file(&self) -> Result<()> {
        let Some(file) = self.missing_recipients_file() else { return Ok(()) };

        Err(Error::invalid(format!("backups need the file {}; nothing was changed", file.display()))
            .hint("copy it beside the inventory, or write the age1... of the first line of your secret key into it")
            .hint("for a new cluster, `provision apply --first-run` creates both"))
    }

    /// Adds the recipients of `backup.recipients_file`, if it exists.
    pub(in crate::inventory) fn read_recipients_file(&mut self) -> Result<()> {
        let Some(file) = self.backup.recipients_file.clone() else { return Ok(()) };
        match text::read(self.locate(&file)) {
            Ok(text) => self.add_recipients(&file, &text),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(self.unreadable_recipients(&file).source(error)),
        }
    }

    /// Adds the recipients in the text of a file.
    pub(in crate::inventory) fn add_recipients(&mut self, file: &Path, text: &str) -> Result<()> {
        let keys: Vec<&str> =
            text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
        // The file may be the secret key, so the error shows no line.
        if keys.is_empty() || keys.iter().any(|key| recipient(key).is_none()) {
            let hint = "write one public key of age on each line: it begins with age1";
            return Err(self.unreadable_recipients(file).hint(hint));
        }
        self.backup.recipients.extend(keys.into_iter().map(str::to_owned));
        self.files_read.insert(file.into(), Digest::of(text.as_bytes()));
        Ok(())
    }

    fn unreadable_recipients(&self, file: &Path) -> Error {
        Error::invalid(format!("failed to read the recipients in {}", self.locate(file).display()))
    }

    /// The secret key beside `backup.recipients_file`, if this machine has it.
    #[must_use]
    pub fn backup_identity(&self) -> Option<PathBuf> {
        let recipients = self.locate(self.backup.recipients_file.as_ref()?);
        Some(identity_beside(&recipients)).filter(|file| file.exists())
    }
}

/// The file of the secret key that is created with a file of recipients.
#[must_use]
pub fn identity_beside(recipients: &Path) -> PathBuf {
    recipients.with_extension("key")
}

/// The exact text that allows backups without encryption.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UnencryptedBackup {
    /// The only accepted value.
    #[serde(rename = "I accept backups that anybody can read")]
    Accepted,
}

/// A public key of age.
#[expect(deprecated, reason = "inventories have X25519 keys, and Debian's age reads no post-quantum ones")]
pub type Recipient = x25519::Recipient;

/// Parses a public key of age.
#[must_use]
pub fn recipient(text: &str) -> Option<Recipient> {
    Recipient::from_str(text).ok()
}
