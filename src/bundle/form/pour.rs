//! Copies a file of a bundle in pieces, and verifies its digest on the way.

use std::io::Read as _;

use sha2::{Digest as _, Sha256};

use super::contents::{Item, promised};
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};

/// The size of a piece, in bytes.
const STRIDE: usize = 512 << 10;

/// Passes the bytes of `item` to `put`. Returns an error when the file is shorter than expected, or when `hashing`
/// requests it and the digest of a blob is wrong.
pub(super) fn pour(name: &str, item: &Item, hashing: Hashing, put: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<()> {
    let reading = || format!("failed to read {name} of the bundle");
    let promised = promised(name).filter(|_| hashing != Hashing::None);
    let (mut reader, mut hasher, mut buffer) = (item.reader(), Sha256::new(), vec![0; STRIDE]);
    loop {
        let read = reader.read(&mut buffer).context(reading)?;
        if read == 0 {
            break;
        }
        if promised.is_some() {
            hasher.update(&buffer[..read]);
        }
        put(&buffer[..read])?;
    }
    match promised {
        Some(wanted) => same(&wanted, &Digest::from_hash(hasher.finalize().as_ref()), item),
        None => Ok(()),
    }
}

/// Returns an error when the two digests of a blob differ.
pub(super) fn same(wanted: &Digest, found: &Digest, item: &Item) -> Result<()> {
    if wanted == found {
        return Ok(());
    }
    let place = match item {
        Item::Stored(blob) => format!(" ({blob})"),
        Item::Made(_) => String::new(),
    };
    Err(Error::invalid(format!("the blob {wanted}{place} hashes to {found}: it is damaged"))
        .hint("copy the bundle again from its medium or build it again; `provision bundle verify` lists every problem"))
}

/// Which blobs to hash while a bundle is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hashing {
    /// All of them.
    All,
    /// None. This run hashed them already when it downloaded them.
    None,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_blob_is_refused_unless_it_was_already_verified() {
        let name = format!("blobs/sha256/{}", Digest::of(b"right").hex());
        let poured = |hashing, body: &[u8]| {
            let mut all = Vec::new();
            let put = &mut |bytes: &[u8]| {
                all.extend_from_slice(bytes);
                Ok(())
            };
            pour(&name, &Item::Made(body.to_vec()), hashing, put).map(|()| all).map_err(|e| e.to_string())
        };
        assert_eq!(poured(Hashing::All, b"right"), Ok(b"right".to_vec()));
        assert!(poured(Hashing::All, b"wrong").is_err_and(|e| e.ends_with("it is damaged")));
        assert_eq!(poured(Hashing::None, b"wrong"), Ok(b"wrong".to_vec()));
    }
}
