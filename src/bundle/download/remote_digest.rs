//! Computes the digest of a remote file.

use futures::StreamExt as _;

use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::oci::http::{Attempts, Failure, WebRequest};

/// The digest of the file that `ask` requests. The file is not stored.
pub(in crate::bundle) async fn hash_remote(ask: &WebRequest<'_>) -> Result<Digest> {
    let mut attempts = Attempts::default();
    while attempts.next().await {
        match hash_once(ask).await {
            Ok(digest) => return Ok(digest),
            Err(failure) => attempts.failed(failure)?,
        }
    }
    Err(attempts.over(&ask.url))
}

async fn hash_once(ask: &WebRequest<'_>) -> Result<Digest, Failure> {
    use sha2::Digest as _;
    let (mut hasher, mut body, mut have) = (sha2::Sha256::new(), ask.good().await?.bytes_stream(), 0);
    while let Some(piece) = body.next().await {
        let broke = |e: reqwest::Error| Error::failed(format!("{} was interrupted", ask.url)).source(e.without_url());
        let piece = piece.map_err(|e| Failure::passing(broke(e)))?;
        have += piece.len() as u64;
        ask.fits(have)?;
        hasher.update(piece);
    }
    Ok(Digest::from_hash(hasher.finalize().as_ref()))
}
