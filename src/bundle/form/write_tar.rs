//! Writes a bundle as one tar or as volumes. The same contents give the same bytes. One thread reads and hashes the
//! input, another one writes and hashes the output.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::mpsc::sync_channel;

use sha2::{Digest as _, Sha256};
use tar::{EntryType, Header};

use super::contents::Contents;
use super::pour::{Hashing, pour};
use super::tar_index::{BLOCK, END};
use super::volume_list::{MAX_VOLUMES, VolumeList};
use super::volumes::{list_path, volume_path};
use super::work_dir::WorkDir;
use crate::bundle::build::write_error::Writing as _;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Kind, Result};

/// The number of pieces in the queue between the two threads.
const IN_FLIGHT: usize = 4;

/// Writes the tar of `contents` for `place` into `work`, or its volumes of `volume` bytes and their list. Returns the size of
/// the tar in bytes and the number of volumes. Blocks.
pub(super) fn write(
    contents: &Contents,
    work: &WorkDir,
    place: &Path,
    volume: Option<u64>,
    hashing: Hashing,
    reported: &dyn Fn(u64),
) -> Result<(u64, u64)> {
    let padded = |size: u64| size.next_multiple_of(BLOCK) + BLOCK;
    let total = contents.files.values().map(|i| padded(i.size())).sum::<u64>() + END;
    let count = volume.map_or(1, |v| total.div_ceil(v));
    if count > MAX_VOLUMES {
        return Err(Error::new(Kind::Usage, format!("{total} bytes need {count} volumes, the limit is {MAX_VOLUMES}"))
            .hint(format!("use larger volumes: at least {} bytes", total.div_ceil(MAX_VOLUMES))));
    }
    let (send, receive) = sync_channel::<Vec<u8>>(IN_FLIGHT);
    std::thread::scope(|threads| {
        let writer = threads.spawn(move || {
            let list = volume.map(|size| VolumeList { size, total, digests: Vec::new() });
            let mut writer = Writer { work, place, total, list, current: None, remaining: 0 };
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
        writer.join().unwrap_or_else(|_| Err(Error::failed("the writing thread ended unexpectedly")))?;
        fed
    })?;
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

/// Writes the tar, or its volumes, into the work directory. Errors name the final place.
struct Writer<'a> {
    work: &'a WorkDir,
    place: &'a Path,
    /// The size of the complete tar, in bytes.
    total: u64,
    /// For a split tar, the volumes that are complete.
    list: Option<VolumeList>,
    current: Option<(File, Sha256)>,
    /// The bytes that still fit into the current file.
    remaining: u64,
}

impl Writer<'_> {
    fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            if self.remaining == 0 {
                self.close()?;
                self.open()?;
            }
            let (now, later) =
                bytes.split_at(usize::try_from(self.remaining).map_or(bytes.len(), |r| r.min(bytes.len())));
            let Some((file, hasher)) = &mut self.current else { break };

            file.write_all(now).writing(self.place, Some(self.total))?;
            if self.list.is_some() {
                hasher.update(now);
            }
            self.remaining -= now.len() as u64;
            bytes = later;
        }
        Ok(())
    }

    fn open(&mut self) -> Result<()> {
        let (path, size) = match &self.list {
            Some(list) => (volume_path(self.place, list.digests.len() as u64 + 1), list.size),
            None => (self.place.to_owned(), u64::MAX),
        };
        let file = File::create_new(self.work.path_of(&path)).writing(&path, Some(self.total))?;
        (self.current, self.remaining) = (Some((file, Sha256::new())), size);
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        let Some((file, hasher)) = self.current.take() else {
            return Ok(());
        };
        file.sync_all().writing(self.place, Some(self.total))?;
        if let Some(list) = &mut self.list {
            list.digests.push(Digest::from_hash(hasher.finalize().as_ref()));
        }
        Ok(())
    }

    fn finish(mut self) -> Result<()> {
        self.close()?;
        let Some(list) = &self.list else { return Ok(()) };

        let path = list_path(self.place);
        let text = list.to_text(&self.place.file_name().unwrap_or_default().to_string_lossy());
        std::fs::write(self.work.path_of(&path), &text).writing(&path, Some(text.len() as u64))
    }
}
