//! The bundle of an operation.

use crate::bundle::{Bundle, BundleManifest, ByRelease, release_changes};
use crate::core::error::Result;
use crate::core::{Blob, Digest};
use crate::inventory::Inventory;

/// What operations read from a bundle.
pub trait Content: Send + Sync {
    fn manifest(&self) -> &BundleManifest;
    fn blob(&self, digest: &Digest) -> Result<Blob>;
    /// What the upgrade of each installed release changes. Blocks.
    fn release_changes(&self, inv: &Inventory, installed: &ByRelease) -> Result<ByRelease>;
}

impl Content for Bundle {
    fn manifest(&self) -> &BundleManifest {
        self.manifest()
    }

    fn blob(&self, digest: &Digest) -> Result<Blob> {
        self.blob(digest)
    }

    fn release_changes(&self, inv: &Inventory, installed: &ByRelease) -> Result<ByRelease> {
        release_changes(inv, self, installed)
    }
}
