//! The manifests of images in the cache. With them, a build needs a registry only for what is new.

use serde_json::Value;

use super::transfer::{cached, into_cache};
use crate::bundle::store::layout::OCI_MANIFEST;
use crate::bundle::store::verified_copy::read_cached;
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::image::ImageName;
use crate::oci::pull::{INDEX_TYPES, Pulled, Registries};

/// The manifest with this digest, from the cache or else from the registry.
pub(in crate::bundle) async fn image_manifest(
    registries: &Registries<'_>,
    image: &ImageName<'_>,
    digest: &Digest,
) -> Result<Pulled> {
    if cached(digest).exists() {
        let bytes = read_cached(&cached(digest), digest).await?;
        return Ok(Pulled { digest: digest.clone(), media_type: media_type(&bytes), bytes });
    }

    let pulled = registries.manifest(image, &digest.to_string()).await?;
    // The cache does not store the type of the answer, and a bundle must not depend on the cache.
    if media_type(&pulled.bytes) == pulled.media_type {
        into_cache(&mut pulled.bytes.as_slice())?;
    }
    Ok(pulled)
}

/// Only a manifest or an index of OCI may omit its type.
fn media_type(manifest: &[u8]) -> String {
    let json: Value = serde_json::from_slice(manifest).unwrap_or_default();
    let default = if json["manifests"].is_array() { INDEX_TYPES[0] } else { OCI_MANIFEST };
    json["mediaType"].as_str().unwrap_or(default).to_owned()
}
