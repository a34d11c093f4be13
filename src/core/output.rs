//! Writes files on the machine where this program runs. Each one gets a fresh name first, and is renamed when it is complete.

mod document;

use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

pub use self::document::{Document, refuse_foreign};
use super::error::{Context as _, Result};

/// The beginning of the names of incomplete files.
pub const PARTIAL: &str = ".partial-";
/// The mode of a file with secrets.
pub const PRIVATE: u32 = 0o600;
/// The mode of other files, before the umask.
pub const PUBLIC: u32 = 0o644;

/// An incomplete file. It is removed on drop, unless it was put in place.
pub struct Partial {
    file: NamedTempFile,
    path: PathBuf,
}

impl Partial {
    /// Begins the file `path`. A link to a file stays, and its target is written.
    pub fn of(path: &Path, mode: u32) -> io::Result<Self> {
        let path = if path.is_symlink() && path.is_file() { path.canonicalize()? } else { path.to_owned() };
        let mode = Permissions::from_mode(mode);
        let file = tempfile::Builder::new().prefix(PARTIAL).permissions(mode).tempfile_in(directory_of(&path))?;
        Ok(Self { file, path })
    }

    /// The same with its whole content, which is flushed.
    pub fn with(path: &Path, content: &[u8], mode: u32) -> io::Result<Self> {
        let mut partial = Self::of(path, mode)?;
        partial.write_all(content)?;
        partial.file().sync_all()?;
        Ok(partial)
    }

    #[must_use]
    pub fn file(&self) -> &File {
        self.file.as_file()
    }

    /// Where it is until it is complete.
    #[must_use]
    pub fn temporary_path(&self) -> &Path {
        self.file.path()
    }

    /// Puts it in the place of an existing file, and of that file's mode.
    pub fn replace(self) -> io::Result<()> {
        self.file().sync_all()?;
        self.file.persist(&self.path)?;
        sync_directory_of(&self.path)
    }

    /// Puts it in place.
    ///
    /// Errors: a file exists there (`AlreadyExists`).
    pub fn create(self) -> io::Result<()> {
        self.file().sync_all()?;
        let Err(failed) = self.file.persist_noclobber(&self.path) else { return sync_directory_of(&self.path) };
        if self.path.symlink_metadata().is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        // exFAT through FUSE has no hard links, and no rename that keeps an existing file.
        Self { file: failed.file, path: self.path }.replace()
    }
}

impl Write for Partial {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file().flush()
    }
}

/// Writes a file, and replaces an existing one. The caller must know that this is its own.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    Partial::with(path, content, mode)?.replace()
}

/// Writes a new file.
///
/// Errors: the file exists (`AlreadyExists`), or cannot be written.
pub fn write_new(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    Partial::with(path, content, mode)?.create()
}

/// As [`replace`], for a file that only its owner can read.
pub fn write_private(path: &Path, content: &[u8]) -> Result<()> {
    replace(path, content, PRIVATE).context(|| format!("failed to write {}", path.display()))
}

/// The directory that contains `path`, also for a name without one.
#[must_use]
pub fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Makes the renames in the directory of `path` durable. A directory that this user cannot read is not flushed.
pub fn sync_directory_of(path: &Path) -> io::Result<()> {
    match File::open(directory_of(path)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => opened?.sync_all(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn readable_file_is_replaced_by_a_private_one_and_its_readers_keep_the_old_content() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("plan.json");
        fs::write(&path, "old")?;
        fs::set_permissions(&path, Permissions::from_mode(0o644))?;
        let reader = File::open(&path)?;
        assert!(write_private(&path, b"new").is_ok());
        assert_eq!(fs::metadata(&path)?.permissions().mode() & 0o777, 0o600);
        assert_eq!([io::read_to_string(reader)?, fs::read_to_string(&path)?], ["old", "new"]);
        Ok(())
    }

    #[test]
    fn link_stays_and_its_target_is_replaced() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let [link, target] = ["link", "target"].map(|name| dir.path().join(name));
        fs::write(&target, "old")?;
        std::os::unix::fs::symlink("target", &link)?;

        assert!(write_new(&link, b"new", PUBLIC).is_err_and(|error| error.kind() == io::ErrorKind::AlreadyExists));
        replace(&link, b"new", PUBLIC)?;
        assert!(link.is_symlink() && fs::read_to_string(&target)? == "new");
        Ok(())
    }
}
