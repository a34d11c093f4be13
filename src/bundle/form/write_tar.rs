//! Writes a bundle as one tar or as volumes. The same contents give the same bytes. One thread reads and hashes the
//! input, another one writes and hashes the output.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;

use sha2::{Digest as _, Sha256};
use tar::{EntryType, Header};

use super::contents::Contents;
use super::pour::{Hashing, pour};
use super::tar_index::{BLOCK, END};
use super::volume_list::{MAX_VOLUMES, VolumeList};
use super::volumes::{list_path, volume_path, with_suffix};
use crate::bundle::build::write_error::Writing as _;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Kind, Result};

/// The number of pieces in the queue between the two threads.
const IN_FLIGHT: usize = 4;

/// Writes the tar of `contents` to `place`, or its volumes of `volume` bytes and their list. Returns the size of the
/// tar in bytes and the number of volumes. `keep_old` is called when only the renames are left. Blocks.
pub(super) fn write(
    contents: &Contents,
    place: &Path,
    volume: Option<u64>,
    hashing: Hashing,
    reported: &dyn Fn(u64),
    keep_old: &dyn Fn() -> Result<()>,
) -> Result<(u64, u64)> {
    let padded = |size: u64| size.next_multiple_of(BLOCK) + BLOCK;
    let total = contents.files.values().map(|i| padded(i.size())).sum::<u64>() + END;
    let count = volume.map_or(1, |v| total.div_ceil(v));
    if count > MAX_VOLUMES {
        return Err(Error::new(Kind::Usage, format!("{total} bytes need {count} volumes, the limit is {MAX_VOLUMES}"))
            .hint(format!("use larger volumes: at least {} bytes", total.div_ceil(MAX_VOLUMES))));
    }
    let (send, receive) = sync_channel::<Vec<u8>>(IN_FLIGHT);
    let made = std::thread::scope(|threads| {
        let writer = threads.spawn(move || {
            let mut writer = Writer::new(place, volume, total);
            for piece in receive {
                writer.write(&piece)?;
            }
            writer.finish()
        });
        let fed = feed(contents, hashing, reported, &mut |bytes| {
            // Sending fails only when the writer has failed. The writer's own error is returned below.
            send.send(bytes.to_vec()).context(|| format!("failed to write {}", place.display()))
        });
        drop(send);
        let written = writer.join().unwrap_or_else(|_| Err(Error::failed("the writing thread ended unexpectedly")))?;
        fed.map(|()| written)
    })?;
    made.put_in_place(place, total, keep_old)?;
    Ok((total, count))
}

fn feed(
    contents: &Contents,
    hashing: Hashing,
    reported: &dyn Fn(u64),
    put: &mut dyn FnMut(&[u8]) -> Result<()>,
) -> Result<()> {
    let zeros = [0; END as usize];
    for (name, item) in contents.in_order() {
        put(header(name, item.size())?.as_bytes())?;
        pour(name, item, hashing, &mut |bytes| {
            reported(bytes.len() as u64);
            put(bytes)
        })?;
        let rest = item.size().next_multiple_of(BLOCK) - item.size();
        put(&zeros[..rest as usize])?;
    }
    put(&zeros)
}

/// A tar header without times and owners, so that it does not depend on the machine or the user.
fn header(name: &str, size: u64) -> Result<Header> {
    let mut header = Header::new_ustar();
    header.set_path(name).map_err(|e| Error::invalid(format!("{name} does not fit into a tar")).source(e))?;
    header.set_entry_type(EntryType::Regular);
    header.set_size(size);
    header.set_mode(0o644);
    header.set_mtime(0);
    header.set_uid(0);
    header.set_gid(0);
    header.set_cksum();
    Ok(header)
}

/// The incomplete files. They are deleted on drop, unless they were renamed.
struct Made {
    partials: Vec<PathBuf>,
    /// The size in bytes and the digests of the volumes, for a split tar.
    split: Option<(u64, Vec<Digest>)>,
    /// The path of the incomplete list of volumes.
    list: Option<PathBuf>,
}

impl Drop for Made {
    fn drop(&mut self) {
        for path in self.partials.iter().chain(&self.list) {
            let _ = std::fs::remove_file(path);
        }
    }
}

