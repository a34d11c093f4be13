//! Places and removes the site's files.

use std::time::Duration;

use crate::action::drain::availability;
use crate::action::execute::Context;
use crate::action::settings::execute::{ready, ready_again};
use crate::action::{FileContent, Notes, PlaceFile, blob_path};
use crate::cluster::state::files::placed::{placed, record};
use crate::core::StepNote;
use crate::core::error::{Kind, Result};
use crate::core::node_paths::{SITE_RECORDS, SITE_STAGE};
use crate::host::{Command, ExitState, Output, Probe, Script};

/// A command and a restart, and both again after a failure.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Makes a change. With `through`, all that was ready on the node has to be ready again.
pub(super) async fn watched(
    ctx: &Context,
    host: &str,
    through: Option<&str>,
    notes: Notes<'_>,
    change: impl Future<Output = Result<()>>,
) -> Result<()> {
    let Some(through) = through else { return change.await };
    availability::others_are_healthy(ctx, host).await?;
    let served = ready(ctx, through, host).await?;
    change.await?;
    ready_again(ctx, (through, host), &served, ctx.inventory.upgrade.gate_timeout_s, "its file changed", notes)
        .await
        .map_err(|e| e.hint("correct the file in the inventory and run apply again; no further node was changed"))
}

pub(super) async fn place(ctx: &Context, host: &str, file: &PlaceFile) -> Result<()> {
    let (source, digest) = match &file.content {
        FileContent::Blob(digest) => (blob_path(digest), digest.hex()),
        FileContent::Text(text) => {
            ctx.write(host, SITE_STAGE, text.as_bytes(), 0o600).await.map(|()| (SITE_STAGE.into(), ""))?
        }
        FileContent::Secret(text) => ctx
            .write_secret(host, SITE_STAGE, text.expose().as_bytes(), 0o600)
            .await
            .map(|()| (SITE_STAGE.into(), ""))?,
    };
    let [unit, run] = [&file.restart, &file.run].map(|text| text.as_deref().unwrap_or_default());
    let args: [&str; _] = [
        &format!("path={}", file.path),
        &format!("record={}", record(&file.path)),
        &format!("unit={unit}"),
        &format!("run={run}"),
        &format!("from={source}"),
        &format!("digest={digest}"),
        &format!("owner={}", file.owner),
        &format!("mode={:04o}", file.mode),
    ];
    let placed = ctx.script(host, Script::PlaceFile, &args, TIMEOUT, &format!("write {}", file.path)).await;
    placed
        .map(drop)
        .map_err(|e| e.hint("correct the file, its owner, command or unit in the inventory, and run apply again"))
}

fn removal(path: &str) -> Command {
    Command::script(Script::RemovePlacedFile, &[&format!("path={path}"), &format!("record={}", record(path))])
        .timeout(TIMEOUT)
}

fn has_line(output: &Output, line: &str) -> bool {
    output.text().lines().any(|printed| printed == line)
}

pub(super) async fn remove(ctx: &Context, host: &str, path: &str, notes: Notes<'_>) -> Result<()> {
    let record = record(path);
    let hint =
        format!("repair the cause and run apply again; without {record} on the host, provision forgets the file");
    let output = ctx.must(host, removal(path), &format!("remove {path}")).await.map_err(|e| e.hint(hint))?;
    if has_line(&output, "command failed") {
        notes(StepNote::Text(format!(
            "{path} is removed, but its command failed without it; its effect may last until {host} reboots"
        )));
    }
    Ok(())
}

/// Removes all files of the site from a host that is reset. A command or a unit that fails does not stop this.
///
/// Errors: a file that the host had may not be restored. The reset must not continue, because it deletes the only copy.
pub(crate) async fn remove_all(ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
    for path in placed(&ctx.probe(host, Probe::Dir(SITE_RECORDS.into())).await?).keys().rev() {
        let command = removal(path);
        let output = ctx.run(host, &command).await?;
        let is_restored = has_line(&output, "restored");
        let has_timed_out = matches!(output.exit, ExitState::TimedOut(_));
        match output.check(host, &command, &format!("remove or restore {path}")) {
            Ok(_) => {}
            Err(error) if is_restored && error.kind() == Kind::Failed => {
                notes(StepNote::Text(format!("{path} is as before, but its command or its unit failed")));
            }
            Err(error) => {
                let copy = format!("the file that the host had, if any, is kept as {},before", record(path));
                let repair = match has_timed_out {
                    true => {
                        format!("if its command or unit hangs, check {path} and delete {} on the host", record(path))
                    }
                    false => format!("make {path} writable"),
                };
                return Err(error.hint(format!("{repair}, and run the same command again; {copy}")));
            }
        }
    }
    Ok(())
}
