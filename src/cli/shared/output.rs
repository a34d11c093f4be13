//! Files that commands write.

use std::path::Path;

use crate::bundle::Writing as _;
use crate::core::error::Result;
use crate::core::output::{PUBLIC, replace};

/// Writes or replaces a file that an argument names. `Paths::refuse_overwriting` has recognized an existing one.
pub(in crate::cli) fn write_whole(out: &Path, text: &str) -> Result<()> {
    replace(out, text.as_bytes(), PUBLIC).writing(out, Some(text.len() as u64))
}
