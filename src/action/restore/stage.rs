//! Proves the snapshot of a restore, and creates the data of each member from it.

use std::time::Duration;

use super::execute::source;
use crate::action::execute::backup_data::{Proved, Rewritten};
use crate::action::execute::{Context, RestoreSource, fetch_to_file, send, snapshot_script};
use crate::action::{Notes, StageSnapshot};
use crate::backup::ENCRYPTION_CONFIG;
use crate::cluster::state::etcd::running_pods::{EXACT_HINT, key_prefix};
use crate::cluster::state::etcd::space::quota;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{ETCD_RESTORE_DIR, RUNNING_PODS};
use crate::core::{Digest, StepNote};
use crate::host::{Command, Script};

/// Long enough for a slow disk to write 8 GiB, the limit of etcd.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The same, and for the temporary etcd to rewrite them.
const PROOF_TIMEOUT: Duration = Duration::from_secs(1800);
/// More revisions than an etcd creates in a second.
const REVISIONS_PER_SECOND: i64 = 10_000;

fn snapshot_path() -> String {
    format!("{ETCD_RESTORE_DIR}/snapshot.db")
}

pub(super) async fn stage(ctx: &Context, host: &str, action: &StageSnapshot, notes: Notes<'_>) -> Result<()> {
    let RestoreSource { backup, snapshot } = source(ctx)?;
    let encryption = ctx.inventory.apiserver.extra_args.get(ENCRYPTION_CONFIG);
    backup.manifest.holds_only_known_files(encryption.map(String::as_str))?;

    let make = Command::new(["mkdir", "-p", "-m", "0700", "--", ETCD_RESTORE_DIR]);
    ctx.must(host, make, "create a directory for the snapshot").await?;
    let rewritten = ctx.proved.get().and_then(|proved| proved.rewritten.as_ref());
    send(ctx, host, &snapshot_path(), rewritten.map_or(snapshot, |rewritten| &rewritten.file), notes).await?;

    let original = action.snapshot.as_ref().unwrap_or(&backup.manifest.snapshot.digest);
    let proved = ctx.proved.get_or_try_init(|| prove(ctx, host, original, action.keeps_pods, notes)).await?;
    let digest = proved.rewritten.as_ref().map_or(original, |rewritten| &rewritten.digest);

    let members = action.cluster.as_ref().map(|cluster| cluster.members.join(",")).unwrap_or_default();
    let token = action.cluster.as_ref().map_or("", |cluster| &cluster.token);
    let args = [ETCD_RESTORE_DIR, host, &action.peer, digest.hex(), &members, token, &proved.revision.to_string()];
    snapshot_script(ctx, host, Script::EtcdStage, &args, TIMEOUT, "restore the snapshot").await.map(drop)
}

async fn prove(ctx: &Context, host: &str, digest: &Digest, keeps_pods: bool, notes: Notes<'_>) -> Result<Proved> {
    let prefix = key_prefix(&ctx.inventory);
    let running_pods = if keeps_pods { RUNNING_PODS } else { "" };
    let args = [ETCD_RESTORE_DIR, digest.hex(), &prefix, &quota(&ctx.inventory).to_string(), running_pods];
    let attempted = "start a cluster from the snapshot";
    let output = snapshot_script(ctx, host, Script::EtcdProve, &args, PROOF_TIMEOUT, attempted).await;
    let hint = "the control planes still have their data: remove the cause, or use another backup or member";
    let printed = output.map_err(|error| error.hint(hint))?.text();

    let value = |key: &str| printed.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    let unreadable = || Error::failed("failed to read the result of the test of the snapshot").on(host);
    notes(StepNote::Text(if value("skipped").is_some() {
        "Warning: the archive of etcd in the bundle lacks the program etcd, so no write was tested".into()
    } else {
        let keys: u64 = value("keys").and_then(|keys| keys.parse().ok()).ok_or_else(unreadable)?;
        format!("the snapshot has {keys} keys of Kubernetes, and accepts a write")
    }));

    if keeps_pods {
        let count: u64 = value("running").and_then(|count| count.parse().ok()).ok_or_else(|| {
            let cause = if value("skipped").is_some() {
                "the bundle lacks the program etcd"
            } else {
                "etcd does not answer, or has one of them encrypted"
            };
            Error::failed(format!("failed to copy the running pods into the snapshot: {cause}"))
                .on(host)
                .hint(EXACT_HINT)
        })?;
        notes(StepNote::Text(format!("it now has the {count} pods, ReplicaSets and EndpointSlices that run")));
    }
    if value("freed").is_some() {
        notes(StepNote::Text(
            "Warning: the data filled the quota of etcd, so its history and the alarm NOSPACE were removed".into(),
        ));
    }

    let revision = chrono::Utc::now().timestamp().saturating_mul(REVISIONS_PER_SECOND);
    let Some(hex) = value("sha256") else { return Ok(Proved { rewritten: None, revision }) };
    let digest = format!("sha256:{hex}").parse().map_err(|_| unreadable())?;
    let size = value("size").and_then(|size| size.parse().ok()).ok_or_else(unreadable)?;

    let file = fetch_to_file(ctx, host, &snapshot_path(), size).await?;
    Ok(Proved { rewritten: Some(Rewritten { file, digest }), revision })
}
