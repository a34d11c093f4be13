//! The blobs that a delta has itself.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::bundle::form::promised;
use crate::bundle::store::delta_file::Base;
use crate::bundle::store::reader::Bundle;
use crate::core::Digest;

/// What a delta has, and what it omits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DeltaContents {
    /// The bundles that have the omitted blobs.
    pub bases: Vec<Base>,
    /// The number of omitted blobs.
    pub omitted_blobs: usize,
    /// Their size in bytes.
    pub omitted_size: u64,
    /// The blobs of the delta, sorted by their artifacts.
    pub blobs: Vec<DeltaBlob>,
}

/// A blob of a delta.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DeltaBlob {
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
    /// The names of the artifacts that `bundle.json` lists it for.
    pub artifacts: Vec<String>,
}

/// Lists a delta; `None` for a complete bundle. No blob is read.
#[must_use]
pub fn delta_contents(bundle: &Bundle) -> Option<DeltaContents> {
    let delta = bundle.delta()?;

    let mut owners: BTreeMap<&Digest, Vec<String>> = BTreeMap::new();
    for artifact in &bundle.manifest().artifacts {
        for digest in artifact.blobs.iter().map(|blob| &blob.digest).chain([&artifact.manifest]) {
            let names = owners.entry(digest).or_default();
            if names.last() != Some(&artifact.name) {
                names.push(artifact.name.clone());
            }
        }
    }

    let blobs = bundle.contents.files.iter().filter_map(|(name, item)| {
        let digest = promised(name)?;
        Some(DeltaBlob { artifacts: owners.get(&digest).cloned().unwrap_or_default(), size: item.size(), digest })
    });
    let mut blobs: Vec<DeltaBlob> = blobs.collect();
    blobs.sort_by(|one, other| one.artifacts.cmp(&other.artifacts));
    Some(DeltaContents {
        bases: delta.bases.clone(),
        omitted_blobs: delta.left_out.len(),
        omitted_size: delta.bytes(),
        blobs,
    })
}
