//! Writes a backup to a directory, and removes older ones.

pub(super) mod before_upgrade;
pub(super) mod file;
pub(super) mod newest;
pub(super) mod signer;
pub(super) mod snapshot;

use std::fs::{DirBuilder, File};
use std::io::{BufReader, BufWriter, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest as _, Sha256};

use super::drill::command::prove;
use super::fit::fits;
use super::quorum::refuse_foreign;
use crate::action::execute::Context;
use crate::backup::{BackupManifest, Configured, Drilled, Writer, ca_id, ca_of, file_name, surplus, time_of};
use crate::bundle::{SIGNATURE_SUFFIX, SigningKey};
use crate::cluster::facts::Facts;
use crate::cluster::state::{local_state_probe, node_state};
use crate::core::error::{Context as _, Error, Result};
use crate::core::node_paths::{CLUSTER_CA, FORMER_CAS};
use crate::core::output::{PARTIAL, PRIVATE, Partial, write_new};
use crate::core::{Digest, hash_file};
use crate::host::{Answer, Host, LocalHost, Probe};
use crate::inventory::{Inventory, Recipient, recipient};
use crate::ops::driver::recorder::Recorder;
use crate::ops::{Env, Hosts};
use file::{proving_keys, signature_of};

const COMMAND: &str = "etcd snapshot";
/// A partial file without a write for this time belongs to no running command, not even on another machine.
const ABANDONED: Duration = Duration::from_secs(24 * 3600);

/// A backup that is complete.
pub struct Written {
    pub file: PathBuf,
    /// The size of the file in bytes.
    pub size: u64,
    pub manifest: BackupManifest,
    /// The key that signed it.
    pub key: Option<SigningKey>,
    /// The names of the older files that were removed.
    pub removed: Vec<String>,
    /// The result of its drill, for a scheduled backup.
    pub drilled: Option<Drilled>,
}

/// Creates a backup in `out` through the control planes, or on the control plane `here` on which this program runs. `key`
/// opens the key that signs it. A dry run shows the plan and returns `None`.
pub async fn back_up(
    (env, inv): (&Env, &Inventory),
    out: &Path,
    here: Option<&str>,
    key: impl Future<Output = Result<Option<SigningKey>>>,
    dry_run: bool,
) -> Result<Option<Written>> {
    let (recipients, key) = (may_write(env, inv)?, key.await?);
    if key.is_none() && (recipients.is_empty() || proving_keys(inv).is_none()) {
        env.warn("the backup is not signed: `etcd restore` requires --allow-unsigned; --key FILE signs it");
    }
    let _lock = env.lock(inv, COMMAND)?;
    let (mut hosts, errors) = match here {
        Some(name) => (Hosts::from([(name.to_owned(), Arc::new(LocalHost::new(name)) as Arc<dyn Host>)]), Vec::new()),
        None => env.connect_some(&inv.control_planes()).await,
    };
    errors.iter().for_each(|error| env.warn(error.in_short()));
    // A backup must not come from another cluster's control plane.
    let facts = env.gather(inv, &hosts).await?;
    facts.refuse_stopped(inv)?;
    let cas = facts.cluster_cas(inv);
    hosts.retain(|name, _| facts.hosts.get(name).is_some_and(|host| host.has_name_of(inv) && !host.has_other_ca(cas)));
    if let Some(split) = facts.split(inv) {
        hosts.retain(|name, _| split.recovered.contains(name));
        if hosts.is_empty() {
            return Err(split.refusal());
        }
        env.warn(format!("{}; {}", split.cause(), split.remedy()));
    }
    if dry_run {
        let ctx = Context::for_probes(&hosts, inv);
        let plan = super::snapshot_plan(&ctx, &source(env, &ctx).await?).await?;
        return env.console.plan(&plan, true).map(|()| None);
    }
    let own_cas = ca_ids(&Context::for_probes(&hosts, inv), &facts).await?;
    let operation = Recorder::begin(env, inv, COMMAND, None)?;
    let ctx = operation.context(inv, &hosts, None);
    let drills = here.is_some() && inv.backup.drills();
    let result = write((env, &ctx), &operation, out, &recipients, (key.as_ref(), drills)).await;
    let drill = match (here.filter(|_| drills), &result) {
        // The backup is complete before it is proved, so a drill cannot prevent it.
        (Some(node), Ok((file, manifest, _))) => Some(prove(&ctx, node, (file, &manifest.snapshot), &operation).await),
        (Some(node), Err(_)) => {
            // The first error is the one to report.
            let _ = super::remove_snapshot(&ctx, node).await;
            None
        }
        (None, _) => None,
    };
    let (file, manifest, size) = match operation.end(result).await {
        Ok(done) => done,
        Err(error) => return Err(errors.into_iter().next().filter(|_| error.hints().is_empty()).unwrap_or(error)),
    };
    let drill = drill.transpose()?;
    if let Err(error) = fits(&manifest, &Configured::default(), inv) {
        env.warn(format!("a restore needs the inventory that the cluster runs, and refuses this one: {error}"));
    }
    // Old backups are removed only after the new one was verified, and never the newest one that was proved.
    let mut names = backups_in(out, &own_cas)?;
    let time = |name: &str| time_of(&inv.cluster.name, name.trim_end_matches(SIGNATURE_SUFFIX));
    let (written, all) = (time(&file.file_name().unwrap_or_default().to_string_lossy()), names.len());
    // Either clock may be the wrong one, so these are not removed, and take no place of the others.
    names.retain(|name| time(name) <= written);
    if names.len() < all {
        let directory = out.display();
        env.warn(format!("{directory} has backups with a later time than the new one, which stay: check the clock"));
    }
    let proved = drill.as_ref().and_then(|d| d.last_proved.as_deref());
    let removed = remove_surplus(out, &names, &inv.cluster.name, inv.backup.keep, proved)?;

    Ok(Some(Written { file, size, manifest, key, removed, drilled: drill.map(|drill| drill.drilled) }))
}

