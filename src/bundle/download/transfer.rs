//! Downloads into a content-addressed cache. Downloads are streamed, hashed while they are written, resumed and
//! retried.

use std::fs::TryLockError;
use std::io::Read;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use reqwest::StatusCode;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{Mutex, MutexGuard};

use super::cache::cache_dir;
use crate::bundle::build::write_error::Writing as _;
use crate::bundle::store::verified_copy::hash_copy;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::oci::http::{Attempts, Failure, Pieces, WebRequest};

/// The directory of the blobs in the cache.
fn blob_dir() -> PathBuf {
    cache_dir().join("blobs/sha256")
}

/// The path of a blob in the cache.
pub(in crate::bundle) fn cached(digest: &Digest) -> PathBuf {
    blob_dir().join(digest.hex())
}

/// Copies data that is not downloaded into the cache, and returns its digest. Blocks.
pub(in crate::bundle) fn into_cache(from: &mut impl Read) -> Result<Digest> {
    keep_in(&blob_dir(), from)
}

fn keep_in(dir: &Path, from: &mut impl Read) -> Result<Digest> {
    std::fs::create_dir_all(dir).writing(dir, None)?;
    // Bundles have hard links to the files of the cache, and other users read bundles.
    let readable = std::fs::Permissions::from_mode(0o644);
    // The name is random, because processes in two containers that share a cache may have the same process id.
    let mut partial =
        tempfile::Builder::new().suffix(".partial").permissions(readable).tempfile_in(dir).writing(dir, None)?;
    let digest = hash_copy(from, partial.as_file_mut()).writing(dir, None)?;
    partial.as_file().sync_all().writing(dir, None)?;
    let target = dir.join(digest.hex());
    partial.persist(&target).map_err(|e| e.error).writing(&target, None)?;
    Ok(digest)
}

/// Downloads the blob that `ask` requests into the cache and returns its path. A blob that the cache has is not
/// downloaded and not hashed again: the caller has to hash it before use.
///
/// Errors (`Invalid`): the blob is larger than `ask` allows, or has another digest.
pub(in crate::bundle) async fn fetch(
    ask: &WebRequest<'_>,
    digest: &Digest,
    progress: &Progress<'_>,
) -> Result<PathBuf> {
    let _busy = busy(digest).await;
    Ok(fetch_held(ask, digest, progress).await?.0)
}

/// Called with the bytes received so far and the expected total.
pub(in crate::bundle) type Progress<'a> = dyn Fn(u64, u64) + Send + Sync + 'a;

/// Like [`fetch`], for a caller that holds the lock of [`busy`]. Also returns whether this call downloaded the complete
/// file and hashed it: then the caller does not have to hash it.
pub(in crate::bundle) async fn fetch_held(
    ask: &WebRequest<'_>,
    digest: &Digest,
    progress: &Progress<'_>,
) -> Result<(PathBuf, bool)> {
    let target = cached(digest);
    if tokio::fs::try_exists(&target).await.unwrap_or(false) {
        return Ok((target, false));
    }
    let place = cache_dir().join("partial").join(digest.hex());
    for dir in [&place, &target].into_iter().filter_map(|p| p.parent()) {
        tokio::fs::create_dir_all(dir).await.writing(dir, None)?;
    }
    let _alone = alone(digest).await?;
    // Another process may have fetched the blob before this one got the lock.
    if tokio::fs::try_exists(&target).await.unwrap_or(false) {
        return Ok((target, false));
    }
    let (mut attempts, mut wrong) = (Attempts::default(), 0);
    while attempts.next().await {
        let mut partial = Partial::open(&place).await?;
        match once(ask, &mut partial, progress).await {
            Ok(()) if partial.digest() == *digest => {
                partial.put(&target).await?;
                return Ok((target, !partial.resumed));
            }
            Ok(()) => {
                // The first part of a resumed download may be from another version of the file, so only a download from
                // the start proves that the server's file is wrong.
                let found = partial.digest();
                let _ = tokio::fs::remove_file(&place).await;
                let error = Error::invalid(format!("{} hashes to {found}, expected {digest}", ask.url)).hint(
                    "nothing of it was kept; upstream changed the file after it was locked, or a proxy or mirror alters it",
                );
                wrong += 1;
                let again = wrong < 2;
                attempts.failed(Failure { error, passing: again, after: None })?;
            }
            Err(failure) => attempts.failed(failure)?,
        }
    }
    Err(attempts.over(&ask.url))
}

