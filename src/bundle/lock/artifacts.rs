//! Locks an OCI artifact that is no image.

use super::file::LockedImage;
use crate::bundle::store::manifest::arch_name;
use crate::core::error::{Context as _, Error, Result};
use crate::core::image::ImageName;
use crate::oci::pull::{INDEX_TYPES, MANIFEST_TYPES, Registries};

/// Resolves a name to its manifest or its index, whatever the types of the configurations and the layers are. The bundle
/// carries all manifests of an index, because their clients need not be nodes.
///
/// Errors (`Invalid`): the name is that of something else.
pub(super) async fn lock_artifact(registries: &Registries<'_>, name: &str) -> Result<LockedImage> {
    let image = ImageName::parse(name)?;
    let pulled =
        registries.manifest(&image, image.reference()).await.context(|| format!("failed to resolve {name}"))?;

    if ![MANIFEST_TYPES, INDEX_TYPES].as_flattened().contains(&pulled.media_type.as_str()) {
        return Err(Error::invalid(format!("{name} is no OCI manifest: its media type is `{}`", pulled.media_type))
            .hint("push the artifact again with oras 1.1 or later"));
    }

    let manifests = [(arch_name(None).to_owned(), pulled.digest.clone())].into();
    Ok(LockedImage { name: name.into(), digest: pulled.digest, index_size: None, source: None, manifests })
}
