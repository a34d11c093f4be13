//! Writes a bundle as a directory, with hard links where the file system supports them.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use super::contents::{Contents, Item, promised};
use super::pour::{Hashing, pour, same};
use crate::bundle::build::write_error::Writing as _;
use crate::core::blob::Blob;
use crate::core::error::Result;
use crate::core::hash::hash_now;

/// Writes `contents` as the new directory `dir`. Blocks.
pub(super) fn write(contents: &Contents, dir: &Path, hashing: Hashing, reported: &dyn Fn(u64)) -> Result<()> {
    for (name, item) in contents.in_order() {
        let target = dir.join(name);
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
