//! Transfers large secret files from and to a host in pieces. Neither side has more than one piece in memory, and the content is
//! neither shown nor recorded.

use std::fs::File;
use std::io::{Read, Seek as _, SeekFrom, Write as _};
use std::time::Duration;

use super::context::Context;
use crate::action::Notes;
use crate::core::StepNote;
use crate::core::error::{Context as _, Error, Result};
use crate::host::{Command, Script};

/// The bytes that one command transfers.
const PIECE: u64 = 16 << 20;
/// The time for one piece over the slowest link, 64 KiB/s, plus one minute.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60 + 256);

/// Reads `size` bytes of a file on the host and passes each piece to `take`.
pub(crate) async fn fetch<F: Future<Output = Result<()>>>(
    ctx: &Context,
    host: &str,
    path: &str,
    size: u64,
    mut take: impl FnMut(Vec<u8>) -> F,
) -> Result<()> {
    let mut done: u64 = 0;
    while done < size {
        let command =
            Command::script(Script::ReadPiece, &[path, &(done >> 20).to_string(), &PIECE.to_string()]).secret();
        let piece = ctx.must(host, command.timeout(PIECE_TIMEOUT), &format!("read {path}")).await?.stdout;
        if piece.is_empty() || done + piece.len() as u64 > size {
            return Err(Error::failed(format!("{path} changed its size while it was read")).on(host));
        }
        done += piece.len() as u64;
        take(piece).await?;
    }
    Ok(())
}

/// Reads `size` bytes of a file on the host into an unnamed temporary file.
pub(crate) async fn fetch_to_file(ctx: &Context, host: &str, path: &str, size: u64) -> Result<File> {
    let attempted = || format!("failed to write {path} of {host} to a temporary file");
    let mut file = tempfile::tempfile().context(attempted)?;
    fetch(ctx, host, path, size, |piece| std::future::ready(file.write_all(&piece).context(attempted))).await?;
    Ok(file)
}

/// Writes the content of `from` to a file on the host that only root can read. The caller verifies its digest there.
pub(crate) async fn send(ctx: &Context, host: &str, path: &str, mut from: &File, notes: Notes<'_>) -> Result<()> {
    let reading = || format!("failed to read the content for {path}");
    let total = from.metadata().context(reading)?.len();
    from.seek(SeekFrom::Start(0)).context(reading)?;
    let (mut turn, mut done) = ("first", 0);
    loop {
        let mut piece = Vec::new();
        done += from.take(PIECE).read_to_end(&mut piece).context(reading)? as u64;
        if piece.is_empty() && turn != "first" {
            return Ok(());
        }
        let command = Command::script(Script::Append, &[path, turn]).stdin(piece).timeout(PIECE_TIMEOUT);
        ctx.must(host, command, &format!("write {path}")).await?;
        notes(StepNote::Bytes { done, total });
        turn = "next";
    }
}
