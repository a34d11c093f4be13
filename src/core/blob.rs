//! The place of a blob's bytes on disk: a file of its own, or parts of one or more larger files.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use tokio::io::AsyncRead;
use tokio_util::io::StreamReader;

use super::error::{Context as _, Result};

/// Bytes of one asynchronous read.
const STRIDE: usize = 256 << 10;

/// A part of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    /// The file.
    pub path: PathBuf,
    /// The offset of the part in the file, in bytes.
    pub offset: u64,
    /// The length of the part, in bytes.
    pub len: u64,
}

/// The files of a [`Blob`]: device, inode, size and times of each. Two equal stamps mean unchanged files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stamp(Vec<(u64, u64, u64, [i64; 4])>);

/// The place of a blob's bytes, in order. No file is opened before it is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blob {
    /// The parts that the blob consists of.
    pub pieces: Vec<Piece>,
}

impl Blob {
    /// A blob that is a complete file.
    pub fn of_file(path: &Path) -> Result<Self> {
        let len = std::fs::metadata(path).context(|| format!("failed to access {}", path.display()))?.len();
        Ok(Self { pieces: vec![Piece { path: path.to_owned(), offset: 0, len }] })
    }

    /// Its size in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.pieces.iter().map(|p| p.len).sum()
    }

    /// The `len` bytes from `from` on, or fewer when the blob ends before.
    #[must_use]
    pub fn slice(&self, from: u64, len: u64) -> Self {
        let (mut skip, mut left) = (from, len);
        let mut pieces = Vec::new();
        for piece in &self.pieces {
            if left == 0 {
                break;
            }
            if skip >= piece.len {
                skip -= piece.len;
                continue;
            }
            let len = left.min(piece.len - skip);
            pieces.push(Piece { path: piece.path.clone(), offset: piece.offset + skip, len });
            (skip, left) = (0, left - len);
        }
        Self { pieces }
    }

    /// The identity and the times of its files now. The stamp changes when a file is written or replaced. Blocks.
    pub fn stamp(&self) -> Result<Stamp> {
        use std::os::unix::fs::MetadataExt as _;
        let of = |piece: &Piece| {
            let meta =
                std::fs::metadata(&piece.path).context(|| format!("failed to access {}", piece.path.display()))?;
            let times = [meta.mtime(), meta.mtime_nsec(), meta.ctime(), meta.ctime_nsec()];
            Ok((meta.dev(), meta.ino(), meta.len(), times))
        };
        self.pieces.iter().map(of).collect::<Result<_>>().map(Stamp)
    }

    /// A blocking reader of all bytes. It returns an error when a file is shorter than expected.
    #[must_use]
    pub fn reader(&self) -> BlobReader {
        BlobReader { pieces: self.pieces.clone(), at: 0, done: 0, open: None }
    }

    /// Reads `len` bytes from `from` on, or fewer when the blob ends before. The bytes are streamed, so memory use does
    /// not depend on their number.
    pub async fn read(&self, from: u64, len: u64) -> Result<Box<dyn AsyncRead + Send + Unpin>> {
        let mut reader = self.slice(from, len).reader();
        // Opens the first file now, so that a missing file is an error of this call and not of the first read.
        let reader =
            blocking(move || reader.ready().map(|()| reader)).await.context(|| format!("failed to read {self}"))?;
        Ok(streamed(reader))
    }
}

/// Reads from a blocking reader on other threads.
pub(crate) fn streamed(reader: impl Read + Send + 'static) -> Box<dyn AsyncRead + Send + Unpin> {
    let pieces = futures::stream::try_unfold(reader, |mut reader| {
        blocking(move || {
            let mut bytes = Vec::with_capacity(STRIDE);
            let read = reader.by_ref().take(STRIDE as u64).read_to_end(&mut bytes)?;
            Ok((read > 0).then(|| (io::Cursor::new(bytes), reader)))
        })
    });
    Box::new(StreamReader::new(Box::pin(pieces)))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

impl fmt::Display for Blob {
    /// The path, for messages.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.pieces.as_slice() {
            [] => f.write_str("no bytes"),
            [first, rest @ ..] => {
                write!(f, "{}", first.path.display())?;
                if first.offset > 0 {
                    write!(f, " from byte {} on", first.offset)?;
                }
                if rest.is_empty() { Ok(()) } else { write!(f, " and {} more files", rest.len()) }
            }
        }
    }
}

