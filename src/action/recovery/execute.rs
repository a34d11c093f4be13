//! Reads the copies of a recovery from their hosts.

use std::fs::File;

use crate::action::backup::execute::{files, status};
use crate::action::backup::running::Mounted;
use crate::action::execute::{Context, content, fetch_to_file};
use crate::backup::{Snapshot, pki_files};
use crate::core::error::Result;
use crate::core::node_paths::{KUBERNETES_DIR, RECOVERY_DIR};

/// Transfers the copy of [`super::CopyEtcdData`] to an unnamed file. The host that restores it verifies its digest.
pub(crate) async fn fetch_data(ctx: &Context, host: &str) -> Result<(Snapshot, File)> {
    let printed = content(ctx, host, &format!("{RECOVERY_DIR}/status")).await?.unwrap_or_default();
    let snapshot = status(&printed).map_err(|error| error.on(host))?;

    let file = fetch_to_file(ctx, host, &format!("{RECOVERY_DIR}/snapshot.db"), snapshot.size).await?;
    Ok((snapshot, file))
}

/// Reads the copies of [`super::CopyKeys`], each with the path of its original.
pub(crate) async fn fetch_keys(ctx: &Context, host: &str) -> Result<Vec<(String, Vec<u8>)>> {
    let copy = |path: &str| Mounted { path: path.into(), on_host: path.replacen(KUBERNETES_DIR, RECOVERY_DIR, 1) };
    files(ctx, host, &pki_files(&ctx.inventory).into_iter().map(copy).collect::<Vec<_>>()).await
}
