//! Reads files into memory, up to a limit.

use std::fs::File;
use std::io::{Read, Result};
use std::path::Path;

use super::{InputLimit, PIPE, check_json};

/// Reads a file, a pipe or a device. A file beyond the limit is refused without reading it.
///
/// Errors: it cannot be read; `FileTooLarge`, which wraps [`super::Exceeded`].
pub fn read(path: impl AsRef<Path>, limit: &'static InputLimit) -> Result<Vec<u8>> {
    let file = File::open(path)?;
    let data = file.metadata()?;
    if !data.is_file() {
        return read_from(file, 0, if limit.most > PIPE.most { PIPE } else { limit });
    }
    read_from(file, data.len(), limit)
}

/// As [`read`], for JSON, whose nesting is checked too.
pub fn read_json(path: &Path, limit: &'static InputLimit) -> Result<Vec<u8>> {
    let bytes = read(path, limit)?;
    check_json(&bytes)?;
    Ok(bytes)
}

/// Reads all of `reader`, which is expected to have `size` bytes. The limit also holds when it has more.
///
/// Errors: as [`read`].
pub fn read_from(reader: impl Read, size: u64, limit: &'static InputLimit) -> Result<Vec<u8>> {
    limit.check(size)?;
    // A vector that grows would leave copies of a key in memory.
    let mut bytes = Vec::with_capacity(usize::try_from(size).unwrap_or(0));
    reader.take(limit.most + 1).read_to_end(&mut bytes)?;
    limit.check(bytes.len() as u64)?;
    Ok(bytes)
}
