//! `[backup]`: who can read a backup, and how many are kept.

use std::str::FromStr as _;

use age::x25519;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::inventory::bundle::trust::Signer;
use crate::inventory::validate::longest_interval_s;

/// `[backup]`: the files that `etcd snapshot` writes. A backup contains every secret of the cluster, so it needs
/// recipients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Backup {
    /// The age public keys, like "age1...", that a backup is encrypted to. The owner of any of these keys can read the
    /// backup.
    pub recipients: Vec<String>,
    /// Allows backups without encryption, which anyone who has the file can read. Each run prints a warning.
    pub allow_unencrypted: Option<UnencryptedBackup>,
    /// How many backups of the cluster to keep in a directory. Older ones are deleted after the new backup is verified.
    pub keep: u32,
    /// When each control plane writes a backup of its own to `/var/lib/provision-backups`: an `OnCalendar=` expression
    /// of systemd, like "daily" or "*-*-* 02:30". Default: never.
    pub schedule: Option<String>,
    /// Whether each control plane proves its scheduled backups: it restores the snapshot into an etcd of its own, and
    /// reads that one. Default: where a schedule is set. `true` without a schedule only installs the program that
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

/// The exact text that allows backups without encryption.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UnencryptedBackup {
    /// The only accepted value.
    #[serde(rename = "I accept backups that anybody can read")]
    Accepted,
}

/// Parses a public key of age.
#[must_use]
pub fn recipient(text: &str) -> Option<x25519::Recipient> {
    x25519::Recipient::from_str(text).ok()
}
