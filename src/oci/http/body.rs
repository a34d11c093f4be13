//! Reads the body of a response, up to a limit.

use reqwest::Response;

use crate::core::error::{Error, Result};

/// Reads a body of at most `max` bytes. A larger one is an error (`Invalid`), whatever length the server declares.
pub(super) async fn body(mut answer: Response, max: usize, url: &str) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let broken = |e: reqwest::Error| Error::failed(format!("{url} was interrupted")).source(e.without_url());
    while let Some(piece) = answer.chunk().await.map_err(broken)? {
        if bytes.len() + piece.len() > max {
            return Err(Error::invalid(format!("{url} is larger than {} MiB", max >> 20)));
        }
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}
