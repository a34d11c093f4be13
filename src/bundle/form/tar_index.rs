//! Lists the members of a tar with their offsets. Only the headers are read.
//!
//! The `tar` crate reads names of any length into memory, so the headers are parsed here. Only members that a bundle
//! can have are accepted: files and directories with short names.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use tar::{EntryType, Header, PaxExtensions};

use crate::core::blob::Blob;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;

/// The block size of a tar, in bytes.
pub(super) const BLOCK: u64 = 512;
/// The size of the end marker of a tar, in bytes: two blocks of zeros.
pub(super) const END: u64 = 2 * BLOCK;
/// The maximum number of files. No known bundle comes near it.
const MAX_MEMBERS: usize = limits::BUNDLE_FILES.most as usize;
/// The largest extended header that is accepted, in bytes. Other programs store times in them.
const MAX_EXTENDED: u64 = 64 << 10;
/// How files of gzip, zstd, xz and zip begin.
const COMPRESSED: [&[u8]; 4] = [b"\x1f\x8b", b"\x28\xb5\x2f\xfd", b"\xfd7zXZ", b"PK\x03\x04"];

/// The regular files in `tar` by name. `place` names the bundle in errors. Blocks.
///
/// Errors (`Invalid`): names that point outside of the bundle, links, devices, duplicate names, a name that is both a
/// file and a directory, an invalid header, a truncated archive.
pub(super) fn index(tar: &Blob, place: &Path) -> Result<BTreeMap<String, Blob>> {
    let bad = |what: String| {
        Error::invalid(format!("the bundle {} {what}", place.display()))
            .hint("copy it again from its medium; `provision bundle pack` makes a tar of a bundle's directory")
    };
    let (total, mut at, mut count) = (tar.size(), 0, 0);
    let mut files = BTreeMap::new();
    loop {
        let early = || bad(format!("ends too early: after {total} bytes, in the middle of its archive"));
        let block = read(tar, at, BLOCK)?.ok_or_else(early)?;
        if block.iter().all(|b| *b == 0) {
            // The second block of the end marker. A file that was truncated between two members has neither.
            read(tar, at + BLOCK, BLOCK)?.ok_or_else(early)?;
            break;
        }
        count += 1;
        if count > MAX_MEMBERS {
            return Err(bad(format!("contains more than {MAX_MEMBERS} files")).source(limits::BUNDLE_FILES.exceeded()));
        }
        let header = Header::from_byte_slice(&block);
        let garbage = || bad(format!("is not a tar, or is damaged: there is no header at byte {at}"));
        if checksum(&block) != header.cksum().ok() {
            if at == 0 && COMPRESSED.iter().any(|start| block.starts_with(start)) {
                let message = format!("{} is compressed, and a bundle is read in place", place.display());
                return Err(Error::invalid(message)
                    .hint("unpack it with `tar -xf`, and name the directory that has bundle.json"));
            }
            return Err(garbage());
        }
        let size = header.entry_size().map_err(|_| garbage())?;
        let end = size.checked_next_multiple_of(BLOCK).and_then(|n| n.checked_add(at + BLOCK)).ok_or_else(garbage)?;
        if end > total {
            return Err(early());
        }
        let data = tar.slice(at + BLOCK, size);
        at = end;
        let kind = header.entry_type();
        if matches!(kind, EntryType::XHeader | EntryType::XGlobalHeader) {
            if size > MAX_EXTENDED || overrides(&bytes(&data)?) {
                return Err(bad("has an extended header that no bundle has".into()));
            }
            continue;
        }
        if matches!(kind, EntryType::GNULongName | EntryType::GNULongLink) {
            return Err(bad("contains a name that is too long for a bundle".into()));
        }
        let name = String::from_utf8(header.path_bytes().into_owned()).ok();
        let name = name.ok_or_else(|| bad("contains a name that is not UTF-8".into()))?;
        let shown = name.escape_debug().to_string();
        let plain = name.strip_prefix("./").unwrap_or(&name).trim_end_matches('/');
        if kind.is_dir() {
            if !plain.is_empty() && plain != "." && !fits(plain) {
                return Err(bad(format!("contains `{shown}`, which points outside of it")));
            }
            continue;
        }
        if !fits(plain) || name.ends_with('/') {
            return Err(bad(format!("contains `{shown}`, which points outside of it")));
        }
        if !matches!(kind, EntryType::Regular) {
            return Err(bad(format!("contains `{shown}`, which is neither file nor directory")));
        }
        if files.insert(plain.to_owned(), data).is_some() {
            return Err(bad(format!("contains `{shown}` twice")));
        }
    }
    for name in files.keys() {
        let mut ancestors = name.match_indices('/').map(|(i, _)| &name[..i]);
        if let Some(both) = ancestors.find(|a| files.contains_key(*a)) {
            return Err(bad(format!("contains `{both}` as a file and as a directory")));
        }
    }
    Ok(files)
}

/// Reads `len` bytes of the archive at offset `at`; `None` when the archive is shorter.
fn read(tar: &Blob, at: u64, len: u64) -> Result<Option<Vec<u8>>> {
    let part = tar.slice(at, len);
    if part.size() < len { Ok(None) } else { bytes(&part).map(Some) }
}

fn bytes(part: &Blob) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    part.reader().read_to_end(&mut bytes).context(|| format!("failed to read {part}"))?;
    Ok(bytes)
}

/// The checksum of a header: the sum of its bytes, with spaces in place of the checksum field.
fn checksum(block: &[u8]) -> Option<u32> {
    let (before, after) = (block.get(..148)?, block.get(156..)?);
    Some(before.iter().chain(after).map(|b| u32::from(*b)).sum::<u32>() + 8 * u32::from(b' '))
}

/// Whether an extended header changes the name, size or type of the next member. Programs differ in how they apply such
/// headers, so two of them could read different files.
fn overrides(extended: &[u8]) -> bool {
    PaxExtensions::new(extended).any(|pair| {
        pair.map_or(true, |p| {
            p.key().map_or(true, |k| matches!(k, "path" | "size" | "linkpath") || k.starts_with("GNU."))
        })
    })
}

/// Whether a name is valid in a bundle: relative, without `.` and `..`, without control characters, and at most 255
/// bytes long. Pure.
pub(crate) fn fits(name: &str) -> bool {
    name.len() <= 255
        && !name.chars().any(char::is_control)
        && name.split('/').all(|part| !part.is_empty() && part != "." && part != "..")
}

#[cfg(test)]
#[path = "tar_index_tests.rs"]
mod tests;
