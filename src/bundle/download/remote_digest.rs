//! Computes the digest of a remote file.

use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::oci::http::{Attempts, Failure, Pieces, WebRequest};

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
    let (mut hasher, mut body, mut have) = (sha2::Sha256::new(), Pieces::of(ask.good().await?), 0);
    let broke = |e: Error| Failure::passing(Error::new(e.kind(), format!("{} was interrupted", ask.url)).source(e));
    while let Some(piece) = body.next().await.map_err(broke)? {
        have += piece.len() as u64;
        ask.fits(have)?;
        hasher.update(piece);
    }
    Ok(Digest::from_hash(hasher.finalize().as_ref()))
}