/// The locks of partial files, one for each first byte of a digest: only one task at a time writes a partial file.
static BUSY: [Mutex<()>; 256] = [const { Mutex::const_new(()) }; 256];

/// Locks a blob within this process. Images share layers and are fetched in parallel: the second task waits, and then
/// finds the layer in the cache.
pub(in crate::bundle) async fn busy(digest: &Digest) -> MutexGuard<'static, ()> {
    BUSY[first_byte(digest)].lock().await
}

/// Locks a blob between processes that share the cache, until the returned file is dropped or the process ends.
///
/// The lock is polled: a thread that blocks in the kernel would prevent the end of this process.
async fn alone(digest: &Digest) -> Result<std::fs::File> {
    let dir = cache_dir().join("locks");
    tokio::fs::create_dir_all(&dir).await.writing(&dir, None)?;
    // Lock files are never deleted: another process would create a new file and lock that one.
    let path = dir.join(format!("{:02x}", first_byte(digest)));
    let mut options = std::fs::OpenOptions::new();
    let file = options.write(true).create(true).truncate(false).open(&path).writing(&path, None)?;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(100)).await,
            Err(TryLockError::Error(error)) => {
                return Err(Error::failed(format!("failed to lock {}", path.display()))
                    .source(error)
                    .hint("set PROVISION_CACHE to a directory on a file system that supports file locks"));
            }
        }
    }
}

fn first_byte(digest: &Digest) -> usize {
    // A digest is 64 hexadecimal digits.
    usize::from_str_radix(&digest.hex()[..2], 16).unwrap_or(0)
}

/// An incomplete download. All operations use the same open file, so a file that another program puts at its path is
/// never hashed or used.
struct Partial {
    place: PathBuf,
    file: tokio::fs::File,
    hasher: Sha256,
    /// Bytes in the file.
    have: u64,
    /// Whether an earlier attempt wrote a part of the file. Another process may still have that file open.
    resumed: bool,
}

impl Partial {
    /// Opens and hashes the partial file of an earlier attempt, or creates a new one.
    async fn open(place: &Path) -> Result<Self> {
        let reading = || format!("failed to read {}", place.display());
        let mut options = tokio::fs::OpenOptions::new();
        let no_link = rustix::fs::OFlags::NOFOLLOW.bits().cast_signed();
        let Ok(mut file) = options.read(true).write(true).custom_flags(no_link).open(place).await else {
            return Self::fresh(place).await;
        };
        let (mut hasher, mut buffer, mut have) = (Sha256::new(), vec![0; 1 << 20], 0);
        loop {
            match file.read(&mut buffer).await.context(reading)? {
                0 if have == 0 => return Self::fresh(place).await,
                0 => return Ok(Self { place: place.to_owned(), file, hasher, have, resumed: true }),
                n => {
                    hasher.update(&buffer[..n]);
                    have += n as u64;
                }
            }
        }
    }

    /// Creates a new file and replaces an existing one.
    async fn fresh(place: &Path) -> Result<Self> {
        let _ = tokio::fs::remove_file(place).await;
        let created = tokio::fs::OpenOptions::new().create_new(true).write(true).open(place).await;
        let file = created.writing(place, None)?;
        Ok(Self { place: place.to_owned(), file, hasher: Sha256::new(), have: 0, resumed: false })
    }

