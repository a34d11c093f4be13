//! Whether a backup can be restored with an inventory, onto its hosts. Snapshots and drills make the same checks.

use crate::backup::{Backup, BackupManifest, Configured, ENCRYPTION_CONFIG, release};
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::state::ca_digests;
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::node_paths::CLUSTER_CA;
use crate::core::ranges::compress;
use crate::inventory::Inventory;

/// Errors (`Refused`): the backup has another name, other files or another version than the cluster of the inventory.
pub(super) fn fits(manifest: &BackupManifest, configured: &Configured, inv: &Inventory) -> Result<()> {
    has_files_of(manifest, configured, inv)?;
    has_version_of(manifest, configured, inv)
}

/// As [`fits`], for any version.
pub(super) fn has_files_of(manifest: &BackupManifest, configured: &Configured, inv: &Inventory) -> Result<()> {
    let encryption = inv.apiserver.extra_args.get(ENCRYPTION_CONFIG).map(String::as_str);
    of_cluster(manifest, inv)?;
    manifest.holds_only_known_files(encryption)?;
    manifest.has_pki_of(inv)?;
    if configured.encrypts && encryption.is_none() { Err(lacks_encryption()) } else { Ok(()) }
}

/// The error for data whose Secrets no API server of the inventory could read.
pub(super) fn lacks_encryption() -> Error {
    Error::refused("the cluster encrypts its Secrets, and the inventory has no key for them; nothing was changed")
        .hint("copy the directory CLUSTER.keys beside the inventory, if `provision apply` has created one")
        .hint(format!("or use the inventory that has security.encryption, or {ENCRYPTION_CONFIG} of the API server"))
}

/// Releases before 0.10 wrote the version of their inventory into the manifest, so that of kubeadm counts too.
pub(super) fn has_version_of(manifest: &BackupManifest, configured: &Configured, inv: &Inventory) -> Result<()> {
    let wanted = release(&inv.cluster.version);
    if wanted.is_some() && [release(&manifest.kubernetes), configured.version].contains(&wanted) {
        return Ok(());
    }

    let version = configured.version.map_or_else(|| manifest.kubernetes.clone(), |version| version.to_string());
    Err(Error::refused(format!(
        "the backup is of Kubernetes {version}, the inventory specifies {}",
        inv.cluster.version
    ))
    .hint("restore with the version of the backup, then upgrade"))
}

/// Refuses the backup of a cluster with another name.
fn of_cluster(manifest: &BackupManifest, inv: &Inventory) -> Result<()> {
    if manifest.cluster != inv.cluster.name {
        return Err(Error::refused(format!(
            "the backup is of cluster `{}`, the inventory's is `{}`",
            manifest.cluster, inv.cluster.name
        ))
        .hint("use the inventory of that cluster, with the hosts that it has to run on now"));
    }
    Ok(())
}

/// The digests of the CAs of the backup's cluster.
pub(super) fn cas_of(backup: &Backup) -> Vec<Digest> {
    backup.files.iter().filter(|(path, _)| path == CLUSTER_CA).flat_map(|(_, content)| ca_digests(content)).collect()
}

/// Control planes decide. When all of them are new, one worker with the CA of the backup is enough.
///
/// Errors (`Refused`): the hosts have none of the CAs of the backup.
pub(super) fn has_ca_of(cas: &[Digest], inv: &Inventory, facts: &Facts) -> Result<()> {
    let joined = facts.hosts.iter().filter(|(_, host)| host.has_joined(inv));
    let is_confirmed = joined.clone().any(|(_, host)| host.trusts(cas));
    let objects =
        |(name, host): &(&String, &HostFacts)| host.has_other_ca(cas) && !(is_confirmed && inv.may_skip(name));
    let others: Vec<&str> = joined.filter(objects).map(|(name, _)| name.as_str()).collect();
    if others.is_empty() {
        return Ok(());
    }

    let message = format!("the backup has another CA than {}", compress(others));
    Err(Error::refused(format!(
        "{message}: it is of another cluster with this name, or older than a rotation; nothing was changed"
    ))
    .hint("check the backup and the addresses in the inventory")
    .hint("to restore it anyway, pass --allow-other-ca: each worker with another CA must then be reset and join again"))
}
