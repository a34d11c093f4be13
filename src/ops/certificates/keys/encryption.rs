//! Plans the replacement of the key with which the API servers encrypt Secrets in etcd.

use std::collections::BTreeSet;

use super::checks::{refuse_others, refuse_unhealthy};
use crate::action::encryption::execute::read_keys;
use crate::action::execute::Context;
use crate::cluster::encryption::{EncryptionConfig, Readers};
use crate::cluster::facts::Facts;
use crate::cluster::rotation::ENCRYPTION_KEY;
use crate::cluster::state::etcd_probe;
use crate::core::error::{Error, Result};
use crate::core::escape::{shell_path, shell_quote};
use crate::core::output::{PRIVATE, Partial};
use crate::core::secret::SecretText;
use crate::inventory::Inventory;
use crate::plan::{Plan, encryption_steps};

/// Returns an `EncryptionConfiguration` with a new key for `secretbox`. Secrets from before the encryption stay readable.
pub fn encryption_configuration() -> Result<SecretText> {
    EncryptionConfig::for_secrets()?.text()
}

/// A rotation that is planned.
#[derive(Debug)]
pub(in crate::ops) struct PlannedKey {
    /// The steps.
    pub plan: Plan,
    /// Whether the plan continues a rotation.
    pub begun: bool,
}

/// Plans the rotation of the key, or the rest of an interrupted one.
///
/// Errors (`Refused`): a control plane is missing, is not healthy or differs from the inventory, or the key is not one that
/// provision can replace.
pub(super) async fn encryption_rotation(ctx: &Context, facts: &Facts) -> Result<PlannedKey> {
    let inv = &ctx.inventory;
    refuse_others(inv, facts, ENCRYPTION_KEY)?;
    let found = read_keys(ctx).await?;
    let begun = found.seen.values().any(|seen| seen.begun);
    if let Some(file) = inv.encryption_file() {
        if let Some(text) = file.content.as_ref().filter(|_| !begun) {
            EncryptionConfig::read(text)?;
        }
        // The new key is written here at the end, when the control planes already use it.
        let path = inv.source_of(file);
        Partial::of(&path, PRIVATE).map_err(|e| {
            Error::refused(format!("the directory of {} is not writable", path.display()))
                .source(e)
                .hint("the new key is written to this file: run the command where it is kept")
        })?;
    }
    refuse_unhealthy(ctx).await?;
    let steps = encryption_steps(inv, &found.seen)?;
    let first = inv.control_planes().into_iter().next().map(|plane| plane.name).unwrap_or_default();
    if ctx.probe(&first, etcd_probe()).await?.output().is_err() {
        return Err(Error::refused("etcd does not answer this control plane, so its encryption cannot be checked")
            .on(first)
            .hint("provision must have built etcd; `provision status` shows its members"));
    }
    Ok(PlannedKey { plan: Plan::of(&inv.cluster.name, steps), begun })
}

/// Refuses a restore after which the API servers could not read the Secrets of the backup, because the key was rotated
/// since.
pub fn refuse_other_keys(inv: &Inventory, files: &[(String, Vec<u8>)]) -> Result<()> {
    let Some(file) = inv.encryption_file() else { return Ok(()) };
    let Some((_, before)) = files.iter().find(|(path, _)| *path == file.path) else { return Ok(()) };
    let before = SecretText::from(String::from_utf8_lossy(before).into_owned());
    let now = file.content.as_ref().map_or("", SecretText::expose);
    // A copy that was already damaged on the host names no keys, and must not prevent the restore.
    let Some(before) = Readers::read(before.expose()) else { return Ok(()) };
    let lost = before.lost_in(&Readers::read(now).unwrap_or_default(), &[]);
    let missing: BTreeSet<&str> =
        lost.iter().filter(|l| l.reader.prefix.is_some() || l.writes).map(|l| &*l.reader.name).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let place = inv.source_of(file);
    let (word, place) = (shell_path(&place), place.display());
    Err(Error::refused(format!(
        "{place} does not have the key that encrypts the Secrets of the backup ({}); no host was changed",
        Vec::from_iter(missing).join(", ")
    ))
    .hint(format!(
        "keep a copy of {place}, and replace it by the file of the backup: `age -d -i KEYFILE BACKUP | tar -xO {} >{word}`; after the restore, rotate the key again",
        shell_quote(&format!("root{}", file.path))
    )))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn restore_of_a_backup_from_before_key_rotation_requires_the_old_key() {
        const PATH: &str = "/etc/kubernetes/encryption.yaml";
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[security]\nencryption = \"e.yaml\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n";
        let inv = crate::inventory::parse(text).unwrap().inventory;
        let old = EncryptionConfig::for_secrets().unwrap();
        let new = old.with_new_keys("2027-01-31").unwrap();
        let backup =
            |config: &EncryptionConfig| [(PATH.to_owned(), config.text().unwrap().expose().as_bytes().to_vec())];
        let now = inv.with_encryption(&new.text().unwrap());
        assert!(refuse_other_keys(&now, &backup(&new)).is_ok());
        let error = refuse_other_keys(&now, &backup(&old)).unwrap_err().report();
        assert!(error.contains("(first)") && error.contains("tar -xO root/etc/kubernetes/encryption.yaml"), "{error}");
        // With the file of the backup, the same backup is restored.
        assert!(refuse_other_keys(&inv.with_encryption(&old.text().unwrap()), &backup(&old)).is_ok());
    }
}
