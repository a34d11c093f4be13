//! Converts a bundle from one form to another.

use std::path::Path;
use std::sync::Arc;

use super::reader::Bundle;
use crate::bundle::form::{Hashing, Output, Written, write};
use crate::core::Sink;
use crate::core::error::Result;

/// Writes the bundle or delta at `from` to `out`. `from` can have any form. The same files give the same bytes. Every
/// blob is hashed on the way.
pub async fn pack(from: &Path, out: &Output, sink: Arc<dyn Sink>) -> Result<Written> {
    write(Bundle::open_any(from)?.contents, out, Hashing::All, sink).await
}
