//! Writes a backup: a snapshot of a stacked etcd, and the other files of the node that are needed to restore a cluster.

use std::io::Write;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::step;
use crate::action::encryption::execute::mounted;
use crate::action::execute::{Context, fetch, kubectl, snapshot_script};
use crate::backup::{
    BACKUP_FORMAT, BackupManifest, ENCRYPTION_CONFIG, KUBEADM_CONFIG, Kept, PKI_FILES, SNAPSHOT, Snapshot, Writer,
    entry_name,
};
use crate::cluster::kubeadm::etcd_health;
use crate::cluster::rotation::{ENCRYPTION_KEY, continue_with, unfinished};
use crate::cluster::state::etcd_probe;
use crate::core::Digest;
use crate::core::error::{Error, Kind, Result};
use crate::core::node_paths::{ETCD_SNAPSHOT_DIR, ROTATIONS};
use crate::engine::Cancel;
use crate::host::{Answer, Command, Probe, Script};
use crate::inventory::Node;

const GROUP: &str = "snapshot";
/// Long enough for a slow disk to write 8 GiB, the limit of etcd.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The first of these control planes whose etcd member is healthy, and the endpoints of the members that are not.
/// `None` when no member is healthy.
pub async fn healthy_member(ctx: &Context, control_planes: &[Node]) -> Result<Option<(Node, Vec<String>)>> {
    for node in control_planes {
        if !ctx.hosts.contains_key(&node.name) {
            continue;
        }
        let Answer::Shell { code: 0, stdout, .. } = ctx.ask(&node.name, etcd_probe()).await? else { continue };
        let health = stdout.lines().nth(1).and_then(|l| etcd_health(l).ok()).unwrap_or_default();
        let own = std::net::SocketAddr::new(node.address, 2379).to_string();
        if health.iter().any(|h| h.healthy && h.endpoint.ends_with(&format!("//{own}"))) {
            let ill = health.into_iter().filter(|h| !h.healthy).map(|h| h.endpoint).collect();
            return Ok(Some((node.clone(), ill)));
        }
    }
    Ok(None)
}

/// Takes a snapshot on `node` and writes the backup. The files of the snapshot are removed from the node in any case,
/// also after a failure or an interruption.
pub async fn take<W: Write>(
    ctx: &Context,
    node: &str,
    at: DateTime<Utc>,
    writer: &mut Writer<W>,
    cancel: &Cancel,
) -> Result<BackupManifest> {
    let manifest = take_and_keep(ctx, node, at, writer, cancel).await?;
    remove_snapshot(ctx, node).await?;
    Ok(manifest)
}

/// Like [`take`], but a successful snapshot stays on the node for a drill, until [`remove_snapshot`].
pub async fn take_and_keep<W: Write>(
    ctx: &Context,
    node: &str,
    at: DateTime<Utc>,
    writer: &mut Writer<W>,
    cancel: &Cancel,
) -> Result<BackupManifest> {
    let result = tokio::select! {
        biased;
        () = cancel.requested() => Err(Error::new(Kind::Interrupted, "interrupted; no backup was written")),
        result = taken(ctx, node, at, writer) => result,
    };
    if result.is_err() {
        // The first error is the one to report.
        let _ = remove_snapshot(ctx, node).await;
    }
    result
}

/// Removes the files of a snapshot from the node.
pub async fn remove_snapshot(ctx: &Context, node: &str) -> Result<()> {
    let clean = Command::new(["rm", "-rf", "--", ETCD_SNAPSHOT_DIR]);
    ctx.must(node, clean, "remove the snapshot from the node").await.map(drop)
}

