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
use super::{write_dir, write_tar};
use crate::bundle::build::write_error::Writing as _;
use crate::bundle::progress::reported;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::core::{Event, Outcome, Sink};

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
        if self.form == Form::Directory {
            return write_dir::refuse_other(&self.place);
        }
        let refuse = |path: &Path, what: &str| {
            Err(Error::refused(format!("{} {what}", path.display())).hint("name another place, or move it away"))
        };
        if self.place.is_dir() {
            return refuse(&self.place, "is a directory");
        }
        if self.place.symlink_metadata().is_ok() && !is_bundle_tar(&self.place) {
            return refuse(&self.place, "exists and is not the tar of a bundle");
        }
        let first = volume_path(&self.place, 1);
        if first.symlink_metadata().is_ok() && !list_path(&self.place).is_file() {
            return refuse(&first, "exists without a list of volumes");
        }
        let list = list_path(&self.place);
        let text = || limits::read(&list, limits::LOCK).and_then(crate::core::text::decode);
        if list.symlink_metadata().is_ok() && text().map_or(true, |t| VolumeList::parse(&t).is_err()) {
            return refuse(&list, "exists and is not a list of volumes");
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

/// Moves or writes the complete layout in the directory `made` to `out`. For a directory, `made` is renamed and does
/// not exist afterwards.
pub(crate) async fn staged(made: &Path, out: &Output, sink: Arc<dyn Sink>) -> Result<()> {
    let (from, to) = (made.to_owned(), out.place.clone());
    if out.form == Form::Directory {
        let work = move || {
            let replaced = Replaced::at(&to, &Contents::open(&from)?, false);
            write_dir::put_in_place(&from, &to, &|| replaced.iter().try_for_each(|old| old.set_aside(sink.as_ref())))
        };
        return tokio::task::spawn_blocking(work)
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
    let step = "write/-/bundle";
    let title = format!("write {}", out.place.display());
    let (to, teller) = (out.clone(), Arc::clone(&sink));
    reported(sink.as_ref(), step, title, async move {
        let work = tokio::task::spawn_blocking(move || {
            let (done, total) = (AtomicU64::new(0), contents.size());
            let progress = |bytes: u64| {
                let done = done.fetch_add(bytes, Ordering::Relaxed) + bytes;
                teller.event(&Event::Progress { step: step.into(), done, total });
            };
            if let Some(parent) = to.place.parent() {
                std::fs::create_dir_all(parent).writing(parent, None)?;
            }

            let replaced = Replaced::at(&to.place, &contents, is_base);
            let keep_old = || replaced.iter().try_for_each(|old| old.set_aside(teller.as_ref()));
            let written = match to.form {
                Form::Directory => {
                    write_dir::write(&contents, &to.place, hashing, &progress, &keep_old).map(|()| (contents.size(), 1))
                }
                Form::Tar => write_tar::write(&contents, &to.place, None, hashing, &progress, &keep_old),
                Form::Volumes(size) => {
                    write_tar::write(&contents, &to.place, Some(size), hashing, &progress, &keep_old)
                }
            };
            written.map(|(bytes, volumes)| Written { bytes, volumes })
        });
        let written = work.await.context(|| "failed to write the bundle".into())??;
        Ok((written, Outcome::Changed))
    })
    .await
}
