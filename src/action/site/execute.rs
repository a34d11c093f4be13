//! Places and removes the site's files.

use std::time::Duration;

use crate::action::drain::availability;
use crate::action::execute::Context;
use crate::action::settings::execute::{ready, ready_again};
use crate::action::{FileContent, Notes, PlaceFile, blob_path};
use crate::cluster::state::placed::{placed, record};
use crate::core::error::{Kind, Result};
use crate::core::node_paths::{SITE_RECORDS, SITE_STAGE};
use crate::host::{Probe, Script};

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
    let args =
        [&file.path, &record(&file.path), unit, run, &source, digest, &file.owner, &format!("{:04o}", file.mode)];
    let placed = ctx.script(host, Script::PlaceFile, &args, TIMEOUT, &format!("write {}", file.path)).await;
    placed
        .map(drop)
        .map_err(|e| e.hint("correct the file, its owner, command or unit in the inventory, and run apply again"))
}

pub(super) async fn remove(ctx: &Context, host: &str, path: &str) -> Result<()> {
    let record = record(path);
    let hint =
        format!("repair the cause and run apply again; without {record} on the host, provision forgets the file");
    let removed =
        ctx.script(host, Script::RemovePlacedFile, &[path, &record], TIMEOUT, &format!("remove {path}")).await;
    removed.map(drop).map_err(|e| e.hint(hint))
}

/// Removes all files of the site from a host that is reset. A command or a unit that fails does not stop this.
pub(crate) async fn remove_all(ctx: &Context, host: &str) -> Result<()> {
    for path in placed(&ctx.probe(host, Probe::Dir(SITE_RECORDS.into())).await?).keys().rev() {
        match remove(ctx, host, path).await {
            Err(error) if error.kind() != Kind::Failed => return Err(error),
            _ => {}
        }
    }
    Ok(())
}