async fn taken<W: Write>(
    ctx: &Context,
    node: &str,
    at: DateTime<Utc>,
    writer: &mut Writer<W>,
) -> Result<BackupManifest> {
    let (dir, begun) = ROTATIONS.rsplit_once('/').unwrap_or_default();
    if let Answer::Dir(names) = ctx.ask(node, Probe::Dir(dir.into())).await?
        && let Some(name) = names.iter().find_map(|n| n.strip_prefix(begun))
    {
        // A controller manager does not start when the file of its CA contains two CAs. An encryption configuration with
        // two keys is not that of the inventory.
        let why = match name {
            ENCRYPTION_KEY => format!("{}: a backup would not have the key of the inventory", unfinished(name)),
            _ => "the rotation of a CA has not ended: a backup with both CAs cannot be restored".into(),
        };
        return Err(Error::refused(why)
            .on(node)
            .hint(format!("run `{}` to its end, then run this command again", continue_with(name))));
    }
    let attempted = "take a snapshot of etcd";
    let taking = snapshot_script(ctx, node, Script::EtcdSnapshot, &[ETCD_SNAPSHOT_DIR], TIMEOUT, attempted);
    let said = step(ctx, GROUP, node, "take a snapshot and verify it", taking).await?;
    let snapshot = status(&said.text()).map_err(|e| e.on(node))?;
    let mut paths: Vec<(String, String)> = PKI_FILES.map(|p| (p.to_owned(), p.to_owned())).into();
    if let Some(path) = ctx.inventory.apiserver.extra_args.get(ENCRYPTION_CONFIG) {
        paths.push((path.clone(), mounted(ctx, node, path).await?));
    }
    let files = step(ctx, GROUP, node, "read the CAs", files(ctx, node, &paths)).await?;
    let config = step(ctx, GROUP, node, "read kubeadm's configuration", kubeadm_config(ctx, node)).await?;

    let manifest = BackupManifest {
        format_version: BACKUP_FORMAT,
        cluster: ctx.inventory.cluster.name.clone(),
        kubernetes: ctx.inventory.cluster.version.clone(),
        taken_at: at.to_rfc3339_opts(SecondsFormat::Secs, true),
        node: node.to_owned(),
        snapshot,
        files: files.iter().map(|(path, content)| Kept { path: path.clone(), digest: Digest::of(content) }).collect(),
    };
    let mtime = u64::try_from(at.timestamp()).unwrap_or(0);
    writer.manifest(&manifest, mtime)?;
    for (path, content) in &files {
        writer.whole(&entry_name(path), content, mtime)?;
    }
    writer.whole(KUBEADM_CONFIG, &config, mtime)?;
    writer.entry(SNAPSHOT, manifest.snapshot.size, mtime)?;
    let mut hash = Sha256::new();
    let path = format!("{ETCD_SNAPSHOT_DIR}/snapshot.db");
    let copying = fetch(ctx, node, &path, manifest.snapshot.size, |piece| {
        hash.update(piece);
        writer.data(piece)
    });
    step(ctx, GROUP, node, "copy the snapshot off the node", copying).await?;
    if Digest::from_hash(hash.finalize().as_ref()) != manifest.snapshot.digest {
        return Err(Error::failed("the snapshot changed during the transfer")
            .on(node)
            .hint("run the command again; if it happens twice, check the network"));
    }
    Ok(manifest)
}

async fn kubeadm_config(ctx: &Context, node: &str) -> Result<Vec<u8>> {
    let command =
        kubectl(["-n", "kube-system", "get", "configmap", "kubeadm-config", "-o", "json", "--request-timeout=20s"])
            .secret();
    Ok(ctx.must(node, command, "read kubeadm's configuration").await?.stdout)
}

/// Reads files of the node in one round trip, each given by its path in the backup and its path on the node. The digest of a file that is too large for a probe differs from that of
/// its content.
async fn files(ctx: &Context, node: &str, paths: &[(String, String)]) -> Result<Vec<(String, Vec<u8>)>> {
    let probes: Vec<Probe> = paths.iter().map(|(_, on_node)| Probe::Content(on_node.clone())).collect();
    let answers = ctx.host(node)?.probe(&probes).await?;
    let mut all = Vec::new();
    for ((path, _), answer) in paths.iter().zip(answers) {
        let Answer::File(file) = answer else {
            return Err(Error::failed(format!("there is no {path}"))
                .on(node)
                .hint("a cluster whose CA keys are kept elsewhere cannot be rebuilt from a backup alone"));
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
fn status(text: &str) -> Result<Snapshot> {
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
