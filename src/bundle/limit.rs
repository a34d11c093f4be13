//! Reads files of unknown origin with a limit, so that they cannot fill the memory.

use std::io::Read as _;
use std::path::Path;

use crate::core::error::{Context as _, Error, Result};

/// The largest text file that is read, in bytes: `bundle.json`, `index.json`, a lock, a bill of materials. The
/// description of a thousand artifacts has less than 4 MiB.
pub(super) const MAX_TEXT: u64 = 64 << 20;

/// Reads a text file of at most [`MAX_TEXT`] bytes.
///
/// Errors (`Invalid`): the file does not exist, is larger, or is not UTF-8.
pub(super) fn read_text(path: &Path) -> Result<String> {
    let shown = path.display();
    crate::core::text::decode(read_bytes(path)?)
        .map_err(|e| Error::invalid(format!("{shown} is not UTF-8 text")).source(e))
}

/// Reads a file of at most [`MAX_TEXT`] bytes.
///
/// Errors (`Invalid`): the file does not exist, or is larger.
pub(super) fn read_bytes(path: &Path) -> Result<Vec<u8>> {
    let shown = path.display();
    let file = std::fs::File::open(path).map_err(|e| Error::invalid(format!("failed to open {shown}")).source(e))?;
    let mut bytes = Vec::new();
    file.take(MAX_TEXT + 1).read_to_end(&mut bytes).context(|| format!("failed to read {shown}"))?;
    if bytes.len() as u64 > MAX_TEXT {
        return Err(Error::invalid(format!("{shown} is larger than {} MiB", MAX_TEXT >> 20)));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_file_larger_than_64_mib_is_refused() {
        let error = read_text(Path::new("/dev/zero")).map_err(|e| e.to_string());
        assert_eq!(error, Err("/dev/zero is larger than 64 MiB".to_owned()));
    }
}
