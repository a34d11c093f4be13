//! The files of a lab.

use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::PathBuf;

use super::process::run;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::state_dir;

/// The directory of a lab: `$PROVISION_LAB_DIR/NAME`, else `lab/NAME` under the state directory.
///
/// # Errors
/// The name is not a DNS label. It becomes part of paths that `lab down` removes, so no other name is safe.
pub fn lab_dir(name: &str) -> Result<PathBuf> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.is_empty() || name.len() > 30 || name.starts_with('-') || !name.chars().all(plain) {
        return Err(Error::new(Kind::Usage, format!("`{name}` is not a valid name for a lab"))
            .hint("use lower-case letters, digits and dashes, at most 30, no dash first"));
    }
    Ok(labs_dir()?.join(name))
}

/// The directory that holds the directories of all labs.
pub(super) fn labs_dir() -> Result<PathBuf> {
    match std::env::var_os("PROVISION_LAB_DIR") {
        Some(dir) => Ok(PathBuf::from(dir)),
        None => Ok(state_dir()?.join("lab")),
    }
}

/// The paths of the files of a lab.
#[derive(Debug, Clone)]
pub struct LabState {
    /// The directory of all files.
    pub dir: PathBuf,
}

impl LabState {
    /// Creates the directory of a lab.
    pub fn create(name: &str) -> Result<Self> {
        let dir = lab_dir(name)?;
        std::fs::create_dir_all(&dir).context(|| format!("failed to create {}", dir.display()))?;
        Ok(Self { dir })
    }
    /// Creates a directory for another version of Kubernetes, with its own inventory, lock and bundle.
    pub fn of_version(&self, version: &str) -> Result<Self> {
        let dir = self.dir.join(version);
        std::fs::create_dir_all(&dir).context(|| format!("failed to create {}", dir.display()))?;

        // The inventories of all versions need the same keys. The cluster has the name of the lab.
        let keys = format!("{}.keys", self.dir.file_name().unwrap_or_default().display());
        let link = || {
            DirBuilder::new().recursive(true).mode(0o700).create(self.dir.join(&keys))?;
            if dir.join(&keys).exists() { Ok(()) } else { symlink(format!("../{keys}"), dir.join(&keys)) }
        };
        link().context(|| format!("failed to link the keys of the lab into {}", dir.display()))?;
        Ok(Self { dir })
    }
    /// The inventory.
    #[must_use]
    pub fn inventory(&self) -> PathBuf {
        self.dir.join("inventory.toml")
    }
    /// The lock.
    #[must_use]
    pub fn lock(&self) -> PathBuf {
        self.dir.join("bundle.lock.toml")
    }
    /// The bundle.
    #[must_use]
    pub fn bundle(&self) -> PathBuf {
        self.dir.join("bundle")
    }
    /// The SSH key.
    #[must_use]
    pub fn key(&self) -> PathBuf {
        self.dir.join("id_ed25519")
    }
    /// The fingerprint of the SSH key, as journals record it. `None` when the lab has no key.
    pub async fn key_fingerprint(&self) -> Option<String> {
        let key = self.key().to_string_lossy().into_owned();
        let list = ["ssh-keygen", "-l", "-E", "sha256", "-f", &key];
        Some(run(&list, "", "read the lab's SSH key").await.ok()?.split(' ').nth(1)?.to_owned())
    }
    /// The keys that sign the bundle: `signer.key` and `signer.pub`.
    #[must_use]
    pub fn signer(&self) -> PathBuf {
        self.dir.join("signer")
    }
    /// The SSH host keys of the nodes.
    #[must_use]
    pub fn known_hosts(&self) -> PathBuf {
        self.dir.join("known_hosts")
    }
    /// The kubectl of the bundle.
    #[must_use]
    pub fn kubectl(&self) -> PathBuf {
        self.dir.join("kubectl")
    }
    /// What a lab that was derived from a site needs for the next inventory of that site. Other labs do not have it.
    pub(super) fn rehearsal(&self) -> PathBuf {
        self.dir.join("rehearsal.json")
    }
    /// The admin kubeconfig.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.dir.join("kubeconfig")
    }
}

/// The directory with the machines of a lab.
pub(super) fn machines(lab: &str) -> Result<PathBuf> {
    Ok(lab_dir(lab)?.join("machines"))
}

#[cfg(test)]
mod tests {
    use super::lab_dir;
    use crate::core::error::Kind;

    #[test]
    fn lab_name_with_invalid_characters_or_length_is_refused() {
        for name in ["", ".", "..", "../x", "a/b", "/etc", "-x", "A", "a b", &"a".repeat(31)] {
            assert_eq!(lab_dir(name).err().map(|e| e.kind()), Some(Kind::Usage), "{name}");
        }
        for name in ["lab", "e2e", "a-1"] {
            assert!(lab_dir(name).is_ok_and(|dir| dir.ends_with(name)), "{name}");
        }
    }
}
