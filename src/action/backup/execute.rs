//! Saves, copies and restores snapshots of etcd on a control plane.

use std::time::Duration;

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::running::{ApiServer, Mounted};
use super::{DrillSnapshot, SendSnapshot};
use crate::action::Notes;
use crate::action::execute::backup_data::Part;
use crate::action::execute::{Context, fetch, kubectl, send, snapshot_script};
use crate::backup::{Configured, Drilled, PKI_FILES, Snapshot, pki_files_of_host};
use crate::cluster::state::etcd::space::quota;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{ETCD_DRILL_DIR, ETCD_MANIFEST, ETCD_SNAPSHOT_DIR};
use crate::core::{Digest, StepNote};
use crate::host::{Answer, Probe, Script};

/// Long enough for a slow disk to write 8 GiB, the limit of etcd.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The same, and for etcd to start.
const DRILL_TIMEOUT: Duration = Duration::from_secs(1200);

pub(super) async fn save(ctx: &Context, host: &str) -> Result<()> {
    let attempted = "take a snapshot of etcd";
    let output = snapshot_script(ctx, host, Script::EtcdSnapshot, &[ETCD_SNAPSHOT_DIR], TIMEOUT, attempted).await?;
    let snapshot = status(&output.text()).map_err(|e| e.on(host))?;
    ctx.backup.saved.set(snapshot).map_err(|_| misplaced())
}

pub(super) async fn read_files(ctx: &Context, host: &str) -> Result<()> {
    let snapshot = ctx.backup.saved.get().ok_or_else(misplaced)?.clone();
    let server = ApiServer::on(ctx, host).await?.ok_or_else(|| {
        Error::failed("the host has no API server, so the version and the keys of the data are unknown")
            .on(host)
            .hint("run `provision apply`, then create the backup again")
    })?;
    let files = files(ctx, host, &Vec::from_iter(keys(ctx, host).await?.chain(server.encryption))).await?;
    let kubeadm_config = kubeadm_config(ctx, host).await?;

    // In an upgrade, another API server may be newer than this one, and may have written to etcd.
    let version = server.version.max(Configured::read(&kubeadm_config).version);
    let version = version.ok_or_else(|| Error::failed("failed to read the version of Kubernetes").on(host))?;
    archive(ctx, Part::Head { snapshot, version, files, kubeadm_config }).await
}

/// The CAs and the keys that the backup of this control plane needs.
async fn keys(ctx: &Context, host: &str) -> Result<impl Iterator<Item = Mounted>> {
    let paths: Vec<&str> = PKI_FILES.into_iter().chain([ETCD_MANIFEST]).collect();
    let probes: Vec<Probe> = paths.iter().map(|path| Probe::File((*path).into())).collect();
    let answers = ctx.host(host)?.probe(&probes).await?;

    let has =
        |path: &str| paths.iter().zip(&answers).any(|(other, answer)| *other == path && *answer != Answer::Absent);
    Ok(pki_files_of_host(&ctx.inventory, has)
        .into_iter()
        .map(|path| Mounted { path: path.into(), on_host: path.into() }))
}

pub(super) async fn copy(ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
    let snapshot = ctx.backup.saved.get().ok_or_else(misplaced)?;
    let (mut hash, mut done) = (Sha256::new(), 0);
    fetch(ctx, host, &format!("{ETCD_SNAPSHOT_DIR}/snapshot.db"), snapshot.size, |piece| {
        hash.update(&piece);
        done += piece.len() as u64;
        notes(StepNote::Bytes { done, total: snapshot.size });
        archive(ctx, Part::Data(piece))
    })
    .await?;
    if Digest::from_hash(hash.finalize().as_ref()) != snapshot.digest {
        return Err(Error::failed("the snapshot changed during the transfer")
            .on(host)
            .hint("run the command again; if it happens twice, check the network"));
    }
    Ok(())
}

pub(super) async fn upload(ctx: &Context, host: &str, action: &SendSnapshot, notes: Notes<'_>) -> Result<()> {
    let file = ctx.backup.to_drill.as_ref().ok_or_else(misplaced)?;
    let args = [ETCD_DRILL_DIR, &action.size.to_string()];
    ctx.script(host, Script::EtcdDrillSpace, &args, DRILL_TIMEOUT, "reserve disk space for the snapshot").await?;
    send(ctx, host, &action.path, file, notes).await
}

