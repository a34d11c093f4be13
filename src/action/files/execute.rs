//! Writes files and blocks in files, and installs files from the content store.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::action::execute::context::Context;
use crate::action::{InstallBlob, Notes, PutBlob, RemoveOtherFiles, UnpackBlob, WriteBlock, blob_path};
use crate::cluster::state::with_block;
use crate::core::StepNote;
use crate::core::error::{Error, Result};
use crate::host::{Answer, Command, Probe, Script};

/// The time limit to hash and copy the largest blob.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Writes a file that belongs to root.
pub(crate) async fn write(ctx: &Context, host: &str, path: &str, content: &str, mode: u32) -> Result<()> {
    ctx.write(host, path, content.as_bytes(), mode).await
}

pub(crate) async fn remove(ctx: &Context, host: &str, path: &str) -> Result<()> {
    ctx.must(host, Command::new(["rm", "-f", "--", path]), &format!("remove {path}")).await.map(drop)
}

pub(crate) async fn remove_others(ctx: &Context, host: &str, action: &RemoveOtherFiles) -> Result<()> {
    let listed = ctx.probe(host, Probe::Dir(action.dir.clone())).await?;
    let unknown = || Error::failed(format!("failed to list {}", action.dir)).on(host);
    for path in action.others(&listed).ok_or_else(unknown)? {
        remove(ctx, host, &path).await?;
    }
    Ok(())
}

pub(crate) async fn write_block(ctx: &Context, host: &str, action: &WriteBlock) -> Result<()> {
    let WriteBlock { path, marker, lines } = action;
    let (old, mode) = match ctx.probe(host, Probe::Content(path.into())).await? {
        Answer::File(file) => {
            let content =
                file.content.ok_or_else(|| Error::failed(format!("{path} is not a regular file")).on(host))?;
            let text = String::from_utf8(content)
                .map_err(|e| Error::failed(format!("{path} is not UTF-8 text; it is unchanged")).on(host).source(e))?;
            (text, file.mode)
        }
        _ => (String::new(), 0o644),
    };
    write(ctx, host, path, &with_block(&old, marker, lines), mode).await
}

/// Sends a blob over SSH.
pub(crate) async fn upload(ctx: &Context, host: &str, action: &PutBlob, notes: Notes<'_>) -> Result<()> {
    let PutBlob { digest, size, .. } = action;
    let done = AtomicU64::new(0);
    let sent = |bytes: u64| {
        let done = done.fetch_add(bytes, Ordering::Relaxed) + bytes;
        notes(StepNote::Bytes { done, total: *size });
    };
    ctx.host(host)?.put_blob(&(ctx.blob)(digest)?, digest, *size, &sent).await
}

pub(crate) async fn install(ctx: &Context, host: &str, action: &InstallBlob) -> Result<()> {
    let InstallBlob { digest, path, mode } = action;
    // A running binary cannot be overwritten, but another file can be renamed to its path.
    let mode = format!("{mode:04o}");
    let args = [&blob_path(digest), digest.hex(), path, mode.as_str()];
    ctx.script(host, Script::Install, &args, INSTALL_TIMEOUT, &format!("install {path}"))
        .await
        .map(drop)
        .map_err(|e| e.hint("run apply again: it sends a damaged blob again; if the disk is full, free space first"))
}

pub(crate) async fn unpack(ctx: &Context, host: &str, action: &UnpackBlob) -> Result<()> {
    let UnpackBlob { digest, members } = action;
    let mut args = vec![blob_path(digest), digest.hex().to_owned()];
    for m in members {
        args.extend([m.member.clone(), m.path.clone(), m.digest.hex().to_owned(), format!("{:04o}", m.mode)]);
    }
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    ctx.script(host, Script::Unpack, &args, INSTALL_TIMEOUT, "unpack an archive")
        .await
        .map(drop)
        .map_err(|e| e.hint("run apply again: it sends a damaged blob again; if the disk is full, free space first"))
}
