//! The keys of the control planes, and the file beside the inventory.

use std::collections::BTreeSet;

use time::OffsetDateTime;

use super::read::{ClusterKeys, file_of, mounted, read_keys};
use super::scan::all_have_new_key;
use crate::action::execute::{Context, content};
use crate::action::upgrade::execute::{store_configuration, stored_configuration};
use crate::action::{ControlPlaneSettings, Notes, RemoveOtherFiles, files, settings};
use crate::cluster::encryption::{Configs, EncryptionConfig, Keys, Mark, with_host_path};
use crate::cluster::kubeadm;
use crate::cluster::kubeadm::{images_in, settings_documents};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::node_paths::{COMPONENT_FILES, KEY_ROTATION};
use crate::core::secret::SecretText;
use crate::core::write_private;
use crate::host::{Command, Script};
use crate::inventory::{ComponentFile, Inventory};

const AGAIN: &str = "run the same command again: it continues";

async fn write_secret(ctx: &Context, host: &str, path: String, text: &SecretText) -> Result<()> {
    ctx.write_secret(host, &path, text.expose().as_bytes(), 0o600).await
}

pub(super) async fn record(ctx: &Context, host: &str, mark: Mark) -> Result<()> {
    files::execute::write(ctx, host, &format!("{KEY_ROTATION}/cluster"), &format!("{}\n", mark.word()), 0o600).await
}

/// The configuration with these keys.
pub(super) fn config_of(found: &ClusterKeys, keys: Keys) -> Result<&SecretText> {
    found.configs.get(&keys).ok_or_else(|| Error::failed("no control plane has the new key"))
}

/// Stores the configurations of the rotation on a control plane: those of another control plane, or new ones. The one with
/// only the new key is written last, so the files of an interrupted run do not count.
pub(crate) async fn store(ctx: &Context, host: &str) -> Result<()> {
    let mut configs = read_keys(ctx).await?.configs;
    if configs.len() < Keys::ALL.len() {
        configs = new_configs(&configs)?;
    }
    for (keys, text) in &configs {
        write_secret(ctx, host, format!("{KEY_ROTATION}/{}", keys.word()), text).await?;
    }
    Ok(())
}

fn new_configs(configs: &Configs) -> Result<Configs> {
    let before = configs.get(&Keys::Old).ok_or_else(|| Error::failed("there is no current key"))?;
    let old = EncryptionConfig::read(before)?;
    let new = old.with_new_keys(&OffsetDateTime::now_utc().date().to_string())?;
    Ok(Configs::from([
        (Keys::Old, before.clone()),
        (Keys::OldNew, old.followed_by(&new).text()?),
        (Keys::NewOld, new.followed_by(&old).text()?),
        (Keys::New, new.text()?),
    ]))
}

/// Gives an API server these keys, and waits until it is healthy. It is rolled back when it does not start with them.
///
/// Errors (`Refused`): another API server could not read what this one writes then, or is not healthy.
pub(crate) async fn use_keys(ctx: &Context, host: &str, keys: Keys, notes: Notes<'_>) -> Result<()> {
    let found = read_keys(ctx).await?;
    ready_for(&found, keys).map_err(|e| e.hint(AGAIN))?;
    // The record of the proof may be old, so the old key is removed only right after a scan.
    let scan = if keys == Keys::New { all_have_new_key(ctx, host, config_of(&found, keys)?).await } else { Ok(()) };
    // Until this change, the API server may have written with the old key, so the earlier proof does not count any more.
    let void = keys != Keys::New || scan.as_ref().is_err_and(|e| e.kind() == Kind::Failed);
    for (plane, _) in found.seen.iter().filter(|(_, seen)| void && seen.cluster.is_some()) {
        files::execute::remove(ctx, plane, &format!("{KEY_ROTATION}/cluster")).await?;
    }
    scan?;
    let inv = ctx.inventory.with_encryption(config_of(&found, keys)?);
    let file = file_of(&inv)?;
    if let Some(text) = &file.content {
        write_secret(ctx, host, file.host_path(), text).await?;
    }
    let images = images_in(&stored_configuration(ctx, host).await?)?;
    let planes = inv.control_planes();
    let own = planes.iter().find(|node| node.name == host);
    let own = own.ok_or_else(|| Error::failed("the inventory has no such control plane").on(host))?;
    let others = planes.iter().filter(|node| node.name != host);
    let change = ControlPlaneSettings {
        node: own.name.clone(),
        address: own.address.to_string(),
        others: others.map(|node| (node.name.clone(), node.address.to_string())).collect(),
        config: settings_documents(&inv, own, &images)?,
        wanted: kubeadm::ControlPlaneSettings::wanted(&inv, &images).text()?,
        timeout_s: inv.upgrade.gate_timeout_s,
    };
    settings::execute::control_plane(ctx, host, &change, None, notes).await
}