/// A blocking reader of a [`Blob`]. It has one file open at a time.
#[derive(Debug)]
pub struct BlobReader {
    pieces: Vec<Piece>,
    at: usize,
    /// Bytes of the current piece that were read.
    done: u64,
    open: Option<File>,
}

impl BlobReader {
    /// Opens the next file, unless the current piece has bytes left.
    fn ready(&mut self) -> io::Result<()> {
        while self.pieces.get(self.at).is_some_and(|p| self.done == p.len) {
            (self.at, self.done, self.open) = (self.at + 1, 0, None);
        }
        if let (Some(piece), None) = (self.pieces.get(self.at), &self.open) {
            let mut file = File::open(&piece.path).map_err(|e| named(piece, &e))?;
            let at = piece.offset + self.done;
            if at > 0 {
                file.seek(SeekFrom::Start(at)).map_err(|e| named(piece, &e))?;
            }
            // With this advice the kernel reads further ahead, as for sha256sum. Some file systems do not support it,
            // which is no error.
            let _ = rustix::fs::fadvise(&file, piece.offset, None, rustix::fs::Advice::Sequential);
            self.open = Some(file);
        }
        Ok(())
    }
}

impl Read for BlobReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.ready()?;
        let (Some(piece), Some(file)) = (self.pieces.get(self.at), &mut self.open) else {
            return Ok(0);
        };
        let most = usize::try_from(piece.len - self.done).unwrap_or(usize::MAX).min(buffer.len());
        let read = file.read(&mut buffer[..most]).map_err(|e| named(piece, &e))?;
        if read == 0 && most > 0 {
            let missing = piece.len - self.done;
            let text = format!("{} ends {missing} bytes too early", piece.path.display());
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
        }
        self.done += read as u64;
        Ok(read)
    }
}

fn named(piece: &Piece, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", piece.path.display()))
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    fn three(dir: &Path) -> Blob {
        let pieces =
            [("a", "..012", 2, 3), ("b", "3456", 0, 4), ("c", "x789x", 1, 3)].map(|(name, text, offset, len)| {
                let path = dir.join(name);
                std::fs::write(&path, text).unwrap_or_else(|e| panic!("{e}"));
                Piece { path, offset, len }
            });
        Blob { pieces: pieces.into() }
    }

    #[tokio::test]
    async fn any_range_of_a_blob_is_read_across_its_pieces() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let blob = three(dir.path());
        assert_eq!(blob.size(), 10);
        for from in 0..=10_usize {
            for len in 0..=11_usize {
                let mut text = String::new();
                let mut reader = blob.read(from as u64, len as u64).await.unwrap_or_else(|e| panic!("{e}"));
                reader.read_to_string(&mut text).await.unwrap_or_else(|e| panic!("{e}"));
                assert_eq!(text, "0123456789"[from..(from + len).min(10)], "{from} {len}");
                let slice = blob.slice(from as u64, len as u64);
                assert_eq!(slice.size(), text.len() as u64);
                let again = std::io::read_to_string(slice.reader()).unwrap_or_else(|e| panic!("{e}"));
                assert_eq!(again, text);
            }
        }
    }

    #[tokio::test]
    async fn read_of_a_truncated_blob_file_is_an_error() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let blob = three(dir.path());
        std::fs::write(dir.path().join("b"), "34").unwrap_or_else(|e| panic!("{e}"));
        let mut text = String::new();
        let mut reader = blob.read(0, 10).await.unwrap_or_else(|e| panic!("{e}"));
        let error = reader.read_to_string(&mut text).await.map_err(|e| e.to_string());
        assert!(error.is_err_and(|e| e.ends_with("b ends 2 bytes too early")));
        std::fs::remove_file(dir.path().join("c")).unwrap_or_else(|e| panic!("{e}"));
        assert!(blob.read(7, 1).await.is_err());
    }
}