struct Writer<'a> {
    place: &'a Path,
    made: Made,
    current: Option<(File, Sha256)>,
    remaining: u64,
    /// The size of the complete tar, in bytes.
    total: u64,
}

impl<'a> Writer<'a> {
    fn new(place: &'a Path, volume: Option<u64>, total: u64) -> Self {
        let made = Made { partials: Vec::new(), split: volume.map(|size| (size, Vec::new())), list: None };
        Self { place, made, current: None, remaining: 0, total }
    }

    fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            if self.remaining == 0 {
                self.close()?;
                self.open()?;
            }
            let (now, later) =
                bytes.split_at(usize::try_from(self.remaining).map_or(bytes.len(), |r| r.min(bytes.len())));
            let (Some((file, hasher)), Some(path)) = (&mut self.current, self.made.partials.last()) else {
                break;
            };
            file.write_all(now).writing(path, Some(self.total))?;
            if self.made.split.is_some() {
                hasher.update(now);
            }
            self.remaining -= now.len() as u64;
            bytes = later;
        }
        Ok(())
    }

    fn open(&mut self) -> Result<()> {
        let target = match self.made.split {
            Some(_) => volume_path(self.place, self.made.partials.len() as u64 + 1),
            None => self.place.to_owned(),
        };
        let path = with_suffix(&target, ".partial");
        let file = File::create(&path).writing(&path, Some(self.total))?;
        self.made.partials.push(path);
        self.remaining = self.made.split.as_ref().map_or(u64::MAX, |(size, _)| *size);
        self.current = Some((file, Sha256::new()));
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        let Some((file, hasher)) = self.current.take() else {
            return Ok(());
        };
        file.sync_all().writing(self.place, Some(self.total))?;
        if let Some((_, digests)) = &mut self.made.split {
            digests.push(Digest::from_hash(hasher.finalize().as_ref()));
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Made> {
        self.close()?;
        Ok(self.made)
    }
}

impl Made {
    /// Renames the files and replaces an existing bundle. The old list of volumes is deleted first and the new one is
    /// created last: a split tar without its list cannot be opened.
    fn put_in_place(mut self, place: &Path, total: u64, keep_old: &dyn Fn() -> Result<()>) -> Result<()> {
        let moving = || format!("failed to put the bundle at {}", place.display());
        let list = list_path(place);
        // The list is written before any file is renamed, so that a full disk cannot interrupt the replacement.
        if let Some((size, digests)) = self.split.take() {
            let base = place.file_name().unwrap_or_default().to_string_lossy();
            let text = VolumeList { size, total, digests }.to_text(&base);
            let new_list = with_suffix(&list, ".partial");
            self.list = Some(new_list.clone());
            let written = File::create(&new_list).and_then(|mut file| {
                file.write_all(text.as_bytes())?;
                file.sync_all()
            });
            written.writing(&new_list, Some(text.len() as u64))?;
        }
        keep_old()?;
        match std::fs::remove_file(&list) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(e).context(moving),
            _ => {}
        }
        let volumes = if let Some(new_list) = &self.list {
            for (number, partial) in (1..).zip(&self.partials) {
                std::fs::rename(partial, volume_path(place, number)).writing(place, None)?;
            }
            std::fs::rename(new_list, &list).writing(&list, None)?;
            if place.is_file() {
                std::fs::remove_file(place).context(moving)?;
            }
            self.partials.len() as u64
        } else {
            for partial in &self.partials {
                std::fs::rename(partial, place).writing(place, None)?;
            }
            0
        };
        // Volumes of the previous bundle, when it had more of them.
        let left = (volumes + 1..).map(|n| volume_path(place, n)).take_while(|p| p.exists());
        for path in left {
            std::fs::remove_file(&path).context(moving)?;
        }
        sync_parent(place)
    }
}

/// Flushes the directory of `path`, so that renames in it are durable.
pub(super) fn sync_parent(path: &Path) -> Result<()> {
    let parent = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let synced = File::open(parent).and_then(|dir| dir.sync_all());
    synced.context(|| format!("failed to write {}", parent.display()))
}