    async fn add(&mut self, piece: impl AsRef<[u8]> + Send + 'static, total: u64) -> Result<()> {
        self.file.write_all(piece.as_ref()).await.writing(&self.place, Some(total))?;
        self.have += piece.as_ref().len() as u64;

        // All downloads share one task, which would hash them on one processor.
        let hasher = self.hasher.clone();
        let hashed = tokio::task::spawn_blocking(move || hasher.chain_update(piece));
        self.hasher = hashed.await.context(|| format!("failed to hash {}", self.place.display()))?;
        Ok(())
    }

    fn digest(&self) -> Digest {
        Digest::from_hash(self.hasher.clone().finalize().as_ref())
    }

    /// Renames the file to `target`. Returns an error when another file was at its path.
    async fn put(&self, target: &Path) -> Result<()> {
        use std::os::unix::fs::MetadataExt as _;
        self.file.sync_all().await.writing(&self.place, Some(self.have))?;
        tokio::fs::rename(&self.place, target).await.writing(target, Some(self.have))?;
        let own = self.file.metadata().await.context(|| format!("failed to access {}", target.display()))?;
        let there =
            tokio::fs::symlink_metadata(target).await.context(|| format!("failed to access {}", target.display()))?;
        if (own.dev(), own.ino()) == (there.dev(), there.ino()) {
            return Ok(());
        }
        let _ = tokio::fs::remove_file(target).await;
        Err(Error::invalid(format!(
            "{} was replaced while it was written; nothing of it was kept",
            self.place.display()
        ))
        .hint("stop other programs that write to the cache, then run the same command again; or set PROVISION_CACHE"))
    }
}

async fn once(ask: &WebRequest<'_>, partial: &mut Partial, progress: &Progress<'_>) -> Result<(), Failure> {
    let answer = ask.once(partial.have).await?;
    let status = answer.status();
    if status == StatusCode::RANGE_NOT_SATISFIABLE {
        // The partial file may be complete already: the caller compares its digest.
        return Ok(());
    }
    if !status.is_success() {
        return Err(ask.failure(answer).await);
    }
    if status != StatusCode::PARTIAL_CONTENT && partial.have > 0 {
        *partial = Partial::fresh(&partial.place).await?;
    }
    let total = partial.have + answer.content_length().unwrap_or(0);
    let mut body = Pieces::of(answer);
    while let Some(piece) = body.next().await.transpose() {
        match piece {
            Ok(piece) => {
                if let Err(error) = ask.fits(total.max(partial.have + piece.len() as u64)) {
                    let _ = tokio::fs::remove_file(&partial.place).await;
                    return Err(error.into());
                }
                partial.add(piece, total).await?;
            }
            Err(e) => {
                // Keep the received bytes for the next attempt.
                let _ = partial.file.flush().await;
                let broke = format!("{} was interrupted after {} bytes", ask.url, partial.have);
                return Err(Failure::passing(Error::new(e.kind(), broke).source(e)));
            }
        }
        progress(partial.have, total.max(partial.have));
    }
    partial.file.flush().await.writing(&partial.place, Some(total))?;
    if partial.have < total {
        let ended = format!("{} ended after {} of {total} bytes", ask.url, partial.have);
        return Err(Failure::passing(Error::failed(ended)));
    }
    Ok(())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn cached_blob_is_readable_by_all_users_and_other_partial_files_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (digest, plain) = (Digest::of(b"bytes"), dir.path().join("plain"));
        // The partial file of another container, whose process has the same id.
        let other = dir.path().join(format!("{}.{}.partial", digest.hex(), std::process::id()));
        std::fs::write(&other, "by").unwrap();
        std::fs::write(&plain, "").unwrap();
        assert_eq!(keep_in(dir.path(), &mut &b"bytes"[..]).unwrap(), digest);
        let kept = dir.path().join(digest.hex());
        assert_eq!(std::fs::read_to_string(&kept).unwrap(), "bytes");
        assert_eq!(std::fs::read_to_string(&other).unwrap(), "by");
        // Readable by others as far as the umask allows it.
        let read = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o444;
        assert_eq!(read(&kept), read(&plain));
    }
}
