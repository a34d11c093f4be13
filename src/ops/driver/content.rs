//! The bundle of an operation.

use async_trait::async_trait;

use crate::bundle::{Bundle, BundleManifest, ByRelease, release_changes};
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Blob, Digest, limits};
use crate::inventory::Inventory;
use crate::registry::Presence;

/// What operations read from a bundle.
#[async_trait(?Send)]
pub trait Content: Send + Sync {
    fn manifest(&self) -> &BundleManifest;
    fn blob(&self, digest: &Digest) -> Result<Blob>;
    /// The content of a small blob, after its digest was checked.
    fn bytes(&self, digest: &Digest) -> Result<Vec<u8>>;
    /// The names and contents of its signature files.
    fn signatures(&self) -> Result<Vec<(String, Vec<u8>)>> {
        Ok(Vec::new())
    }
    /// Whether the nodes can pull its images from the external registry of the inventory.
    async fn missing_in_registry(&self, inv: &Inventory) -> Result<Presence>;
    /// What the upgrade of each installed release changes. Blocks.
    fn release_changes(&self, inv: &Inventory, installed: &ByRelease) -> Result<ByRelease>;
}

#[async_trait(?Send)]
impl Content for Bundle {
    fn manifest(&self) -> &BundleManifest {
        self.manifest()
    }

    fn blob(&self, digest: &Digest) -> Result<Blob> {
        self.blob(digest)
    }

    fn bytes(&self, digest: &Digest) -> Result<Vec<u8>> {
        let blob = self.blob(digest)?;
        let bytes = limits::read_from(blob.reader(), blob.size(), limits::PACKAGE_INDEX)
            .context(|| format!("failed to read {blob}"))?;
        if Digest::of(&bytes) != *digest {
            return Err(Error::invalid(format!("{blob} is damaged; nothing was changed")).hint("copy the bundle again"));
        }
        Ok(bytes)
    }

    fn signatures(&self) -> Result<Vec<(String, Vec<u8>)>> {
        self.signatures()
    }

    async fn missing_in_registry(&self, inv: &Inventory) -> Result<Presence> {
        crate::registry::missing_images(inv, self.manifest()).await
    }

    fn release_changes(&self, inv: &Inventory, installed: &ByRelease) -> Result<ByRelease> {
        release_changes(inv, self, installed)
    }
}
