//! `provision apply --first-run`: what a site does once, before and after its installation.

use std::path::Path;

use crate::cli::etcd::keygen::write_identity;
use crate::cli::shared::Global;
use crate::core::error::{Context as _, Error, Result};
use crate::core::output::write_new;
use crate::core::write_private;
use crate::inventory::{Inventory, identity_beside};
use crate::ops::host_keys::record_host_keys;
use crate::ops::kubeconfig::{Holder, kubeconfig};
use crate::ops::{Env, encryption_configuration};
use crate::report::streams::path_field;

/// Records the keys of the hosts, and creates the keys of the site that the inventory names and this machine lacks.
///
/// Errors (`Refused`): the host keys are not confirmed, or a key is missing although the cluster exists.
pub(super) async fn prepare(env: &Env, inv: &Inventory, global: &Global, yes: bool) -> Result<()> {
    record_host_keys(&*env.console, inv, global.known_hosts.clone(), yes).await?;

    let encryption = inv.encryption_file().filter(|file| file.content.is_none()).map(|file| inv.locate(&file.source));
    let recipients = inv.missing_recipients_file();
    // Backups of an earlier cluster may need that key.
    if recipients.as_ref().is_some_and(|file| identity_beside(file).exists()) {
        inv.require_recipients_file()?;
    }

    let Some(missing) = encryption.as_ref().or(recipients.as_ref()) else { return Ok(()) };
    refuse_cluster(env, inv, missing).await?;

    if let Some(file) = &recipients {
        let recipient = write_identity(&identity_beside(file))?;
        write_new(file, format!("{recipient}\n").as_bytes(), 0o644)
            .context(|| format!("failed to write {}", file.display()))?;
        eprintln!("wrote {} and {}", identity_beside(file).display(), file.display());
    }
    if let Some(file) = &encryption {
        write_private(file, encryption_configuration()?.expose().as_bytes())?;
        eprintln!("wrote {}", file.display());
    }
    Ok(())
}

/// A new key could not decrypt the Secrets of a cluster.
async fn refuse_cluster(env: &Env, inv: &Inventory, missing: &Path) -> Result<()> {
    let facts = env.gather(inv, &env.connect(&inv.machines()).await?).await?;
    let Some((name, _)) = facts.hosts.iter().find(|(_, host)| host.state.kubelet_conf || host.state.etcd_data) else {
        return Ok(());
    };

    Err(Error::refused(format!(
        "the host belongs to a cluster, and {} is missing; no key was created",
        missing.display()
    ))
    .on(name)
    .hint("copy the file from the machine that installed the cluster"))
}

/// Writes a kubeconfig beside the inventory unless there is one, and names the files that the site must keep.
pub(super) async fn finish(env: &Env, inv: &Inventory) -> Result<()> {
    let file = inv.locate(Path::new("kubeconfig"));
    if file.exists() {
        println!("{} exists and stays as it is; `provision kubeconfig` replaces it", file.display());
    } else {
        write_private(&file, kubeconfig(env, inv, Holder::Administrator).await?.as_bytes())?;
        path_field("kubeconfig", &file);
        println!("wrote {}, which has all rights in the cluster", file.display());
    }

    if let Some(key) = inv.encryption_file() {
        println!("Keep a secret copy of {}: it decrypts the Secrets in etcd", inv.locate(&key.source).display());
    }
    if let Some(identity) = inv.backup_identity() {
        println!("Keep a secret copy of {}: no backup can be restored without it", identity.display());
    }
    Ok(())
}
