//! Adds the running program to the bundle. Hosts with the built-in registry and control planes with scheduled backups
//! run it.

use std::fs::File;
use std::path::Path;

use super::write_error::Writing as _;
use crate::bundle::download::transfer::{cached, into_cache};
use crate::bundle::lock::file::Lock;
use crate::bundle::store::verified_copy::{create, hash_copy, private_dir};
use crate::core::Digest;
use crate::core::blob::Blob;
use crate::core::error::{Context as _, Error, Result};
use crate::inventory::Arch;

/// The prefix of the running program's `url` in a lock.
pub(in crate::bundle) const PROGRAM: &str = "program:";

/// What to do when the lock needs a program for this machine, and the cluster has other architectures.
pub(in crate::bundle) fn other_machine_hint() -> String {
    let elsewhere = "run `provision bundle lock --keep` on a machine of one of the cluster's architectures";
    Arch::from_uname(std::env::consts::ARCH).map_or_else(
        || elsewhere.into(),
        |own| format!("add \"{}\" to cluster.arch, which adds its files to the bundle, or {elsewhere}", own.as_str()),
    )
}

/// The digest of the running program. Hosts of architecture `arch` have to run it.
///
/// Errors (`Invalid`): the program is for another architecture.
pub(in crate::bundle) async fn lock_program(arch: Arch) -> Result<Digest> {
    if Arch::from_uname(std::env::consts::ARCH) != Some(arch) {
        return Err(Error::invalid(format!(
            "this program is for {}, and the cluster has hosts of {}",
            std::env::consts::ARCH,
            arch.as_str()
        ))
        .hint("set sources.provision to the place where provision-linux-ARCH of each architecture is published"));
    }
    keep().await
}

/// Copies the running program into the cache, when the lock pins it and the cache does not have it.
///
/// Errors (`Invalid`): the lock pins another build of the program.
pub async fn keep_program(lock: &Lock) -> Result<()> {
    for file in lock.files.iter().filter(|f| f.url.starts_with(PROGRAM)) {
        if cached(&file.sha256).exists() {
            continue;
        }
        let found = keep().await?;
        if found != file.sha256 {
            return Err(Error::invalid(format!(
                "this program is provision {} ({found}), the lock pins provision {} ({})",
                env!("CARGO_PKG_VERSION"),
                file.version,
                file.sha256
            ))
            .hint(
                "build with the program that created the lock, or pin this one with `provision bundle lock --keep`",
            ));
        }
    }
    Ok(())
}

/// Opens the running program. `/proc/self/exe` is the executed file, even when its path has another one by now.
fn running() -> Result<File> {
    File::open("/proc/self/exe").context(|| "failed to read the running program".into())
}

/// Copies the running program into the cache and returns its digest.
async fn keep() -> Result<Digest> {
    let kept = tokio::task::spawn_blocking(|| into_cache(&mut running()?));
    kept.await.context(|| "failed to copy the running program".into())?
}

/// A private copy of the running program, so that nodes get exactly the bytes that were hashed. It is deleted on drop.
#[derive(Debug)]
pub struct ProgramCopy {
    /// The bytes of the copy.
    pub blob: Blob,
    /// The digest of the copy.
    pub digest: Digest,
    _dir: tempfile::TempDir,
}

impl ProgramCopy {
    /// Copies the running program.
    ///
    /// Errors: the program cannot be read, or there is no space for the copy.
    pub async fn make() -> Result<Self> {
        let made = tokio::task::spawn_blocking(|| Self::of(running()?));
        made.await.context(|| "failed to copy the running program".into())?
    }

    /// Copies a program from a file.
    ///
    /// Errors: those of [`make`](Self::make).
    pub fn of_file(path: &Path) -> Result<Self> {
        Self::of(File::open(path).context(|| format!("failed to read {}", path.display()))?)
    }

    fn of(mut program: File) -> Result<Self> {
        let dir = private_dir()?;
        let path = dir.path().join("provision");
        let digest = hash_copy(&mut program, &mut create(&path, 0o600)?).writing(&path, None)?;
        Ok(Self { blob: Blob::of_file(&path)?, digest, _dir: dir })
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn program_copy_keeps_hashed_content_when_the_file_changes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("program");
        std::fs::write(&path, "good").unwrap();
        let copy = ProgramCopy::of(File::open(&path).unwrap()).unwrap();
        std::fs::write(&path, "evil").unwrap();
        assert_eq!(copy.digest, Digest::of(b"good"));
        assert_eq!(std::io::read_to_string(copy.blob.reader()).unwrap(), "good");
    }
}
