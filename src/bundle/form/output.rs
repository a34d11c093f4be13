//! Writes a bundle to its destination in the requested form.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::contents::{Contents, MANIFEST};
use super::pour::Hashing;
use super::replaced::Replaced;
use super::volume_list::VolumeList;
use super::volumes::{base_of, list_path, volume_path};
use super::work_dir::{WorkDir, recover};
use super::{write_dir, write_tar};
use crate::bundle::progress::reported;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::core::{Event, Outcome, Sink};

const STEP: &str = "write/-/bundle";

/// The form of a bundle on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// An OCI image layout as a directory.
    Directory,
    /// The same layout as one tar.
    Tar,
    /// The same tar, split into volumes of this many bytes.
    Volumes(u64),
}

/// The destination of a bundle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// The path of the directory or tar, or the common prefix of the volumes' names.
    pub place: PathBuf,
    /// Its form.
    pub form: Form,
}

/// The size of the written files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Written {
    /// The total number of bytes.
    pub bytes: u64,
    /// The number of volumes; 1 when the bundle is not split.
    pub volumes: u64,
}

impl Output {
    /// Returns an error when something other than a bundle exists at the destination: only a bundle is replaced.
    pub fn check(&self) -> Result<()> {
        self.old_files().map(drop)
    }

    /// The directory, or the tar, the list and the volumes of the bundle that this one replaces. Blocks.
    fn old_files(&self) -> Result<Vec<PathBuf>> {
        let place = &self.place;
        let refuse = |path: &Path, what: &str| {
            Err(Error::refused(format!("{} {what}", path.display())).hint("name another place, or move it away"))
        };
        let exists = |path: &Path| path.symlink_metadata().is_ok();
        if place.file_name().is_none() {
            return refuse(place, "is not a name for a bundle");
        }
        recover(place);

        let mut files = Vec::from_iter(exists(place).then(|| place.clone()));
        if self.form == Form::Directory {
            let is_bundle = place.join(MANIFEST).is_file() && place.join("oci-layout").is_file();
            return if files.is_empty() || is_bundle {
                Ok(files)
            } else {
                refuse(place, "exists and is not the directory of a bundle")
            };
        }
        if place.is_dir() {
            return refuse(place, "is a directory");
        }
        if exists(place) && !is_bundle_tar(place) {
            return refuse(place, "exists and is not the tar of a bundle");
        }

        let list = list_path(place);
        let mut count = 0;
        if exists(&list) {
            let text = limits::read(&list, limits::LOCK).and_then(crate::core::text::decode);
            let Some(volumes) = text.ok().and_then(|text| VolumeList::parse(&text).ok()) else {
                return refuse(&list, "exists and is not a list of volumes");
            };
            count = volumes.digests.len() as u64;
            files.push(list);
        }
        files.extend((1..=count).map(|number| volume_path(place, number)).filter(|volume| exists(volume)));

        let next = volume_path(place, count + 1);
        if exists(&next) { refuse(&next, "exists without a list of volumes that has it") } else { Ok(files) }
    }

    /// Replaces the old bundle by the one in `work`, whose files are `new`. Blocks.
    fn put_in_place(&self, work: WorkDir, new: &Contents, is_base: bool, sink: &dyn Sink) -> Result<()> {
        let old = self.old_files()?;
        let replaced = Replaced::at(&self.place, new, is_base).filter(|_| !old.is_empty());
        work.put_in_place(&old, replaced.as_ref().map(|old| old.aside.as_path()))?;

        if let Some(Replaced { warning, .. }) = replaced {
            sink.event(&Event::Note { step: STEP.into(), text: warning });
        }
        Ok(())
    }

    /// Whether writing the bundle would remove the file or the bundle at `input`.
    pub(crate) fn replaces(&self, input: &Path) -> bool {
        real_place(input).zip(real_place(&self.place)).is_some_and(|(input, output)| input.starts_with(output))
    }
}

/// One path for all names of a bundle: absolute, without links, and for volumes that of their list. `None` when nothing
/// exists there.
fn real_place(place: &Path) -> Option<PathBuf> {
    let list = base_of(place).and_then(|base| list_path(&base).canonicalize().ok());
    list.or_else(|| place.canonicalize().ok())
}

/// Whether a file starts like the tar of a bundle, with `bundle.json`.
fn is_bundle_tar(path: &Path) -> bool {
    let mut name = [0; MANIFEST.len() + 1];
    std::fs::File::open(path).is_ok_and(|mut f| f.read_exact(&mut name).is_ok())
        && name.strip_suffix(&[0]) == Some(MANIFEST.as_bytes())
}

/// Puts the complete layout in the directory `made` at `out`. It is renamed if it is in `work`, and otherwise written.
pub(crate) async fn staged(made: &Path, work: Option<WorkDir>, out: &Output, sink: Arc<dyn Sink>) -> Result<()> {
    let (from, to) = (made.to_owned(), out.clone());
    if let Some(work) = work {
        return tokio::task::spawn_blocking(move || {
            to.put_in_place(work, &Contents::open(&from)?, false, sink.as_ref())
        })
        .await
        .context(|| format!("failed to put the bundle at {}", out.place.display()))?;
    }
    let contents = tokio::task::spawn_blocking(move || Contents::open(&from))
        .await
        .context(|| format!("failed to read {}", made.display()))??;
    write(contents, out, Hashing::None, sink).await.map(drop)
}

/// Writes a bundle to a temporary name next to its destination, and renames it when it is complete.
pub(crate) async fn write(contents: Contents, out: &Output, hashing: Hashing, sink: Arc<dyn Sink>) -> Result<Written> {
    write_over(contents, out, hashing, false, sink).await
}

/// Like [`write`], for a bundle that was merged from `inputs`. A base at the destination is kept.
pub(crate) async fn write_merged(
    contents: Contents,
    inputs: &[PathBuf],
    out: &Output,
    sink: Arc<dyn Sink>,
) -> Result<Written> {
    let is_base = inputs.iter().any(|input| out.replaces(input));
    write_over(contents, out, Hashing::All, is_base, sink).await
}

async fn write_over(
    contents: Contents,
    out: &Output,
    hashing: Hashing,
    is_base: bool,
    sink: Arc<dyn Sink>,
) -> Result<Written> {
    out.check()?;
    let title = format!("write {}", out.place.display());
    let (to, teller) = (out.clone(), Arc::clone(&sink));
    reported(sink.as_ref(), STEP, title, async move {
        let work = tokio::task::spawn_blocking(move || {
            let (done, total) = (AtomicU64::new(0), contents.size());
            let progress = |bytes: u64| {
                let done = done.fetch_add(bytes, Ordering::Relaxed) + bytes;
                teller.event(&Event::Progress { step: STEP.into(), done, total });
            };

            let (place, work) = (&to.place, WorkDir::claim(&to.place)?);
            let (bytes, volumes) = match to.form {
                Form::Directory => {
                    write_dir::write(&contents, &work.path_of(place), hashing, &progress)?;
                    (total, 1)
                }
                Form::Tar => write_tar::write(&contents, &work, place, None, hashing, &progress)?,
                Form::Volumes(size) => write_tar::write(&contents, &work, place, Some(size), hashing, &progress)?,
            };
            to.put_in_place(work, &contents, is_base, teller.as_ref()).map(|()| Written { bytes, volumes })
        });
        let written = work.await.context(|| "failed to write the bundle".into())??;
        Ok((written, Outcome::Changed))
    })
    .await
}
