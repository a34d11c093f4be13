//! Drills: a node restores a snapshot into an etcd that only the drill uses, and reads that one.

pub(super) mod command;

use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use crate::action::backup::execute::misplaced;
use crate::action::execute::Context;
use crate::action::execute::backup_data::BackupData;
use crate::backup::{DrillRecord, Drilled, Snapshot};
use crate::core::Digest;
use crate::core::error::{Context as _, Result};
use crate::core::node_paths::ETCD_DRILL_DIR;
use crate::core::output::{PUBLIC, Partial};
use crate::engine::{Cancel, Options, execute};
use crate::host::Command;
use crate::plan::{Plan, drill_plan};

/// Restores the snapshot in the file `path` of a node. The etcd that serves and its data are not used.
///
/// Errors: the snapshot cannot be restored or has no data of a cluster, or the host does not answer.
pub async fn drill(
    ctx: &Context,
    host: &str,
    path: &str,
    digest: &Digest,
    options: &Options,
    cancel: &Cancel,
) -> Result<Drilled> {
    run(ctx, &drill_plan(&ctx.inventory, host, path, digest, None), None, options, cancel).await
}

async fn run(
    ctx: &Context,
    plan: &Plan,
    to_drill: Option<File>,
    options: &Options,
    cancel: &Cancel,
) -> Result<Drilled> {
    let data = Arc::new(BackupData { to_drill, ..BackupData::default() });
    execute(ctx.for_backup(Arc::clone(&data)), plan, options, cancel.clone()).await?;
    data.drilled.get().cloned().ok_or_else(misplaced)
}

fn uploaded_snapshot() -> String {
    format!("{ETCD_DRILL_DIR}/snapshot.db")
}

/// The plan that [`drill_with`] executes.
#[must_use]
pub fn archive_drill_plan(ctx: &Context, host: &str, snapshot: &Snapshot) -> Plan {
    drill_plan(&ctx.inventory, host, &uploaded_snapshot(), &snapshot.digest, Some(snapshot.size))
}

/// Copies a snapshot to a node, restores it there like [`drill`], and removes it from the node in any case.
pub async fn drill_with(
    ctx: &Context,
    host: &str,
    (file, snapshot): (&File, &Snapshot),
    options: &Options,
    cancel: &Cancel,
) -> Result<Drilled> {
    let plan = archive_drill_plan(ctx, host, snapshot);
    let file = file.try_clone().context(|| "failed to open the snapshot of the backup".into())?;
    let result = run(ctx, &plan, Some(file), options, cancel).await;
    let clean = Command::new(["rm", "-f", "--", &uploaded_snapshot()]);
    let cleaned = ctx.must(host, clean, "remove the snapshot from the node").await;
    let drilled = result?;
    cleaned?;
    Ok(drilled)
}

/// Writes the result of a drill on this machine to the file `result`, and its metrics to a file in the directory `metrics`.
pub fn record_drill(result: &Path, metrics: &Path, record: &DrillRecord) -> Result<()> {
    let attempted = || format!("failed to create {}", metrics.display());
    let text = serde_json::to_string(record).context(|| "failed to write the result of the drill".into())?;
    write_public(result, &text)?;
    std::fs::create_dir_all(metrics).context(attempted)?;
    std::fs::set_permissions(metrics, Permissions::from_mode(0o755)).context(attempted)?;
    write_public(&metrics.join("provision_etcd_drill.prom"), &record.metrics())
}

/// Replaces a file, whole or not at all. Every user can read it, whatever the umask is: node_exporter is not root.
fn write_public(path: &Path, text: &str) -> Result<()> {
    let written = Partial::with(path, text.as_bytes(), PUBLIC).and_then(|partial| {
        partial.file().set_permissions(Permissions::from_mode(PUBLIC))?;
        partial.replace()
    });
    written.context(|| format!("failed to write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drill_metrics_file_is_readable_by_the_metrics_collector() -> Result<()> {
        let dir = tempfile::tempdir().context(|| "no directory".into())?;
        let (result, metrics) = (dir.path().join("etcd-drill.json"), dir.path().join("metrics"));
        for drilled in [Drilled::Proved { revision: 7, keys: 3 }, Drilled::failed("no data")] {
            let record = DrillRecord::after(None, "lab-20260101T000000Z.tar.age".into(), 9, drilled);
            record_drill(&result, &metrics, &record)?;
            let text = std::fs::read(&result).context(|| "no result".into())?;
            assert_eq!(DrillRecord::parse(&text), Some(record.clone()));
            let file = metrics.join("provision_etcd_drill.prom");
            assert_eq!(std::fs::read_to_string(&file).ok(), Some(record.metrics()));
            let mode = |path: &Path| std::fs::metadata(path).map(|m| m.permissions().mode() & 0o777).ok();
            assert_eq!((mode(&metrics), mode(&file)), (Some(0o755), Some(0o644)));
        }
        let names = std::fs::read_dir(&metrics).map(Iterator::count).ok();
        assert_eq!(names, Some(1), "no partial file stays");
        Ok(())
    }
}
