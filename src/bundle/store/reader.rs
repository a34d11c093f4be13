//! Opens bundles on disk.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::delta_file::{DELTA, Delta};
use super::manifest::BundleManifest;
use crate::bundle::form::{Contents, MANIFEST};
use crate::core::Digest;
use crate::core::blob::Blob;
use crate::core::error::{Error, Result};

/// A bundle on disk: a directory, a tar, or a split tar. Nothing is unpacked.
#[derive(Debug, Clone)]
pub struct Bundle {
    pub(in crate::bundle) contents: Contents,
    pub(in crate::bundle) manifest: BundleManifest,
    pub(in crate::bundle) delta: Option<Delta>,
    /// The size in bytes that the manifest states for each blob.
    sizes: HashMap<Digest, u64>,
}

impl Bundle {
    pub(in crate::bundle) fn new(contents: Contents, manifest: BundleManifest, delta: Option<Delta>) -> Self {
        let blobs = manifest.artifacts.iter().flat_map(|artifact| &artifact.blobs);
        let sizes = blobs.map(|blob| (blob.digest.clone(), blob.size)).collect();
        Self { contents, manifest, delta, sizes }
    }

    /// Opens a complete bundle. No blob is read.
    ///
    /// Errors (`Invalid`): there is no bundle; it is damaged; a volume is missing; it is a delta. The error for a delta
    /// names its base.
    pub fn open(place: &Path) -> Result<Self> {
        let bundle = Self::open_any(place)?;
        match &bundle.delta {
            Some(delta) => Err(delta.partial(place)),
            None => Ok(bundle),
        }
    }

    /// Opens a bundle that may be a delta.
    pub fn open_any(place: &Path) -> Result<Self> {
        let contents = Contents::open(place)?;
        let shown = place.join(MANIFEST);
        let bytes = contents.small(MANIFEST)?.ok_or_else(|| {
            Error::invalid(format!("{} is not a bundle: it has no {MANIFEST}", place.display()))
                .hint("create one with `provision bundle build`")
        })?;
        let delta = contents.small(DELTA)?.map(|bytes| Delta::parse(&bytes, place)).transpose()?;
        Ok(Self::new(contents, parse_manifest(&bytes, &shown)?, delta))
    }

    /// The manifest of the bundle.
    #[must_use]
    pub fn manifest(&self) -> &BundleManifest {
        &self.manifest
    }

    /// The files in `signatures/` by name, with their bytes; empty for an unsigned bundle. Blocks.
    pub fn signatures(&self) -> Result<Vec<(String, Vec<u8>)>> {
        crate::bundle::signing::files::stored(&self.contents)
    }

    /// The blobs that a delta omits; `None` for a complete bundle.
    #[must_use]
    pub fn delta(&self) -> Option<&Delta> {
        self.delta.as_ref()
    }

    /// The size of a blob that a delta omits, in bytes; `None` for any other blob.
    pub(in crate::bundle) fn omitted(&self, digest: &Digest) -> Option<u64> {
        self.delta.as_ref()?.left_out.get(digest).copied().filter(|_| self.contents.blob(digest).is_none())
    }

    /// The digest of `bundle.json`.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.manifest.digest()
    }

    /// The path of the bundle as the user wrote it.
    #[must_use]
    pub fn place(&self) -> &PathBuf {
        &self.contents.place
    }

    /// A blob of the bundle. Returns an error when the bundle does not have it, or when its size is wrong.
    pub fn blob(&self, digest: &Digest) -> Result<Blob> {
        let lacks = |what: String| {
            let mut artifacts = self.manifest.artifacts.iter();
            let owner = artifacts.find(|artifact| artifact.blobs.iter().any(|blob| blob.digest == *digest));
            let owner = owner.map_or_else(String::new, |artifact| format!("; it belongs to {}", artifact.name));
            Error::invalid(format!("the bundle {} {what}{owner}", self.place().display()))
                .hint("copy it again from its medium; `provision bundle verify` lists every problem")
        };
        let blob = self.contents.blob(digest).ok_or_else(|| lacks(format!("has no blob {digest}")))?;
        match self.sizes.get(digest) {
            Some(size) if *size != blob.size() => {
                Err(lacks(format!("has {} bytes of the blob {digest}, {size} expected", blob.size())))
            }
            _ => Ok(blob.clone()),
        }
    }

    /// Reads a small file of the bundle, like `index.json`; `None` when there is no file with this name. Blocks.
    pub fn file(&self, name: &str) -> Result<Option<Vec<u8>>> {
        self.contents.small(name)
    }
}

/// Parses a `bundle.json`; `shown` is its path, for errors.
///
/// Errors (`Invalid`): invalid text or JSON, a newer format, or a form that is not the canonical one.
pub(in crate::bundle) fn parse_manifest(bytes: &[u8], shown: &Path) -> Result<BundleManifest> {
    let shown = shown.display().to_string();
    let text =
        std::str::from_utf8(bytes).map_err(|e| Error::invalid(format!("{shown} is not UTF-8 text")).source(e))?;
    BundleManifest::from_json(text, &shown)
}
