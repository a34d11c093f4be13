//! The file that marks a bundle as a delta, and names its base.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::escape::shell_path;

/// The file that marks a delta.
pub(in crate::bundle) const DELTA: &str = "delta.json";

/// The version of `delta.json` that this program writes, and the newest that it reads.
pub const DELTA_FORMAT: u32 = 1;

/// The content of `delta.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Delta {
    /// [`DELTA_FORMAT`] at the time of writing.
    pub format_version: u32,
    /// The bundles that contain the omitted blobs.
    pub bases: Vec<Base>,
    /// The omitted blobs, with their sizes in bytes.
    pub left_out: BTreeMap<Digest, u64>,
}

/// A bundle that the destination has.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Base {
    /// The digest of its `bundle.json`.
    Bundle(Digest),
    /// The digest of the lock it was built from.
    Lock(Digest),
}

impl std::fmt::Display for Base {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Bundle(digest) => write!(f, "the bundle whose bundle.json is {digest}"),
            Self::Lock(digest) => write!(f, "the bundle built from the lock {digest}"),
        }
    }
}

impl Delta {
    pub(in crate::bundle) fn parse(bytes: &[u8], place: &Path) -> Result<Self> {
        let broken = || Error::invalid(format!("{} in {} is broken", DELTA, place.display()));
        let delta: Self = serde_json::from_slice(bytes).map_err(|e| broken().source(e))?;
        if delta.format_version > DELTA_FORMAT {
            return Err(Error::invalid(format!("{DELTA} in {} has format {}", place.display(), delta.format_version))
                .hint("a newer provision created it: use that version"));
        }
        if delta.bases.is_empty() { Err(broken()) } else { Ok(delta) }
    }

    pub(in crate::bundle) fn to_json(&self) -> Vec<u8> {
        // The serialization of plain structs cannot fail.
        let mut text = serde_json::to_vec_pretty(self).unwrap_or_default();
        text.push(b'\n');
        text
    }

    /// The size of all omitted blobs together, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.left_out.values().fold(0, |sum, n| sum.saturating_add(*n))
    }

    /// The error for a delta that is used without its base.
    pub(in crate::bundle) fn partial(&self, place: &Path) -> Error {
        let bases: Vec<String> = self.bases.iter().map(ToString::to_string).collect();
        Error::invalid(format!(
            "{} is a delta: {} blobs ({} bytes) are not in it, but in {}",
            place.display(),
            self.left_out.len(),
            self.bytes(),
            bases.join(" and in ")
        ))
        .hint(format!("merge it with its base: provision bundle merge BASE {} --out BUNDLE", shell_path(place)))
    }
}
