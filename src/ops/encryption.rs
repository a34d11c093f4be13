//! Plans the replacement of the key with which the API servers encrypt Secrets in etcd.

use crate::action::encryption::execute::read_keys;
use crate::action::execute::{Context, is_healthy};
use crate::backup::Backup;
use crate::cluster::encryption::{EncryptionConfig, missing_keys};
use crate::cluster::facts::Facts;
use crate::cluster::rotation::{ENCRYPTION_KEY, continue_with, unfinished};
use crate::cluster::state::{etcd_probe, plain_version};
use crate::core::error::{Error, Result};
use crate::core::secret::SecretText;
use crate::host::Answer;
use crate::inventory::Inventory;
use crate::plan::{Plan, encryption_steps};

/// Returns an `EncryptionConfiguration` with a new key for `secretbox`. Secrets from before the encryption stay readable.
pub fn encryption_configuration() -> Result<SecretText> {
    EncryptionConfig::for_secrets()?.text()
}

/// A rotation that is planned.
#[derive(Debug)]
pub struct PlannedKey {
    /// The steps.
    pub plan: Plan,
    /// Whether the plan continues a rotation.
    pub begun: bool,
}

/// Plans the rotation of the key, or the rest of an interrupted one.
///
/// Errors (`Refused`): a control plane is missing, is not healthy or differs from the inventory, or the key is not one that
/// provision can replace.
pub async fn encryption_rotation(ctx: &Context, facts: &Facts) -> Result<PlannedKey> {
    let inv = &ctx.inventory;
    refuse_others(inv, facts)?;
    let found = read_keys(ctx).await?;
    let begun = found.seen.values().any(|seen| seen.begun);
    if let Some(file) = inv.encryption_file() {
        if let Some(text) = file.content.as_ref().filter(|_| !begun) {
            EncryptionConfig::read(text)?;
        }
        // The new key is written here at the end, when the control planes already use it.
        let path = inv.source_of(file);
        let path = std::fs::canonicalize(&path).unwrap_or(path);
        let dir = path.parent().unwrap_or(&inv.dir);
        tempfile::Builder::new().prefix(".partial-").tempfile_in(dir).map_err(|e| {
            Error::refused(format!("the directory of {} is not writable", path.display()))
                .source(e)
                .hint("the new key is written to this file: run the command where it is kept")
        })?;
    }
    for plane in inv.control_planes() {
        if !is_healthy(ctx, &plane).await? {
            return Err(Error::refused("the control plane is not healthy; nothing was changed")
                .on(plane.name)
                .hint("repair it first: `provision status` shows more"));
        }
    }
    let steps = encryption_steps(inv, &found.seen)?;
    let first = inv.control_planes().into_iter().next().map(|plane| plane.name).unwrap_or_default();
    if !matches!(ctx.probe(&first, etcd_probe()).await?, Answer::Shell { code: 0, .. }) {
        return Err(Error::refused("etcd does not answer this control plane, so its encryption cannot be checked")
            .on(first)
            .hint("provision must have built etcd; `provision status` shows its members"));
    }
    Ok(PlannedKey { plan: Plan::of(&inv.cluster.name, steps), begun })
}

