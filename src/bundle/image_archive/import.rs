//! The archives of an inventory in a lock, in a build and in a bundle.

use std::collections::BTreeSet;
use std::path::Path;

use super::files::Files;
use super::images::images;
use crate::bundle::fetch::cached;
use crate::bundle::lockfile::{Lock, LockedImage, PATH, path_source};
use crate::bundle::manifest::BundleManifest;
use crate::bundle::progress::reported;
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Outcome, Sink};
use crate::inventory::Inventory;

/// The images of `images.archives`.
///
/// Errors (`Invalid`): an archive is unusable, or two images have one name.
pub(in crate::bundle) async fn import_archives(inv: &Inventory, sink: &dyn Sink) -> Result<Vec<LockedImage>> {
    let mut all: Vec<LockedImage> = Vec::new();
    for path in &inv.images.archives {
        for image in import(inv, path, sink).await? {
            if all.iter().any(|other| other.name == image.name) {
                return Err(Error::invalid(format!(
                    "{} has {}, which an archive has already",
                    path.display(),
                    image.name
                ))
                .hint("keep each image in one archive of images.archives"));
            }
            all.push(image);
        }
    }
    Ok(all)
}

async fn import(inv: &Inventory, path: &Path, sink: &dyn Sink) -> Result<Vec<LockedImage>> {
    let shown = path.display();
    let (file, arches) = (inv.locate(path), inv.cluster.arch.clone());
    let unusable = |cause: Error| {
        Error::invalid(format!("failed to read the images of {shown}"))
            .source(cause)
            .hint("create it with `docker save -o FILE NAME:TAG`, or with `skopeo copy SOURCE oci:DIR:NAME:TAG`")
    };

    reported(sink, &format!("read/-/{shown}"), format!("archive {shown}"), async {
        let reading = tokio::task::spawn_blocking(move || images(&mut Files::open(&file)?, &arches));
        let mut all = reading.await.context(|| format!("failed to read {shown}"))?.map_err(unusable)?;
        all.iter_mut().for_each(|image| image.source = Some(path_source(path)));
        Ok((all, Outcome::Unchanged))
    })
    .await
}

/// Copies the locked archives into the cache for a build. The cache replaces only one that this machine lacks.
///
/// Errors (`Invalid`): an archive has other images than the lock.
pub async fn keep_archives(inv: &Inventory, lock: &Lock, sink: &dyn Sink) -> Result<()> {
    let sources: BTreeSet<&String> = lock.images.iter().filter_map(|image| image.source.as_ref()).collect();
    for source in sources {
        let path = Path::new(source.strip_prefix(PATH).unwrap_or(source));
        let locked: Vec<&LockedImage> =
            lock.images.iter().filter(|image| image.source.as_ref() == Some(source)).collect();
        if !inv.locate(path).exists() && locked.iter().all(|image| cached(&image.digest).exists()) {
            continue;
        }

        let present = import(inv, path, sink).await?;
        if present.len() != locked.len() || !present.iter().all(|image| locked.contains(&image)) {
            return Err(Error::invalid(format!("{} has other images than the lock pins", path.display()))
                .hint("run `provision bundle lock --keep` to pin the current content"));
        }
    }
    Ok(())
}

/// The archives of the inventory from which the bundle has no image.
pub(in crate::bundle) fn missing_archives(inv: &Inventory, bundle: &BundleManifest) -> Vec<String> {
    let missing =
        inv.images.archives.iter().filter(|path| bundle.artifacts.iter().all(|a| a.source != path_source(path)));
    missing.map(|path| format!("the images of {}", path.display())).collect()
}
