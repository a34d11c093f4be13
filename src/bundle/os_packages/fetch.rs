//! Limits for the metadata of a repository, and the decompression of its indices.

use std::io::{BufRead, BufReader, Read};

use flate2::read::MultiGzDecoder;

use crate::core::error::{Error, Kind, Result};
use crate::core::limits::PACKAGE_INDEX;

/// The largest window of an xz or zstd stream, in bytes.
const MAX_WINDOW: u64 = 128 << 20;

/// Decompresses `packed` and passes the result to `read`. The suffix of `name` determines the format: gz, xz, zst, or
/// none. Blocks.
///
/// Errors (`Invalid`): invalid data, or a result of more than `unpacked` bytes or 1 GiB.
pub(super) fn unpack<T>(
    packed: impl Read,
    name: &str,
    unpacked: Option<u64>,
    read: impl FnOnce(&mut dyn BufRead) -> Result<T>,
) -> Result<T> {
    let reading = || format!("failed to unpack {name}");
    let file = BufReader::new(packed);
    let plain: Box<dyn Read + '_> = match name.rsplit('.').next() {
        Some("gz") => Box::new(MultiGzDecoder::new(file)),
        Some("xz") => Box::new(lzma_rust2::XzReader::new_mem_limit(file, true, (MAX_WINDOW >> 10) as u32)),
        Some("zst") => Box::new(
            ruzstd::decoding::StreamingDecoder::new_with_max_window_size(file, MAX_WINDOW)
                .map_err(|e| Error::invalid(reading()).source(e.to_string()))?,
        ),
        _ => Box::new(file),
    };
    let limit = unpacked.unwrap_or(u64::MAX).min(PACKAGE_INDEX.most);
    let mut bounded = BufReader::new(Bounded { inner: plain, left: limit });
    read(&mut bounded).map_err(|e| e.with_kind(Kind::Invalid))
}

/// A reader that fails after `left` bytes. `Read::take` would end without an error.
struct Bounded<R> {
    inner: R,
    left: u64,
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.left = self.left.checked_sub(count as u64).ok_or_else(|| {
            std::io::Error::other("it unpacks to more than the repository specifies, or than the limit `package-index`")
        })?;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::core::error::Context as _;

    #[test]
    fn decompression_bomb_in_package_index_is_refused() -> std::io::Result<()> {
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
        packed.write_all(&vec![0; 4 << 20])?;
        let packed = packed.finish()?;
        let count = |unpacked| {
            unpack(packed.as_slice(), "Packages.gz", unpacked, |reader| {
                let mut all = Vec::new();
                reader.read_to_end(&mut all).context(|| "failed to read it".into())
            })
        };
        assert_eq!(count(Some(4 << 20)).ok(), Some(4 << 20));
        assert_eq!(count(None).ok(), Some(4 << 20));
        assert_eq!(count(Some(1 << 20)).map_err(|e| e.kind()), Err(Kind::Invalid));
        for name in ["Packages.xz", "Packages.zst"] {
            let broken = unpack(packed.as_slice(), name, None, |reader| {
                std::io::copy(reader, &mut std::io::sink()).context(|| "failed to read it".into())
            });
            assert_eq!(broken.map_err(|e| e.kind()), Err(Kind::Invalid), "{name}");
        }
        Ok(())
    }
}