pub(super) async fn drill(ctx: &Context, host: &str, action: &DrillSnapshot) -> Result<()> {
    let args = [ETCD_DRILL_DIR, &action.path, action.digest.hex(), &quota(&ctx.inventory).to_string()];
    let attempted = "restore the snapshot into an etcd of its own";
    let output = snapshot_script(ctx, host, Script::EtcdDrill, &args, DRILL_TIMEOUT, attempted).await?;
    let drilled = Drilled::of_script(&output.text())
        .ok_or_else(|| Error::failed("the restored etcd reported neither revision nor keys").on(host))?;
    ctx.backup.drilled.set(drilled).map_err(|_| misplaced())
}

/// The error of a plan that `etcd snapshot` or `etcd drill` did not create.
pub(crate) fn misplaced() -> Error {
    Error::failed("internal error: the steps of a backup or a drill are incomplete or out of order")
}

async fn archive(ctx: &Context, part: Part) -> Result<()> {
    let archive = ctx.backup.archive.as_ref().ok_or_else(misplaced)?;
    archive.send(part).await.map_err(|_| Error::failed("failed to write the backup"))
}

async fn kubeadm_config(ctx: &Context, node: &str) -> Result<Vec<u8>> {
    let command =
        kubectl(["-n", "kube-system", "get", "configmap", "kubeadm-config", "-o", "json", "--request-timeout=20s"])
            .secret();
    Ok(ctx.must(node, command, "read kubeadm's configuration").await?.stdout)
}

/// Reads files of the node in one round trip.
/// The digest of a file that is too large for a probe differs from that of its content.
pub(crate) async fn files(ctx: &Context, node: &str, paths: &[Mounted]) -> Result<Vec<(String, Vec<u8>)>> {
    let probes: Vec<Probe> = paths.iter().map(|file| Probe::Content(file.on_host.clone())).collect();
    let answers = ctx.host(node)?.probe(&probes).await?;
    let mut all = Vec::new();
    for (Mounted { path, .. }, answer) in paths.iter().zip(answers) {
        let Answer::File(file) = answer else {
            return Err(Error::failed(format!("there is no {path}"))
                .on(node)
                .hint("copy it from another control plane: a restore needs it"));
        };
        let content = file.content.unwrap_or_default();
        if file.digest != Some(Digest::of(&content)) {
            return Err(Error::failed(format!("{path} was not read completely")).on(node));
        }
        all.push((path.clone(), content));
    }
    Ok(all)
}

/// Parses the output of the script on the node.
pub(crate) fn status(text: &str) -> Result<Snapshot> {
    let bad = || {
        let first: String = text.lines().next().unwrap_or_default().chars().take(200).collect();
        Error::failed(format!("failed to read the answer of `snapshot status`: {first:?}"))
    };
    let mut lines = text.lines();
    let json: Value = lines.next().and_then(|l| serde_json::from_str(l).ok()).ok_or_else(bad)?;
    let number = |key: &str| json.get(key).and_then(Value::as_u64).ok_or_else(bad);
    let size = lines.next().and_then(|l| l.parse().ok()).ok_or_else(bad)?;
    let digest = lines.next().and_then(|l| format!("sha256:{l}").parse().ok()).ok_or_else(bad)?;
    Ok(Snapshot { digest, size, revision: number("revision")?, keys: number("totalKey")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_status_is_parsed_from_node_output_and_incomplete_output_is_refused() -> Result<()> {
        let hex = Digest::of(b"x").hex().to_owned();
        let json = r#"{"hash":3375338965,"revision":685,"totalKey":697,"totalSize":1331200}"#;
        let found = status(&format!("{json}\n1331232\n{hex}\n"))?;
        assert_eq!((found.revision, found.keys, found.size, found.digest.hex()), (685, 697, 1_331_232, hex.as_str()));
        for bad in ["", json, "{}\n1\n", &format!("{json}\n1331232\n{}\n", &hex[1..]), &format!("{json}\nx\n{hex}\n")] {
            assert!(status(bad).is_err(), "{bad:?}");
        }
        Ok(())
    }
}
