//! Compares the name of an image that is needed with the images of the archives. Pure.

use crate::bundle::lock::file::{LockedImage, PATH};
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::image::ImageName;

/// The image of an archive with this name, or with the digest in this name.
pub(in crate::bundle) fn served(imported: &[LockedImage], name: &str) -> Option<LockedImage> {
    if let Some(image) = imported.iter().find(|image| image.name == name) {
        return Some(image.clone());
    }

    let digest: Digest = ImageName::of(name).pinned()?;
    let has_digest =
        |image: &&LockedImage| image.digest == digest || image.manifests.values().all(|own| *own == digest);
    let image = imported.iter().find(has_digest)?.clone();
    Some(LockedImage { name: name.to_owned(), digest, ..image })
}

/// The warning for an image that comes from a registry although an archive has one with almost its name.
///
/// Errors (`Invalid`): podman has saved the image. It completes a short name with localhost, and the nodes complete it
/// with docker.io, where anyone may own that name.
pub(in crate::bundle) fn near_match(imported: &[LockedImage], name: &str) -> Result<Option<String>> {
    let Ok(wanted) = ImageName::parse(name) else { return Ok(None) };
    let repository = |image: &ImageName<'_>| image.repository().trim_start_matches("library/").to_owned();

    let mut warning = None;
    for image in imported {
        let Some(own) = ImageName::parse(&image.name).ok().filter(|own| repository(own) == repository(&wanted)) else {
            continue;
        };
        let archive = image.source.as_deref().unwrap_or_default().trim_start_matches(PATH);
        let is_of_podman = own.registry() == "localhost" && wanted.registry() == "docker.io";

        if is_of_podman && own.reference() == wanted.reference() {
            return Err(Error::invalid(format!(
                "{archive} has {0}, and {name} would be pulled from Docker Hub: write {0} where the image is used, or run \
                 `podman tag {0} {name}` and save it with that name",
                image.name
            )));
        }
        if is_of_podman || own.registry() == wanted.registry() || own.reference() == wanted.reference() {
            warning.get_or_insert_with(|| {
                format!("{name} comes from its registry, and not from {archive}, which has {}", image.name)
            });
        }
    }
    Ok(warning)
}