/// The ids of the CAs that these control planes have, or had before a rotation.
async fn ca_ids(ctx: &Context, facts: &Facts) -> Result<Vec<String>> {
    let mut all: Vec<Digest> = Vec::new();
    for (name, host) in facts.hosts.iter().filter(|(name, _)| ctx.hosts.contains_key(*name)) {
        all.extend(host.state.ca.clone());
        if let Answer::Dir(former) = ctx.probe(name, Probe::Dir(FORMER_CAS.into())).await? {
            all.extend(former.iter().filter_map(|hex| hex.parse().ok()));
        }
    }
    Ok(all.iter().map(|ca| ca_id(ca).to_owned()).collect())
}

/// The recipients that can decrypt the backup.
///
/// Errors (`Refused`): the inventory has no recipients and does not allow unencrypted backups, or provision did not
/// build etcd.
fn recipients_of(inv: &Inventory) -> Result<Vec<Recipient>> {
    refuse_foreign(inv)?;
    inv.require_recipients_file()?;
    if inv.backup.recipients.is_empty() && inv.backup.allow_unencrypted.is_none() {
        return Err(Error::refused(
            "a backup contains every secret of the cluster, and the inventory has no recipient to encrypt it to",
        )
        .hint(format!("copy {} beside the inventory; the first `provision apply` creates it", inv.keys_dir().display()))
        .hint("or set [backup] recipients: `provision etcd keygen` creates a key and prints its recipient, age1..."));
    }
    inv.backup
        .recipients
        .iter()
        .map(|text| recipient(text).ok_or_else(|| Error::invalid("a recipient in [backup] is not an age public key")))
        .collect()
}

/// As [`recipients_of`], with a warning when there is none.
fn may_write(env: &Env, inv: &Inventory) -> Result<Vec<Recipient>> {
    let recipients = recipients_of(inv)?;
    if recipients.is_empty() {
        env.warn("the backup is not encrypted: anyone who can read the file controls the cluster");
    }
    Ok(recipients)
}

