//! The directory beside a bundle in which the next one is written, and the renames that put it in place.
//!
//! A bundle may consist of several files, so no single rename replaces it. The old files move to [`OLD`], the directory of
//! the new ones becomes [`COMPLETE`], and then these move out. After a kill, the next command that opens or writes the
//! bundle returns the old files if there is no [`COMPLETE`], and otherwise continues.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::bundle::build::write_error::Writing as _;
use crate::core::error::{Context as _, Error, Result};
use crate::core::output::{directory_of, sync_directory_of};

/// The ending of its name, after a dot and the name of the bundle.
const ENDING: &str = ".provision-partial";
/// The file that the writing process has locked.
const LOCK: &str = "lock";
const OLD: &str = "old";
const COMPLETE: &str = "complete";
/// The file with the name under which the old bundle is kept. Without it, that bundle is deleted.
const ASIDE: &str = "aside";

/// It is removed on drop.
pub(crate) struct WorkDir {
    place: PathBuf,
    dir: PathBuf,
    /// Has a fresh name, so that two processes never share it, also on a file system without locks.
    new: PathBuf,
    _lock: File,
}

impl WorkDir {
    /// Creates and locks the directory for the bundle at `place`. That of a killed run is removed. Blocks.
    ///
    /// Errors (`Refused`): another process is writing this bundle.
    pub(crate) fn claim(place: &Path) -> Result<Self> {
        let dir = dir_of(place);
        let in_use = || {
            Error::refused(format!("another run is writing {}", place.display()))
                .hint("wait until it has ended, or name another place")
        };

        if dir.symlink_metadata().is_ok() {
            if !is_own(&dir) {
                return Err(Error::refused(format!("{} belongs to another user", dir.display()))
                    .hint("run the command as that user, or name another place"));
            }
            let _lock = lock(&dir).writing(place, None)?.ok_or_else(in_use)?;
            settle(&dir, place).and_then(|()| fs::remove_dir_all(&dir)).map_err(|e| unsettled(&dir, e))?;
        }

        fs::create_dir_all(directory_of(place)).writing(place, None)?;
        match DirBuilder::new().mode(0o700).create(&dir) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(in_use()),
            created => created.writing(place, None)?,
        }
        let locked = lock(&dir).inspect_err(|_| drop(fs::remove_dir(&dir))).writing(place, None)?;

        let mut work = Self { place: place.to_owned(), new: PathBuf::new(), _lock: locked.ok_or_else(in_use)?, dir };
        work.new = tempfile::Builder::new().prefix("new-").tempdir_in(&work.dir).writing(place, None)?.keep();
        Ok(work)
    }

    /// Where to write what later has the path `file`, which is the bundle or a file beside it.
    pub(crate) fn path_of(&self, file: &Path) -> PathBuf {
        self.new.join(file.file_name().unwrap_or_default())
    }

    /// Puts all that was written in the place of the files `old`. With `aside`, these are kept there. Blocks.
    pub(super) fn put_in_place(self, old: &[PathBuf], aside: Option<&Path>) -> Result<()> {
        let Self { place, dir, new, .. } = &self;
        for name in names_in(new).writing(place, None)? {
            let path = place.with_file_name(name);
            if path.symlink_metadata().is_ok() && !old.iter().any(|old| old.file_name() == path.file_name()) {
                return Err(Error::refused(format!("{} exists and is not a part of the bundle", path.display()))
                    .hint("name another place, or move it away"));
            }
        }

        // All that needs space comes first, and so does the flush: a loss of power must not destroy both bundles.
        if let Some(name) = aside.and_then(Path::file_name) {
            fs::write(dir.join(ASIDE), name.to_string_lossy().as_bytes()).writing(place, None)?;
        }
        fs::create_dir(dir.join(OLD)).writing(place, None)?;
        File::open(new).and_then(|new| Ok(rustix::fs::syncfs(new)?)).writing(place, None)?;

        let moving = || format!("failed to put the bundle at {}", place.display());
        for file in old {
            fs::rename(file, dir.join(OLD).join(file.file_name().unwrap_or_default())).context(moving)?;
        }
        fs::rename(new, dir.join(COMPLETE)).context(moving)?;
        settle(dir, place).map_err(|error| unsettled(dir, error))
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        if settle(&self.dir, &self.place).is_ok() {
            remove_with_retries(&self.dir);
        }
    }
}

/// Removes a directory that is of no use. A copy that still runs after another one has failed can create a file meanwhile.
pub(crate) fn remove_with_retries(dir: &Path) {
    for _ in 0..40 {
        match fs::remove_dir_all(dir) {
            Err(error) if error.kind() != ErrorKind::NotFound => std::thread::sleep(Duration::from_millis(25)),
            _ => return,
        }
    }
}

