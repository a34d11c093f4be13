//! Adds blobs to a bundle during the build. Each blob is hashed once.

use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use super::write_error::Writing as _;
use crate::bundle::download::transfer::{Progress, busy, fetch_held};
use crate::bundle::store::verified_copy::damaged;
use crate::core::Digest;
use crate::core::blob::Blob;
use crate::core::error::{Context as _, Result};
use crate::core::hash::hash_file;
use crate::oci::http::WebRequest;

/// The number of bytes that are copied at once.
const STRIDE: usize = 1 << 20;

/// Downloads a blob into the cache and adds it to the incomplete bundle at `dir`. Returns its path there and its size
/// in bytes. The blob is hashed during a complete download. A blob from the cache or from a resumed download is hashed
/// when it is added.
pub(in crate::bundle) async fn fetch_into(
    dir: &Path,
    ask: &WebRequest<'_>,
    digest: &Digest,
    progress: &Progress<'_>,
) -> Result<(PathBuf, u64)> {
    // The lock is held until the blob is in the bundle, so that a blob that several images share is downloaded and
    // hashed once.
    let _busy = busy(digest).await;
    let (path, came) = fetch_held(ask, digest, progress).await?;
    place(dir, &path, digest, came).await
}

/// Adds a blob of the cache to the incomplete bundle at `dir`. Returns its path there and its size in bytes.
pub(in crate::bundle) async fn place_cached(dir: &Path, cached: &Path, digest: &Digest) -> Result<(PathBuf, u64)> {
    let _busy = busy(digest).await;
    place(dir, cached, digest, false).await
}

/// Adds a blob as a hard link, or as a copy where links are not possible. A link is safe because files of the cache are
/// never modified. With `hashed` set, the digest was verified before.
async fn place(dir: &Path, cached: &Path, digest: &Digest, hashed: bool) -> Result<(PathBuf, u64)> {
    let target = dir.join("blobs/sha256").join(digest.hex());
    let placing = || format!("failed to access {}", target.display());
    // The directory was empty when the build started, so this build added the file, for example for another image with
    // the same layer.
    if tokio::fs::try_exists(&target).await.context(placing)? {
        let size = tokio::fs::metadata(&target).await.context(placing)?.len();
        return Ok((target, size));
    }
    let found = if tokio::fs::hard_link(cached, &target).await.is_ok() {
        // Hash the link itself, because the file in the cache may have been replaced since.
        if hashed { None } else { Some(hash_file(&target).await?) }
    } else {
        let (from, dir, to) = (cached.to_owned(), dir.to_owned(), target.clone());
        let copied = tokio::task::spawn_blocking(move || copy(&from, &dir, &to, hashed));
        copied.await.context(|| format!("failed to write {}", target.display()))??
    };
    if let Some(found) = found.filter(|found| found != digest) {
        let _ = tokio::fs::remove_file(&target).await;
        return Err(damaged(cached, digest, &found));
    }
    let size = tokio::fs::metadata(&target).await.context(placing)?.len();
    Ok((target, size))
}

/// Copies a file, and returns its digest unless `hashed` is set. Blocks.
fn copy(from: &Path, dir: &Path, to: &Path, hashed: bool) -> Result<Option<Digest>> {
    let blob = Blob::of_file(from)?;
    let size = Some(blob.size());
    let mut beside = beside(dir).writing(to, size)?;
    let (mut reader, mut hasher, mut buffer) = (blob.reader(), Sha256::new(), vec![0; STRIDE]);
    loop {
        let read = reader.read(&mut buffer).context(|| format!("failed to read {}", from.display()))?;
        if read == 0 {
            break;
        }
        if !hashed {
            hasher.update(&buffer[..read]);
        }
        beside.write_all(&buffer[..read]).writing(to, size)?;
    }
    beside.persist(to).map_err(|e| e.error).writing(to, size)?;
    Ok((!hashed).then(|| Digest::from_hash(hasher.finalize().as_ref())))
}

/// Writes a small generated blob. It is written to a temporary file and renamed: an existing file may be a hard link to
/// the cache, which must not be modified.
pub(in crate::bundle) async fn write_blob(dir: &Path, bytes: &[u8]) -> Result<Digest> {
    let digest = Digest::of(bytes);
    let (to, dir, bytes) = (dir.join("blobs/sha256").join(digest.hex()), dir.to_owned(), bytes.to_owned());
    let writing = || format!("failed to write the blob {digest}");
    let written = tokio::task::spawn_blocking(move || {
        let size = Some(bytes.len() as u64);
        let mut beside = beside(&dir).writing(&to, size)?;
        beside.write_all(&bytes).writing(&to, size)?;
        beside.persist(&to).map_err(|e| e.error).writing(&to, size)
    });
    written.await.context(writing)??;
    Ok(digest)
}

fn beside(dir: &Path) -> std::io::Result<tempfile::NamedTempFile> {
    // Other users read bundles.
    tempfile::Builder::new().permissions(std::fs::Permissions::from_mode(0o644)).tempfile_in(dir)
}
