//! Builds a bundle from a lock: downloads in parallel into a temporary directory, and renames it when it is complete.

use std::path::Path;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};

use super::images::add_image;
use super::placement::fetch_into;
use super::staging::Staging;
use super::tar_members::members;
use super::write_error::Writing as _;
use crate::bundle::Bundle;
use crate::bundle::charts::{add_addons, addons};
use crate::bundle::documents::files::{Maker, write_documents};
use crate::bundle::form::Output;
use crate::bundle::git::add_git;
use crate::bundle::lock::creation::is_archive;
use crate::bundle::lock::file::{Lock, LockedFile};
use crate::bundle::os_packages::add_packages;
use crate::bundle::progress::reported;
use crate::bundle::signing::files::SIGNATURES;
use crate::bundle::store::layout::{artifact_manifest, index};
use crate::bundle::store::manifest::{Artifact, BUNDLE_FORMAT, BlobRef, BundleManifest, Verified};
use crate::bundle::upstream::add_signatures;
use crate::core::error::{Context as _, Result};
use crate::core::{Event, Outcome, Sink};
use crate::oci::http::Web;
use crate::oci::pull::Registries;

/// Builds the bundle of `lock` at `out` with at most `concurrency` downloads at once. The same lock and maker give the
/// same bytes.
///
/// All data is streamed, so memory use does not depend on the size of the bundle. An existing bundle at `out` is
/// replaced only when the new one is complete, and `accept` has no error for it. `earlier` are the artifacts of the bundles that have filled the cache.
pub async fn build(
    lock: &Lock,
    earlier: &[Artifact],
    maker: &Maker<'_>,
    out: &Output,
    concurrency: usize,
    sink: Arc<dyn Sink>,
    accept: impl FnOnce(&BundleManifest) -> Result<()>,
) -> Result<BundleManifest> {
    out.check()?;
    let staging = Staging::new(out)?;
    let partial = staging.path();
    let blobs = partial.join("blobs/sha256");
    tokio::fs::create_dir_all(&blobs).await.writing(&blobs, None)?;
    let registries = Registries::new(maker.sources)?;
    let concurrency = concurrency.max(1);
    let mut artifacts: Vec<Artifact> =
        futures::stream::iter(lock.files.iter().map(|file| add_file(&partial, &registries.web, file, sink.as_ref())))
            .buffer_unordered(concurrency)
            .try_collect()
            .await?;
    let per_arch =
        lock.images.iter().flat_map(|image| image.manifests.iter().map(move |(arch, digest)| (image, arch, digest)));
    let images: Vec<Artifact> = futures::stream::iter(
        per_arch.map(|(image, arch, digest)| add_image(&partial, &registries, image, arch, digest, sink.as_ref())),
    )
    .buffer_unordered(concurrency)
    .try_collect()
    .await?;
    artifacts.extend(images);
    artifacts.extend(add_addons(&partial, &registries, lock, earlier, sink.as_ref()).await?);
    artifacts.extend(add_git(&partial, &lock.git, sink.as_ref()).await?);
    artifacts.extend(add_packages(&partial, &registries.web, &lock.packages, concurrency, sink.as_ref()).await?);
    add_signatures(&partial, &registries, lock, &mut artifacts, sink.as_ref()).await?;
    let lock_digest = lock.digest()?;
    let mut manifest = BundleManifest {
        format_version: BUNDLE_FORMAT,
        kubernetes: lock.kubernetes.clone(),
        lock: lock_digest,
        serial: lock.serial,
        artifacts,
        addons: addons(lock),
        git: lock.git.clone(),
        chain: lock.chain.clone(),
    };
    let canonical = manifest.to_canonical_json();
    manifest = serde_json::from_str(&canonical).context(|| "failed to read bundle.json back".into())?;
    accept(&manifest)?;

    let size_of = |a: &Artifact| {
        let path = partial.join("blobs/sha256").join(a.manifest.hex());
        std::fs::metadata(&path).map(|m| m.len()).context(|| format!("failed to access {}", path.display()))
    };
    for (name, text) in [
        ("oci-layout", "{\"imageLayoutVersion\":\"1.0.0\"}\n".to_owned()),
        ("index.json", index(&manifest.artifacts, &size_of)?),
        ("bundle.json", canonical),
    ] {
        let path = partial.join(name);
        tokio::fs::write(&path, &text).await.writing(&path, Some(text.len() as u64))?;
    }
    write_documents(&partial, maker).await?;
    keep_signatures(&out.place, &manifest, &partial)?;
    staging.finish(sink).await?;
    Ok(manifest)
}

/// Copies the signatures of the bundle at `place` into `partial` if they are for the same manifest.
fn keep_signatures(place: &Path, manifest: &BundleManifest, partial: &Path) -> Result<()> {
    let same = Bundle::open(place).ok().filter(|old| old.digest() == manifest.digest());
    let dir = partial.join(SIGNATURES);

    for (name, signature) in same.and_then(|old| old.signatures().ok()).unwrap_or_default() {
        std::fs::create_dir_all(&dir).writing(&dir, None)?;
        // A tar may have any name here.
        let path = dir.join(name.replace('/', "-"));
        std::fs::write(&path, signature).writing(&path, None)?;
    }
    Ok(())
}

async fn add_file(dir: &Path, web: &Web<'_>, file: &LockedFile, sink: &dyn Sink) -> Result<Artifact> {
    let step = format!("build/-/{}-{}", file.name, file.arch.as_str());
    reported(sink, &step, format!("{} {}", file.name, file.version), async {
        let progress = |done, total| sink.event(&Event::Progress { step: step.clone(), done, total });
        let (placed, size) = fetch_into(dir, &web.file(&file.url), &file.sha256, &progress).await?;
        let members = if is_archive(file) {
            let digest = file.sha256.clone();
            tokio::task::spawn_blocking(move || members(&placed, &digest))
                .await
                .context(|| "failed to read the archive".into())??
        } else {
            Vec::new()
        };
        let media_type = if is_archive(file) { "application/gzip" } else { "application/octet-stream" };
        let blob = BlobRef { digest: file.sha256.clone(), size, media_type: media_type.into() };
        let title = file.url.rsplit(['/', ':']).next().unwrap_or(&file.name);
        let artifact = Artifact {
            kind: file.kind,
            name: file.name.clone(),
            version: file.version.clone(),
            arch: Some(file.arch),
            digest: file.sha256.clone(),
            size,
            source: file.url.clone(),
            verified: file.checksum_url.clone().map_or(Verified::LockOnly, |url| Verified::ChecksumFile { url }),
            manifest: artifact_manifest(dir, title, &blob).await?,
            blobs: vec![blob],
            members,
        };
        Ok((artifact, Outcome::Changed))
    })
    .await
}
