//! The directory in which a build assembles the layout.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::write_error::Writing as _;
use crate::bundle::download::cache::cache_dir;
use crate::bundle::form::{Form, Output, WorkDir, remove_with_retries, staged};
use crate::core::Sink;
use crate::core::error::Result;

/// The prefix of these directories in the cache, which may be a directory with other files of the user.
const PREFIX: &str = ".provision-staging-";

/// It is deleted on drop, unless it was renamed to its final place.
pub(super) struct Staging<'a> {
    out: &'a Output,
    place: Place,
}

enum Place {
    /// For a bundle that is a directory.
    Beside(WorkDir),
    /// For a tar. There the blobs are hard links to the cache's files, and need no extra space.
    InCache(CachedDir),
}

struct CachedDir {
    path: PathBuf,
    /// `None` where the file system has no locks.
    _lock: Option<File>,
}

impl Drop for CachedDir {
    fn drop(&mut self) {
        remove_with_retries(&self.path);
    }
}

impl<'a> Staging<'a> {
    pub(super) fn new(out: &'a Output) -> Result<Self> {
        if out.form == Form::Directory {
            return Ok(Self { out, place: Place::Beside(WorkDir::claim(&out.place)?) });
        }

        let cache = cache_dir();
        std::fs::create_dir_all(&cache).writing(&cache, None)?;
        // One process at a time: another build may have created its directory and not locked it yet.
        let _turn = locked(&cache);
        remove_abandoned(&cache);
        let path = tempfile::Builder::new().prefix(PREFIX).tempdir_in(&cache).writing(&cache, None)?.keep();
        Ok(Self { out, place: Place::InCache(CachedDir { _lock: locked(&path), path }) })
    }

    pub(super) fn path(&self) -> PathBuf {
        match &self.place {
            Place::Beside(work) => work.path_of(&self.out.place),
            Place::InCache(dir) => dir.path.clone(),
        }
    }

    /// Puts the complete layout in place.
    pub(super) async fn finish(self, sink: Arc<dyn Sink>) -> Result<()> {
        let made = self.path();
        match self.place {
            Place::Beside(work) => staged(&made, Some(work), self.out, sink).await,
            Place::InCache(_dir) => staged(&made, None, self.out, sink).await,
        }
    }
}

/// Locks a directory until the returned file is dropped; `None` where the file system has no locks.
fn locked(dir: &Path) -> Option<File> {
    let file = File::open(dir).ok()?;
    file.lock().ok()?;
    Some(file)
}

/// Removes the directories that killed builds left in the cache. A running build has a lock on its own.
fn remove_abandoned(cache: &Path) {
    for entry in std::fs::read_dir(cache).into_iter().flatten().flatten() {
        let path = entry.path();
        let is_staging = entry.file_name().to_string_lossy().starts_with(PREFIX);
        if is_staging && File::open(&path).is_ok_and(|dir| dir.try_lock().is_ok()) {
            let _ = std::fs::remove_dir_all(&path);
        }
    }
}