/// The control plane on which the snapshot is taken.
async fn source(env: &Env, ctx: &Context) -> Result<String> {
    let Some((node, ill)) = super::healthy_member(ctx, &ctx.inventory.control_planes()).await? else {
        return Err(Error::failed("failed to create a snapshot: no control plane reaches a healthy etcd member")
            .hint("run `provision status`; after a lost quorum, `provision etcd recover` keeps the data of a member"));
    };
    for endpoint in ill {
        env.warn(format!("etcd's member at {endpoint} is not healthy; the snapshot is taken on {}", node.name));
    }
    Ok(node.name)
}

async fn write(
    (env, ctx): (&Env, &Context),
    operation: &Recorder<'_>,
    out: &Path,
    recipients: &[Recipient],
    (key, drills): (Option<&SigningKey>, bool),
) -> Result<(PathBuf, BackupManifest, u64)> {
    let node = source(env, ctx).await?;
    let attempted = || format!("failed to write a backup into {}", out.display());
    DirBuilder::new().recursive(true).mode(0o700).create(out).context(attempted)?;
    remove_partial(out).context(attempted)?;
    let cas = node_state(&ctx.probe(&node, local_state_probe()).await?)?.ca;
    let ca = cas.first().ok_or_else(|| Error::failed(format!("there is no {CLUSTER_CA}")).on(&node))?;
    let now = env.now();
    let target = out.join(file_name(&ctx.inventory.cluster.name, ca_id(ca), now, !recipients.is_empty()));
    // The file has mode 0600 from the start, and is removed when anything fails.
    let partial = Partial::of(&target, PRIVATE).context(attempted)?;
    let hashing =
        Hashing { out: BufWriter::new(partial.file().try_clone().context(attempted)?), hash: Sha256::new(), size: 0 };
    let mut writer = Writer::new(hashing, recipients)?;
    let manifest = if drills {
        super::snapshot_and_keep(ctx, &node, now, &mut writer, &operation.options(), operation.cancel()).await?
    } else {
        super::snapshot(ctx, &node, now, &mut writer, &operation.options(), operation.cancel()).await?
    };
    let mut written = writer.finish()?;
    written.out.flush().context(attempted)?;
    let (digest, size) = (Digest::from_hash(written.hash.finalize().as_ref()), written.size);
    drop(written.out);
    partial.file().sync_all().context(attempted)?;
    if hash_file(partial.temporary_path()).await? != digest {
        return Err(Error::failed(format!("{} does not contain what was written", target.display()))
            .hint("the disk loses data: write the backup to another disk"));
    }
    // The signature is written first, so that a signed backup never exists without it.
    if let Some(key) = key {
        sign(&target, partial.temporary_path(), &manifest, key)?;
    }
    partial.create().context(attempted)?;
    Ok((target, manifest, size))
}

/// Writes the signature for the backup in `partial`, whose final path is `target`.
fn sign(target: &Path, partial: &Path, manifest: &BackupManifest, key: &SigningKey) -> Result<()> {
    let path = signature_of(target);
    let attempted = || format!("failed to write the signature {}", path.display());
    let file = File::open(partial).context(attempted)?;
    let trusted = format!("provision backup cluster:{} taken:{}", manifest.cluster, manifest.taken_at);
    let untrusted = format!("signature of a provision backup by key {}", key.public().id());
    let signature = key.sign_reader(BufReader::new(file), &trusted, &untrusted)?;
    write_new(&path, &signature, PRIVATE).context(attempted)
}

/// Removes partial backups of runs that were killed.
fn remove_partial(dir: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)?.flatten() {
        let written = entry.metadata().and_then(|m| m.modified()).ok();
        let is_abandoned = written.and_then(|at| at.elapsed().ok()).is_some_and(|age| age > ABANDONED);
        if is_abandoned && entry.file_name().to_string_lossy().starts_with(PARTIAL) {
            // A file that cannot be removed must not prevent a new backup.
            let _ = std::fs::remove_file(entry.path());
        }
    }
    Ok(())
}

/// The names of the backups and their signatures. One whose name has none of `cas` may be that of another cluster.
fn backups_in(dir: &Path, cas: &[String]) -> Result<Vec<String>> {
    let attempted = || format!("failed to list the backups in {}", dir.display());
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir).context(attempted)? {
        names.push(entry.context(attempted)?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| ca_of(name.trim_end_matches(SIGNATURE_SUFFIX)).is_some_and(|id| cas.iter().any(|ca| ca == id)));
    Ok(names)
}

