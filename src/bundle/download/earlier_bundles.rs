//! Earlier bundles as a source, for what upstream has withdrawn. They need no signature: only blobs whose digests a lock
//! pins are used.

use std::path::PathBuf;

use super::transfer::{cached, into_cache};
use crate::bundle::lock::file::Lock;
use crate::bundle::progress::reported;
use crate::bundle::store::delta::of_lock;
use crate::bundle::store::manifest::Artifact;
use crate::bundle::store::reader::Bundle;
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Outcome, Sink};

/// Copies the blobs that `lock` pins from these bundles or deltas into the cache. Returns the artifacts of the bundles.
///
/// Errors (`Invalid`): a bundle cannot be opened, or a blob is damaged.
pub async fn fill_cache(bundles: &[PathBuf], lock: &Lock, sink: &dyn Sink) -> Result<Vec<Artifact>> {
    let mut artifacts = Vec::new();
    for path in bundles {
        let (bundle, shown) = (Bundle::open_any(path)?, path.display());
        artifacts.extend(bundle.manifest().artifacts.iter().cloned());

        let lock = lock.clone();
        let copying = async {
            let copied = tokio::task::spawn_blocking(move || copy_pinned(&bundle, &lock)).await;
            Ok((copied.context(|| format!("failed to read {shown}"))??, Outcome::Unchanged))
        };
        reported(sink, &format!("read/-/{shown}"), format!("bundle {shown}"), copying).await?;
    }
    Ok(artifacts)
}

fn copy_pinned(bundle: &Bundle, lock: &Lock) -> Result<()> {
    for digest in of_lock(lock, bundle.manifest()).iter().filter(|digest| !cached(digest).exists()) {
        let Some(blob) = bundle.contents.blob(digest) else { continue };
        if into_cache(&mut blob.reader())? != *digest {
            return Err(Error::invalid(format!("the blob {digest} of {} is damaged", bundle.place().display()))
                .hint("name another copy of the bundle"));
        }
    }
    Ok(())
}

/// Adds the way out for something that is locked and that its source no longer has.
#[must_use]
pub fn suggest_earlier(error: Error) -> Error {
    // The hints of an error hide those of its causes.
    let inner = if error.hints().is_empty() { error.nearest_hints().to_vec() } else { Vec::new() };
    let error = inner.into_iter().fold(error, Error::hint);
    error.hint("if upstream has withdrawn it, name an earlier bundle that has it: --from BUNDLE")
}