/// Refuses a cluster whose control planes are not exactly those of the inventory, in its version.
fn refuse_others(inv: &Inventory, facts: &Facts) -> Result<()> {
    let planes = inv.control_planes();
    let version = inv.version_name();
    for plane in &planes {
        let host = facts.hosts.get(&plane.name);
        let state = host.map(|h| &h.state);
        if state.and_then(|s| s.claim.as_ref()) != Some(&inv.cluster.name) || !state.is_some_and(|s| s.kubelet_conf) {
            return Err(Error::refused(format!("the host is not a control plane of cluster {}", inv.cluster.name))
                .on(&plane.name)
                .hint("every API server must get the new key: run `provision apply`, or remove the host from the inventory"));
        }
        if let Some(other) = state.and_then(|s| s.rotation.as_deref()).filter(|name| *name != ENCRYPTION_KEY) {
            return Err(Error::refused(unfinished(other))
                .on(&plane.name)
                .hint(format!("continue it with `{}`", continue_with(other))));
        }
        let other = |found: &String| found != plain_version(&version);
        if host.is_some_and(|h| h.upgrade.components.values().any(other)) {
            return Err(Error::refused(format!(
                "the control plane does not run Kubernetes {version} of the inventory"
            ))
            .on(&plane.name)
            .hint("complete the upgrade with `provision apply` first"));
        }
    }
    let roles = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];
    let objects = facts.nodes.iter().flatten().filter(|node| roles.iter().any(|role| node.labels.contains_key(*role)));
    let unknown: Vec<&str> =
        objects.map(|node| node.name.as_str()).filter(|name| planes.iter().all(|p| p.name != *name)).collect();
    if facts.nodes.is_none() || !unknown.is_empty() {
        let why = if unknown.is_empty() {
            "no control plane lists the nodes of the cluster".to_owned()
        } else {
            format!("control planes of the cluster that are not in the inventory: {}", unknown.join(", "))
        };
        return Err(Error::refused(why).hint(
            "every API server must get the new key: add the host to the inventory, or run `provision node remove NAME`",
        ));
    }
    Ok(())
}

/// Refuses a restore after which the API servers could not read the Secrets of the backup, because the key was rotated
/// since.
pub fn refuse_other_keys(inv: &Inventory, backup: &Backup) -> Result<()> {
    let Some(file) = inv.encryption_file() else { return Ok(()) };
    let Some((_, before)) = backup.files.iter().find(|(path, _)| *path == file.path) else { return Ok(()) };
    let before = SecretText::from(String::from_utf8_lossy(before).into_owned());
    let now = file.content.as_ref().map_or("", SecretText::expose);
    let missing = missing_keys(before.expose(), now);
    if missing.is_empty() {
        return Ok(());
    }
    let place = inv.source_of(file);
    let place = place.display();
    Err(Error::refused(format!(
        "{place} does not have the key that encrypts the Secrets of the backup ({}); no host was changed",
        missing.join(", ")
    ))
    .hint(format!(
        "keep a copy of {place}, and replace it by the file of the backup: `age -d -i KEYFILE BACKUP | tar -xO root{} >{place}`; after the restore, rotate the key again",
        file.path
    )))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::backup::{BackupManifest, Snapshot};
    use crate::core::Digest;

    #[test]
    fn restore_of_a_backup_from_before_key_rotation_requires_the_old_key() {
        const PATH: &str = "/etc/kubernetes/encryption.yaml";
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[security]\nencryption = \"e.yaml\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n";
        let inv = crate::inventory::parse(text).unwrap().inventory;
        let old = EncryptionConfig::for_secrets().unwrap();
        let new = old.with_new_keys("2027-01-31").unwrap();
        let snapshot = Snapshot { digest: Digest::of(b""), size: 0, revision: 1, keys: 1 };
        let backup = |config: &EncryptionConfig| Backup {
            manifest: BackupManifest {
                format_version: crate::backup::BACKUP_FORMAT,
                cluster: "t".into(),
                kubernetes: "1.36.2".into(),
                taken_at: "2027-01-30T00:00:00Z".into(),
                node: "cp1".into(),
                snapshot: snapshot.clone(),
                files: Vec::new(),
            },
            files: vec![(PATH.into(), config.text().unwrap().expose().as_bytes().to_vec())],
        };
        let now = inv.with_encryption(&new.text().unwrap());
        assert!(refuse_other_keys(&now, &backup(&new)).is_ok());
        let error = refuse_other_keys(&now, &backup(&old)).unwrap_err().report();
        assert!(error.contains("(first)") && error.contains("tar -xO root/etc/kubernetes/encryption.yaml"), "{error}");
        // With the file of the backup, the same backup is restored.
        assert!(refuse_other_keys(&inv.with_encryption(&old.text().unwrap()), &backup(&old)).is_ok());
    }
}
