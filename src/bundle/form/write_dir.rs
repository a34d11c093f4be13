//! Writes a bundle as a directory, with hard links where the file system supports them.

use std::fs::{File, TryLockError};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use super::contents::{Contents, Item, MANIFEST, promised};
use super::pour::{Hashing, pour, same};
use super::volumes::with_suffix;
use super::write_tar::sync_parent;
use crate::bundle::build::write_error::Writing as _;
use crate::core::blob::Blob;
use crate::core::error::{Context as _, Error, Result};
use crate::core::hash::hash_now;

/// Writes `contents` as the directory `place`. When it is complete, `keep_old` is called, and then an existing bundle is
/// replaced. Blocks.
pub(super) fn write(
    contents: &Contents,
    place: &Path,
    hashing: Hashing,
    reported: &dyn Fn(u64),
    keep_old: &dyn Fn() -> Result<()>,
) -> Result<()> {
    let (partial, _lock) = claim(place)?;
    let written = fill(contents, &partial, hashing, reported).and_then(|()| put_in_place(&partial, place, keep_old));
    if written.is_err() {
        // A failure of the removal would hide the error of the write.
        let _ = std::fs::remove_dir_all(&partial);
    }
    written
}

/// Creates an empty directory next to `place` for the new bundle, and locks it. The lock is `None` where the file
/// system has no locks.
///
/// Errors (`Refused`): another process is writing there. Both together would create an invalid bundle.
pub(crate) fn claim(place: &Path) -> Result<(PathBuf, Option<File>)> {
    let partial = with_suffix(place, ".partial");
    if File::open(&partial).is_ok_and(|dir| matches!(dir.try_lock(), Err(TryLockError::WouldBlock))) {
        return Err(Error::refused(format!("another run is writing {}", partial.display()))
            .hint("wait until it has ended, or name another place"));
    }
    remove(&partial)?;
    std::fs::create_dir_all(&partial).writing(&partial, None)?;
    let lock = File::open(&partial).ok().filter(|dir| dir.try_lock().is_ok());
    Ok((partial, lock))
}

fn fill(contents: &Contents, partial: &Path, hashing: Hashing, reported: &dyn Fn(u64)) -> Result<()> {
    for (name, item) in contents.in_order() {
        let target = partial.join(name);
        let size = Some(item.size());
        if let Some(parent) = target.parent() {
            std::fs::create_dir_all(parent).writing(parent, None)?;
        }
        if let Some(source) = whole_file(item)
            && std::fs::hard_link(source, &target).is_ok()
        {
            if let (Hashing::All, Some(digest)) = (hashing, promised(name)) {
                // Hash the link itself, because the source may have been replaced since.
                let linked = hash_now(&Blob::of_file(&target)?)?;
                same(&digest, &linked, item)?;
            }
            reported(item.size());
            continue;
        }
        let mut file = File::create_new(&target).writing(&target, size)?;
        pour(name, item, hashing, &mut |bytes| {
            reported(bytes.len() as u64);
            file.write_all(bytes).writing(&target, size)
        })?;
        file.sync_all().writing(&target, size)?;
    }
    Ok(())
}

/// The file on disk that `item` consists of completely. Only blobs are returned, because they are never modified and a
/// hard link is safe.
fn whole_file(item: &Item) -> Option<&Path> {
    let Item::Stored(blob) = item else {
        return None;
    };
    let [piece] = blob.pieces.as_slice() else {
        return None;
    };
    let named = piece.path.parent().is_some_and(|p| p.ends_with("blobs/sha256"));
    let whole = std::fs::metadata(&piece.path).is_ok_and(|m| m.is_file() && m.len() == piece.len);
    (named && piece.offset == 0 && whole).then_some(piece.path.as_path())
}

/// Renames the complete directory `partial` to `place`. A bundle that is still there after `keep_old` is deleted.
pub(super) fn put_in_place(partial: &Path, place: &Path, keep_old: &dyn Fn() -> Result<()>) -> Result<()> {
    let old = with_suffix(place, ".old");
    let moving = || format!("failed to put the bundle at {}", place.display());
    refuse_other(place)?;
    // Flush the new bundle before the old one is deleted, so that a power failure cannot destroy both.
    let flushed = File::open(partial).and_then(|dir| rustix::fs::syncfs(dir).map_err(std::io::Error::from));
    flushed.writing(partial, None)?;
    keep_old()?;
    if place.exists() {
        remove(&old)?;
        std::fs::rename(place, &old).context(moving)?;
    }
    let moved = std::fs::rename(partial, place);
    if moved.is_err() {
        // Restore the old bundle. The error to return is that of the failed rename.
        let _ = std::fs::rename(&old, place);
    }
    moved.writing(place, None)?;
    sync_parent(place)?;
    remove(&old)
}

/// Returns an error when `place` exists and is not the directory of a bundle.
pub(super) fn refuse_other(place: &Path) -> Result<()> {
    if place.symlink_metadata().is_ok() && !place.join(MANIFEST).exists() {
        return Err(Error::refused(format!("{} exists and is not the directory of a bundle", place.display()))
            .hint("name another place, or move it away"));
    }
    Ok(())
}

fn remove(dir: &Path) -> Result<()> {
    match std::fs::remove_dir_all(dir) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
            Err(e).context(|| format!("failed to remove {}", dir.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::core::error::Kind;

    #[test]
    fn bundle_directory_that_another_run_is_writing_is_not_changed() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("bundle");
        let (partial, lock) = claim(&place).unwrap();
        let blob = partial.join("blob");
        std::fs::write(&blob, "x").unwrap();
        assert!(claim(&place).is_err_and(|e| e.kind() == Kind::Refused) && blob.exists());
        // The files of a killed run are removed. Another test may start a program that inherits the open file, and
        // closing it here would not release the lock.
        lock.unwrap().unlock().unwrap();
        assert!(claim(&place).is_ok() && !blob.exists());
    }

    #[test]
    fn old_bundle_is_kept_when_new_bundle_cannot_be_flushed() {
        let dir = tempfile::tempdir().unwrap();
        let (place, partial) = (dir.path().join("bundle"), dir.path().join("bundle.partial"));
        std::fs::create_dir(&place).unwrap();
        std::fs::write(place.join(MANIFEST), "{}").unwrap();
        // The link can be renamed, but its target cannot be flushed.
        std::os::unix::fs::symlink("nowhere", &partial).unwrap();
        assert!(put_in_place(&partial, &place, &|| Ok(())).is_err());
        assert!(place.join(MANIFEST).exists());
    }
}
