//! The state of the defaults of an inventory.

use std::path::PathBuf;

use crate::core::secret::SecretText;

/// Which defaults are in use, and which still need their keys.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Protection {
    pub declines_encryption: bool,
    pub declines_schedule: bool,
    /// Whether `backup.schedule` is the default, for which no bundle needs to contain this program.
    pub has_default_schedule: bool,
    /// Whether the default key for Secrets was missing when the inventory was loaded.
    pub lacks_encryption_key: bool,
    /// The same for the key of backups.
    pub lacks_backup_key: bool,
    /// The files of the keys that this run has made up. They are written before the first change.
    pub new_keys: Vec<(PathBuf, SecretText)>,
}

impl Protection {
    /// Makes the new keys those of the cluster, for the plans that follow its first change.
    pub fn accept_new_keys(&mut self) {
        (self.lacks_encryption_key, self.lacks_backup_key) = (false, false);
    }
}
