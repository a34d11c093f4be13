//! Adds images and other OCI artifacts to a bundle.

use std::path::Path;

use serde_json::Value;

use super::placement::{fetch_into, write_blob};
use crate::bundle::download::manifest_cache::image_manifest;
use crate::bundle::lock::file::LockedImage;
use crate::bundle::progress::reported;
use crate::bundle::store::layout::index_digests;
use crate::bundle::store::manifest::{Artifact, ArtifactKind, BlobRef, Verified};
use crate::core::error::{Context as _, Error, Result};
use crate::core::image::ImageName;
use crate::core::{Digest, Event, Outcome, Sink, limits};
use crate::inventory::Arch;
use crate::oci::pull::{INDEX_TYPES, Registries};

/// Writes a manifest into the bundle, or an index with its manifests. Returns these, and the configurations and the layers
/// that they name.
async fn add_manifests(
    dir: &Path,
    registries: &Registries<'_>,
    image: &ImageName<'_>,
    digest: &Digest,
) -> Result<(Vec<BlobRef>, Vec<BlobRef>)> {
    let (mut manifests, mut contents) = (Vec::<BlobRef>::new(), Vec::new());
    let mut wanted = vec![digest.clone()];

    while let Some(digest) = wanted.pop() {
        if manifests.iter().any(|known| known.digest == digest) {
            continue;
        }
        let pulled = image_manifest(registries, image, &digest).await?;
        write_blob(dir, &pulled.bytes).await?;

        if !INDEX_TYPES.contains(&pulled.media_type.as_str()) {
            contents.extend(contents_of(&pulled.bytes).context(|| format!("failed to read the manifest {digest}"))?);
        } else if manifests.is_empty() {
            wanted.extend(index_digests(&pulled.bytes).context(|| format!("failed to read the index {digest}"))?);
            limits::INDEX_MANIFESTS.check(wanted.len() as u64).map_err(|e| Error::beyond(image.name, e))?;
        } else {
            return Err(Error::invalid(format!("its index lists the index {digest}"))
                .hint(format!("name that index itself, as {}@{digest}", image.name)));
        }
        manifests.push(BlobRef { digest, size: pulled.bytes.len() as u64, media_type: pulled.media_type });
    }
    Ok((manifests, contents))
}

/// The configuration and the layers of a manifest.
fn contents_of(manifest: &[u8]) -> Result<Vec<BlobRef>> {
    let json: Value = serde_json::from_slice(manifest).context(|| "it is not JSON".into())?;
    let blob = |descriptor: &Value| {
        let text = |key: &str| descriptor[key].as_str().unwrap_or_default();
        let size = descriptor["size"].as_u64().unwrap_or(0);
        Ok(BlobRef { digest: text("digest").parse()?, size, media_type: text("mediaType").to_owned() })
    };
    json.get("config").into_iter().chain(json["layers"].as_array().into_iter().flatten()).map(blob).collect()
}

/// Writes the index that an image's name pins into the bundle, with the bytes that the registry returned. Returns
/// `None` when the name does not pin an index.
///
/// Errors (`Invalid`): its size differs from the lock, or it does not list the platform's `manifest`.
async fn pinned_index(
    dir: &Path,
    registries: &Registries<'_>,
    image: &ImageName<'_>,
    locked: &LockedImage,
    manifest: &Digest,
) -> Result<Option<BlobRef>> {
    let Some(index) = locked.pinned_index() else { return Ok(None) };
    let pulling = || format!("failed to pull the index of {}", locked.name);
    let pulled = image_manifest(registries, image, &index).await.context(pulling)?;
    let size = pulled.bytes.len() as u64;
    if let Some(said) = locked.index_size.filter(|said| *said != size) {
        return Err(Error::invalid(format!("the index of {} has {size} bytes, the lock pins {said}", locked.name)));
    }
    if !index_digests(&pulled.bytes).context(pulling)?.contains(manifest) {
        return Err(Error::invalid(format!("the index that {} pins does not list {manifest}", locked.name))
            .hint("run `provision bundle lock` again: the lock was edited"));
    }
    write_blob(dir, &pulled.bytes).await?;
    Ok(Some(BlobRef { digest: index, size, media_type: pulled.media_type }))
}

pub(super) async fn add_image(
    dir: &Path,
    registries: &Registries<'_>,
    locked: &LockedImage,
    arch: &str,
    digest: &Digest,
    sink: &dyn Sink,
) -> Result<Artifact> {
    let step = format!("build/-/{}-{arch}", locked.name);
    reported(sink, &step, locked.name.clone(), async {
        let image = ImageName::parse(&locked.name)?;
        let pulling = || format!("failed to pull {}", locked.name);
        let (mut blobs, contents) = add_manifests(dir, registries, &image, digest).await.context(pulling)?;

        let (total, mut before) = (contents.iter().map(|blob| blob.size).sum(), 0);
        for blob in contents {
            let ask = registries.blob(&image, &blob.digest).at_most(blob.size);
            let progress =
                |done: u64, _| sink.event(&Event::Progress { step: step.clone(), done: before + done, total });
            let (_, size) = fetch_into(dir, &ask, &blob.digest, &progress).await?;
            if size != blob.size {
                return Err(Error::invalid(format!(
                    "{} has {size} bytes, its manifest specifies {}",
                    ask.url, blob.size
                )));
            }
            before += size;
            if !blobs.iter().any(|other| other.digest == blob.digest) {
                blobs.push(blob);
            }
        }
        if let Some(index) = pinned_index(dir, registries, &image, locked, digest).await? {
            blobs.push(index);
        }
        let kind = locked.kind();
        let arch = (kind == ArtifactKind::Image).then(|| serde_json::from_value::<Arch>(arch.into())).transpose();
        let arch = arch.context(|| format!("unknown architecture of {} in the lock", locked.name))?;
        let artifact = Artifact {
            kind,
            name: locked.name.clone(),
            version: image.reference().to_owned(),
            arch,
            digest: digest.clone(),
            size: blobs.iter().map(|b| b.size).sum(),
            source: locked
                .source
                .clone()
                .unwrap_or_else(|| registries.blob_url(&image, digest).replace("/blobs/", "/manifests/")),
            verified: if locked.source.is_some() { Verified::LockOnly } else { Verified::RegistryDigest },
            manifest: digest.clone(),
            blobs,
            members: Vec::new(),
        };
        Ok((artifact, Outcome::Changed))
    })
    .await
}
