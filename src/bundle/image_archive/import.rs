//! The archives of an inventory in a lock, in a build and in a bundle.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::files::{Files, cached_json};
use super::images::images;
use super::matching::served;
use crate::bundle::download::transfer::cached;
use crate::bundle::lock::file::{Lock, LockedImage, PATH, path_source};
use crate::bundle::progress::reported;
use crate::bundle::store::manifest::BundleManifest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::refusal::listed;
use crate::core::{Event, Outcome, Sink};
use crate::inventory::Inventory;

/// The images of `images.archives`. Of several with one name, the first one counts.
///
/// Errors (`Invalid`): an archive is unusable or adds no image, or two different images have one name.
pub(in crate::bundle) async fn import_archives(inv: &Inventory, sink: &dyn Sink) -> Result<Vec<LockedImage>> {
    let mut archives = Vec::new();
    for path in &inv.images.archives {
        archives.push((path.display(), import(inv, path, sink).await?));
    }
    // A bundle must name each archive as a source, so a shared image counts as that of the smaller one.
    archives.sort_by_key(|(_, images)| images.len());

    let mut all: Vec<LockedImage> = Vec::new();
    for (path, images) in archives {
        let adds_image = images.iter().any(|image| all.iter().all(|other| other.name != image.name));
        for image in images {
            if let Some(other) = all.iter().find(|other| other.name == image.name)
                && !is_same(other, &image)?
            {
                let first = other.source.as_deref().unwrap_or_default().trim_start_matches(PATH);
                return Err(Error::invalid(format!("{first} and {path} have different images named {}", image.name))
                    .hint("save the same image in both archives, or give one of the images another tag"));
            }
            all.push(image);
        }
        if !adds_image {
            return Err(Error::invalid(format!("{path} has only images that other archives have too"))
                .hint("remove it from images.archives"));
        }
    }
    Ok(all)
}

/// Whether two images have the same configuration, which names their files. The manifests differ between formats.
fn is_same(one: &LockedImage, other: &LockedImage) -> Result<bool> {
    let configurations = |image: &LockedImage| -> Result<Vec<Value>> {
        image.manifests.values().map(|manifest| Ok(cached_json(manifest)?["config"]["digest"].clone())).collect()
    };
    Ok(one.manifests == other.manifests || configurations(one)? == configurations(other)?)
}

async fn import(inv: &Inventory, path: &Path, sink: &dyn Sink) -> Result<Vec<LockedImage>> {
    let shown = path.display();
    let (file, arches) = (inv.locate(path), inv.cluster.arch.clone());
    let unusable = |cause: Error| {
        let has_hint = !cause.nearest_hints().is_empty();
        let error = Error::invalid(format!("failed to read the images of {shown}")).source(cause);
        if has_hint {
            return error;
        }
        error.hint("create it with `docker save -o FILE NAME:TAG`, or with `skopeo copy SOURCE oci:DIR:NAME:TAG`")
    };

    let step = format!("read/-/{shown}");
    reported(sink, &step, format!("archive {shown}"), async {
        let reading = tokio::task::spawn_blocking(move || images(&mut Files::open(&file)?, &arches));
        let mut all = reading.await.context(|| format!("failed to read {shown}"))?.map_err(unusable)?;

        if !all.nameless.is_empty() {
            let ids = listed(all.nameless.iter().map(String::as_str));
            let text = format!("Warning: {shown} has images without a name and a tag, which are not used: {ids}");
            sink.event(&Event::Note { step: step.clone(), text });
        }

        all.named.iter_mut().for_each(|image| image.source = Some(path_source(path)));
        Ok((all.named, Outcome::Unchanged))
    })
    .await
}

/// Copies the locked archives into the cache for a build. The cache replaces only one that this machine lacks.
///
/// Errors (`Invalid`): an archive has other images than the lock.
pub async fn keep_archives(inv: &Inventory, lock: &Lock, sink: &dyn Sink) -> Result<()> {
    let sources: BTreeSet<&String> = lock.images.iter().filter_map(|image| image.source.as_ref()).collect();
    let mut archives = Vec::new();
    for source in sources {
        let path = Path::new(source.strip_prefix(PATH).unwrap_or(source));
        let locked: Vec<&LockedImage> =
            lock.images.iter().filter(|image| image.source.as_ref() == Some(source)).collect();
        if inv.locate(path).exists() || !locked.iter().all(|image| cached(&image.digest).exists()) {
            archives.push((path, locked, import(inv, path, sink).await?));
        }
    }

    // The lock may have an image from another archive, whose manifest is in the cache only now.
    let is_locked = |image: &LockedImage| {
        lock.images
            .iter()
            .any(|own| own.name == image.name && own.source.is_some() && is_same(own, image).unwrap_or(false))
    };
    for (path, locked, present) in archives {
        let has_all = locked.into_iter().all(|image| served(&present, &image.name).as_ref() == Some(image));
        if !has_all || !present.iter().all(is_locked) {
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