/// Checks that every API server can read what one with `keys` writes, and everything that is stored.
fn ready_for(found: &ClusterKeys, keys: Keys) -> Result<()> {
    let needed = match keys {
        Keys::Old | Keys::OldNew => return Ok(()),
        Keys::NewOld => Keys::OldNew,
        Keys::New => Keys::NewOld,
    };
    if let Some((host, _)) = found.seen.iter().find(|(_, seen)| seen.runs < Some(needed)) {
        return Err(Error::refused("its API server does not use the new key yet").on(host));
    }
    let mark = found.seen.values().find_map(|seen| seen.cluster);
    if keys == Keys::New && mark.is_none() {
        return Err(Error::refused("the old key may still encrypt objects in etcd"));
    }
    Ok(())
}

/// Writes the new configuration to the cluster's own configuration, from which control planes join, and to the file beside
/// the inventory.
pub(crate) async fn save(ctx: &Context, host: &str) -> Result<()> {
    let found = read_keys(ctx).await?;
    let new = config_of(&found, Keys::New)?;
    let inv = ctx.inventory.with_encryption(new);
    let file = file_of(&inv)?;
    let stored = stored_configuration(ctx, host).await?;
    if let Some(text) = with_host_path(&stored, &file.path, &file.host_path())? {
        store_configuration(ctx, host, &text, "write the cluster's kubeadm configuration").await?;
    }
    keep_copy(&inv, config_of(&found, Keys::Old)?)?;
    let path = inv.source_of(file);
    // A symbolic link stays one.
    let path = std::fs::canonicalize(&path).unwrap_or(path);
    write_private(&path, new.expose().as_bytes()).map_err(|e| {
        e.hint("the control planes use the new key: make the directory writable, then run the same command again")
    })?;
    record(ctx, host, Mark::Saved).await
}

/// Keeps the old configuration beside the file with the key, as `FILE.until-DAY`, unless such a copy exists.
fn keep_copy(inv: &Inventory, old: &SecretText) -> Result<()> {
    let path = inv.source_of(file_of(inv)?);
    let path = std::fs::canonicalize(&path).unwrap_or(path);
    let start = format!("{}.until-", path.file_name().unwrap_or_default().display());
    let dir = path.parent().unwrap_or(&inv.dir);
    let mut files = std::fs::read_dir(dir).context(|| format!("failed to list {}", dir.display()))?.flatten();
    let is_copy = |file: std::fs::DirEntry| {
        file.file_name().to_string_lossy().starts_with(&start)
            && crate::core::text::read(file.path()).is_ok_and(|text| SecretText::from(text).expose() == old.expose())
    };
    if files.any(is_copy) {
        return Ok(());
    }
    let name = format!("{start}{}", OffsetDateTime::now_utc().date());
    let (mut copy, mut number) = (dir.join(&name), 1);
    while copy.exists() {
        number += 1;
        copy = dir.join(format!("{name}-{number}"));
    }
    write_private(&copy, old.expose().as_bytes()).map_err(|e| {
        e.hint("the old key was not deleted: make the directory writable, then run the same command again")
    })
}

/// Removes the old key from a control plane: the files that no component reads, and the state of the rotation.
pub(crate) async fn remove(ctx: &Context, host: &str) -> Result<()> {
    let inv = &ctx.inventory;
    let file = file_of(inv)?;
    if let Some(old) = content(ctx, host, &format!("{KEY_ROTATION}/{}", Keys::Old.word())).await? {
        keep_copy(inv, &old.into())?;
    }
    let read = mounted(ctx, host, &file.path).await?;
    let others = inv.components().into_iter().flat_map(|(_, _, component)| &component.files);
    let mut keep: BTreeSet<String> = others.filter(|other| other.path != file.path).map(ComponentFile::id).collect();
    keep.extend(read.strip_prefix(&format!("{COMPONENT_FILES}/")).map(str::to_owned));
    let rest = RemoveOtherFiles { dir: COMPONENT_FILES.into(), keep };
    files::execute::remove_others(ctx, host, &rest).await?;
    // The record of the cluster is removed last, because an interrupted run continues from it.
    let configs = Keys::ALL.map(|keys| format!("{KEY_ROTATION}/{}", keys.word()));
    let words = ["rm", "-f", "--"].map(str::to_owned).into_iter().chain(configs);
    ctx.must(host, Command::new(words), "remove the old key").await?;
    ctx.must(host, Command::script(Script::RemoveTree, &[KEY_ROTATION]), "remove the files of the rotation")
        .await
        .map(drop)
}