/// Removes the backups of `cluster` among `names` except the newest `keep` and `proved`, and signatures without a backup.
/// Returns the names of the removed files.
fn remove_surplus(dir: &Path, names: &[String], cluster: &str, keep: u32, proved: Option<&str>) -> Result<Vec<String>> {
    let attempted = || format!("failed to remove old backups from {}", dir.display());
    let mut removed = surplus(names, cluster, keep);
    removed.retain(|name| Some(name.as_str()) != proved);
    for name in &removed {
        let file = dir.join(name);
        std::fs::remove_file(&file).context(attempted)?;
        match std::fs::remove_file(signature_of(&file)) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(e).context(attempted),
            _ => {}
        }
    }
    // A run that was killed between the two files leaves a signature without a backup. `surplus` returns only names of
    // this cluster, and never the newest one.
    let alone = |name: &String| {
        let of = name.strip_suffix(SIGNATURE_SUFFIX)?;
        (!names.iter().any(|n| n == of)).then(|| of.to_owned())
    };
    let alone: Vec<String> = names.iter().filter_map(alone).collect();
    let all: Vec<String> = names.iter().chain(&alone).cloned().collect();
    for name in surplus(&all, cluster, 1).into_iter().filter(|name| alone.contains(name)) {
        let signature = name + SIGNATURE_SUFFIX;
        std::fs::remove_file(dir.join(&signature)).context(attempted)?;
        removed.push(signature);
    }
    Ok(removed)
}

struct Hashing<W> {
    out: W,
    hash: Sha256,
    size: u64,
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let n = self.out.write(bytes)?;
        self.hash.update(bytes.get(..n).unwrap_or_default());
        self.size += n as u64;
        Ok(n)
    }
    fn flush(&mut self) -> std::io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_backup_of_a_killed_run_is_removed_after_one_day() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        let old = std::time::SystemTime::now() - 2 * ABANDONED;
        for (name, is_old) in
            [(".partial-a", true), (".partial-b", false), ("lab-20260101T000000Z.5f3a9c01.tar.age", true)]
        {
            let file = File::create(dir.path().join(name))?;
            if is_old {
                file.set_modified(old)?;
            }
        }
        remove_partial(dir.path())?;
        let there = |name: &str| dir.path().join(name).exists();
        assert!(!there(".partial-a") && there(".partial-b") && there("lab-20260101T000000Z.5f3a9c01.tar.age"));
        Ok(())
    }

    #[test]
    fn signature_without_its_backup_is_removed_only_for_the_given_cluster() -> Result<()> {
        let dir = tempfile::tempdir().context(|| "no directory".into())?;
        let kept = [
            "lab-20260102T000000Z.5f3a9c01.tar.age",
            "lab-20260102T000000Z.5f3a9c01.tar.age.minisig",
            "lab-20260103T000000Z.5f3a9c01.tar.age",
            "lab-2-20260101T000000Z.5f3a9c01.tar.age.minisig",
            "notes.minisig",
            "lab-20250101T000000Z.tar.age",
            "lab-20250101T000000Z.00000000.tar.age",
        ];
        let alone = "lab-20260101T000000Z.5f3a9c01.tar.age.minisig";
        for name in kept.into_iter().chain([alone]) {
            std::fs::write(dir.path().join(name), "").context(|| "no file".into())?;
        }
        let remove = |keep, proved| {
            remove_surplus(dir.path(), &backups_in(dir.path(), &["5f3a9c01".into()])?, "lab", keep, proved)
        };
        assert_eq!(remove(7, None)?, [alone]);
        assert!(kept.iter().all(|name| dir.path().join(name).exists()) && !dir.path().join(alone).exists());
        // The newest backup that was proved stays in addition to those to keep.
        assert_eq!(remove(1, Some(kept[0]))?, Vec::<String>::new());
        assert_eq!(remove(1, Some(kept[2]))?, kept[..1]);
        Ok(())
    }
}