/// Completes or takes back the renames of a run that was killed while it replaced the bundle at `place`, which may be
/// named by a volume. The caller reports a bundle that is still incomplete. Blocks.
pub(super) fn recover(place: &Path) {
    for place in [place.to_owned(), place.with_extension("")] {
        let dir = dir_of(&place);
        if dir.join(OLD).exists()
            && is_own(&dir)
            && let Ok(Some(_lock)) = lock(&dir)
            && settle(&dir, &place).is_ok()
        {
            remove_with_retries(&dir);
        }
    }
}

fn dir_of(place: &Path) -> PathBuf {
    place.with_file_name(format!(".{}{ENDING}", place.file_name().unwrap_or_default().display()))
}

/// Another user could fill it with links, whose targets would be moved. On FAT, all files have one owner.
fn is_own(dir: &Path) -> bool {
    let owners = [Some(rustix::process::geteuid().as_raw()), fs::metadata(directory_of(dir)).ok().map(|own| own.uid())];
    dir.symlink_metadata().is_ok_and(|own| own.is_dir() && owners.contains(&Some(own.uid())))
}

/// `None` when another process has the lock, or has removed the directory. A file system without locks has no protection.
fn lock(dir: &Path) -> io::Result<Option<File>> {
    let file = match File::options().append(true).create(true).open(dir.join(LOCK)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let is_taken = matches!(file.try_lock(), Err(TryLockError::WouldBlock)) || file.metadata()?.nlink() == 0;
    Ok((!is_taken).then_some(file))
}

/// Moves out of `dir` all that must not be deleted with it. It can be repeated after a kill.
fn settle(dir: &Path, place: &Path) -> io::Result<()> {
    let old = dir.join(OLD);
    if !dir.join(COMPLETE).exists() {
        return move_out(&old, place);
    }

    move_out(&dir.join(COMPLETE), place)?;
    if dir.join(ASIDE).exists() && !names_in(&old)?.is_empty() {
        let name = crate::core::text::read(dir.join(ASIDE))?;
        let aside = place.with_file_name(Path::new(&name).file_name().unwrap_or_default());
        let directory = old.join(place.file_name().unwrap_or_default());
        rename_to_free(if directory.is_dir() { &directory } else { &old }, &aside)?;
    }
    sync_directory_of(place)?;

    // The removal of `dir` may begin with COMPLETE, and a rest of the old files must not return then.
    match fs::remove_dir_all(&old) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// The order is that of the names, so a list follows its volumes.
fn move_out(from: &Path, place: &Path) -> io::Result<()> {
    names_in(from)?.into_iter().try_for_each(|name| rename_to_free(&from.join(&name), &place.with_file_name(name)))
}

fn rename_to_free(from: &Path, to: &Path) -> io::Result<()> {
    if to.symlink_metadata().is_ok() {
        return Err(io::Error::other(format!("{} exists", to.display())));
    }
    fs::rename(from, to)
}

/// Sorted, and empty when there is no such directory.
fn names_in(dir: &Path) -> io::Result<Vec<OsString>> {
    if !dir.symlink_metadata().is_ok_and(|own| own.is_dir()) {
        return Ok(Vec::new());
    }
    let mut names = fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

fn unsettled(dir: &Path, cause: io::Error) -> Error {
    Error::failed(format!("failed to move the files of a bundle out of {}", dir.display()))
        .source(cause)
        .hint("remove the cause, and run the same command again; or delete that directory with the bundles in it")
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::core::error::Kind;

    #[test]
    fn bundle_that_another_run_is_writing_is_not_changed() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("bundle");
        let first = WorkDir::claim(&place).unwrap();
        let written = first.path_of(&place);
        fs::write(&written, "x").unwrap();
        assert!(WorkDir::claim(&place).is_err_and(|e| e.kind() == Kind::Refused) && written.exists());

        // The files of a killed run are removed.
        first._lock.unlock().unwrap();
        std::mem::forget(first);
        assert!(WorkDir::claim(&place).is_ok() && !written.exists());
        assert_eq!(names_in(dir.path()).unwrap(), [""; 0]);
    }

    #[test]
    fn old_bundle_is_kept_when_new_bundle_cannot_be_flushed() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("bundle");
        fs::write(&place, "old").unwrap();

        // The link can be renamed, but its target cannot be flushed.
        let work = WorkDir::claim(&place).unwrap();
        fs::remove_dir(&work.new).unwrap();
        std::os::unix::fs::symlink("nowhere", &work.new).unwrap();
        assert!(work.put_in_place(std::slice::from_ref(&place), None).is_err());
        assert_eq!(fs::read_to_string(&place).unwrap(), "old");
    }
}
