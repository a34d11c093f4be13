//! Deletes unused blobs from the directory of a bundle.

use std::path::Path;

use super::reader::Bundle;
use super::references::reached;
use crate::bundle::form::{BLOBS, promised};
use crate::core::error::{Context as _, Error, Result};

/// Deletes the blobs in the directory `dir` that neither `bundle.json` nor `index.json` refers to. Returns the number
/// of deleted files and their size in bytes. Blocks.
///
/// Errors (`Invalid`): a tar, a delta, or an incomplete bundle. Nothing is deleted then.
pub fn prune(dir: &Path) -> Result<(u64, u64)> {
    let bundle = Bundle::open(dir)?;
    if !dir.is_dir() {
        return Err(Error::invalid(format!("{} is not a directory: only a directory can be pruned", dir.display()))
            .hint("run `provision bundle unpack`, prune, then run `provision bundle pack`"));
    }
    let kept = reached(&bundle);
    if !kept.problems.is_empty() {
        return Err(Error::invalid(format!(
            "{} is incomplete; nothing was removed:\n  {}",
            dir.display(),
            kept.problems.join("\n  ")
        ))
        .hint("`provision bundle verify` lists every problem"));
    }
    let unused = |name: &str| name.starts_with(BLOBS) && promised(name).is_none_or(|d| !kept.blobs.contains_key(&d));
    let (mut count, mut bytes) = (0, 0);
    for (name, item) in bundle.contents.files.iter().filter(|(name, _)| unused(name)) {
        let path = dir.join(name);
        std::fs::remove_file(&path).context(|| format!("failed to remove {}", path.display()))?;
        (count, bytes) = (count + 1, bytes + item.size());
    }
    Ok((count, bytes))
}
