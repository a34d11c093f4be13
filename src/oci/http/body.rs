//! Reads the body of a response, up to a limit.

use reqwest::Response;

use crate::core::error::{Error, Result};
use crate::core::limits::InputLimit;

/// Reads a body up to `limit`. A larger one is an error (`Invalid`), whatever length the server declares.
pub(super) async fn body(mut answer: Response, limit: &'static InputLimit, url: &str) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let broken = |e: reqwest::Error| Error::failed(format!("{url} was interrupted")).source(e.without_url());
    while let Some(piece) = answer.chunk().await.map_err(broken)? {
        limit.check((bytes.len() + piece.len()) as u64).map_err(|e| Error::beyond(url, e))?;
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}
