//! Copies verified bytes into a file that no other process can open, so that only verified bytes are used.
//!
//! If a file were hashed and then opened again by its path, it could be replaced in between.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use crate::bundle::build::write_error::Writing as _;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;

/// The number of bytes that are copied at once.
const STRIDE: usize = 1 << 20;

/// Copies all of `from` to `to` and returns its digest.
pub(crate) fn hash_copy(from: &mut impl Read, to: &mut impl Write) -> io::Result<Digest> {
    let (mut hasher, mut buffer) = (Sha256::new(), vec![0; STRIDE]);
    loop {
        match from.read(&mut buffer) {
            Ok(0) => return Ok(Digest::from_hash(hasher.finalize().as_ref())),
            Ok(n) => {
                hasher.update(&buffer[..n]);
                to.write_all(&buffer[..n])?;
            }
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
}

/// A reader that hashes all bytes that are read through it.
pub(crate) struct Hashed<R> {
    inner: R,
    hasher: Sha256,
}

impl<R: Read> Hashed<R> {
    pub(crate) fn new(inner: R) -> Self {
        Self { inner, hasher: Sha256::new() }
    }

    /// Reads the remaining bytes, and returns the digest of all.
    pub(crate) fn finish(mut self) -> io::Result<Digest> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(Digest::from_hash(self.hasher.finalize().as_ref()))
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.hasher.update(&buffer[..read]);
        Ok(read)
    }
}

/// Verified bytes in a file without a name.
#[derive(Debug)]
pub(in crate::bundle) struct Proven {
    file: File,
}

impl Proven {
    /// Copies all of `from` and verifies its digest. `damaged` creates the error from the wrong digest. Blocks.
    pub(in crate::bundle) fn read(
        mut from: impl Read,
        digest: &Digest,
        damaged: impl FnOnce(&Digest) -> Error,
    ) -> Result<Self> {
        let mut file = tempfile::tempfile().writing(&std::env::temp_dir(), None)?;
        let found = hash_copy(&mut from, &mut file).context(|| format!("failed to copy {digest}"))?;
        if found == *digest { Ok(Self { file }) } else { Err(damaged(&found)) }
    }

    /// Copies and verifies the blob of the cache at `path`. A damaged blob is deleted. Blocks.
    pub(in crate::bundle) fn of_cache(path: &Path, digest: &Digest) -> Result<Self> {
        let file = File::open(path).context(|| format!("failed to read {}", path.display()))?;
        Self::read(file, digest, |found| damaged(path, digest, found))
    }

    /// A reader of all bytes. Each call returns a new one that starts at the first byte.
    pub(in crate::bundle) fn reader(&self) -> ProvenReader<'_> {
        ProvenReader { file: &self.file, at: 0 }
    }

    /// Writes the bytes to an executable in a directory that only this user can enter. Blocks.
    pub(in crate::bundle) fn executable(&self, name: &str) -> Result<(tempfile::TempDir, PathBuf)> {
        let dir = private_dir()?;
        let path = dir.path().join(name);
        let mut file = create(&path, 0o700)?;
        io::copy(&mut self.reader(), &mut file).writing(&path, None)?;
        Ok((dir, path))
    }
}

/// A reader of a [`Proven`].
#[derive(Debug)]
pub(in crate::bundle) struct ProvenReader<'a> {
    file: &'a File,
    at: u64,
}

impl Read for ProvenReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

/// Reads a small blob of the cache and verifies its digest. A damaged blob is deleted.
///
/// Errors (`Invalid`): another digest, or beyond [`limits::MANIFEST`].
pub(in crate::bundle) async fn read_cached(path: &Path, digest: &Digest) -> Result<Vec<u8>> {
    let of = path.to_owned();
    let read = tokio::task::spawn_blocking(move || limits::read(of, limits::MANIFEST)).await;
    let reading = || format!("failed to read {}", path.display());
    let bytes = read.context(reading)?.map_err(|e| Error::invalid(reading()).source(e))?;
    let found = Digest::of(&bytes);
    if found == *digest { Ok(bytes) } else { Err(damaged(path, digest, &found)) }
}

/// Deletes a damaged blob of the cache and returns the error for it.
pub(in crate::bundle) fn damaged(path: &Path, digest: &Digest, found: &Digest) -> Error {
    let _ = std::fs::remove_file(path);
    Error::invalid(format!("the cached blob {digest} hashes to {found}; it was removed"))
        .hint("run the same command again: it fetches the blob again")
}

/// Creates a directory that only this user can enter. It is deleted on drop.
pub(in crate::bundle) fn private_dir() -> Result<tempfile::TempDir> {
    tempfile::Builder::new()
        .permissions(std::fs::Permissions::from_mode(0o700))
        .tempdir()
        .writing(&std::env::temp_dir(), None)
}

/// The error for a program in a [`private_dir`] that cannot be started.
pub(in crate::bundle) fn not_started(program: &str, error: io::Error) -> Error {
    let failed = format!("failed to run {program}");
    if error.kind() != io::ErrorKind::PermissionDenied {
        return Error::failed(failed).source(error);
    }
    // The file system of the directory is mounted noexec.
    Error::failed(format!("{failed}: no program may run in {}", std::env::temp_dir().display()))
        .source(error)
        .hint("set TMPDIR to a directory that allows programs to run")
}

/// Creates a new file. An existing file or link is an error.
pub(in crate::bundle) fn create(path: &Path, mode: u32) -> Result<File> {
    std::fs::OpenOptions::new().create_new(true).write(true).mode(mode).open(path).writing(path, None)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::bundle::sample::swapping;

    #[test]
    fn verified_blob_keeps_hashed_content_when_the_file_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("blob");
        swapping(&path, b"good", b"evil");
        let proven = Proven::of_cache(&path, &Digest::of(b"good")).unwrap();
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "evil").unwrap();
        for _ in 0..2 {
            assert_eq!(io::read_to_string(proven.reader()).unwrap(), "good");
        }
        let (private, program) = proven.executable("program").unwrap();
        assert_eq!(std::fs::read(&program).unwrap(), b"good");
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o7777;
        assert_eq!((mode(private.path()), mode(&program)), (0o700, 0o700));
    }

    #[test]
    fn damaged_cached_blob_is_reported_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("blob");
        std::fs::write(&path, "evil").unwrap();
        let said = Proven::of_cache(&path, &Digest::of(b"good")).map(drop).map_err(|e| e.to_string()).unwrap_err();
        assert!(said.contains("it was removed") && !path.exists(), "{said}");
    }

    #[tokio::test]
    async fn cached_blob_larger_than_64_mib_is_refused_when_read_into_memory() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("blob");
        File::create(&path).unwrap().set_len(65 << 20).unwrap();
        let said = read_cached(&path, &Digest::of(b"good")).await.map_err(|e| e.report()).unwrap_err();
        assert!(said.contains("is larger than 64 MiB"), "{said}");
    }

    #[test]
    fn file_creation_through_symlink_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (target, link) = (dir.path().join("target"), dir.path().join("link"));
        std::os::unix::fs::symlink(&target, &link).unwrap();
        assert!(create(&link, 0o600).is_err() && !target.exists());
    }
}
