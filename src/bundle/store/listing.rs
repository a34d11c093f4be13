//! Reads any file that lists the contents of a bundle: a lock, a `bundle.json`, or a bundle.

use std::io::Read as _;
use std::path::Path;

use super::manifest::BundleManifest;
use super::reader::{Bundle, parse_manifest};
use crate::bundle::lock::file::Lock;
use crate::core::error::{Context as _, Result};
use crate::core::limits;

/// A lock, a manifest or a bundle.
#[derive(Debug, Clone)]
pub enum Known {
    /// `bundle.lock.toml`
    Lock(Lock),
    /// A single `bundle.json`.
    Manifest(BundleManifest),
    /// A bundle or a delta, in any form.
    Bundle(Bundle),
}

impl Known {
    /// Reads the file or directory at `path`. Its type is recognized by the content. Blocks.
    pub fn load(path: &Path) -> Result<Self> {
        let reading = || format!("failed to read {}", path.display());
        if !path.is_file() {
            return Bundle::open_any(path).map(Self::Bundle);
        }
        let mut start = Vec::new();
        std::fs::File::open(path).and_then(|f| f.take(512).read_to_end(&mut start)).context(reading)?;
        if start.first() == Some(&b'{') {
            return parse_manifest(&limits::read(path, limits::BUNDLE_DOCUMENT).context(reading)?, path)
                .map(Self::Manifest);
        }
        // A lock is text. The header of a tar contains zeros, and so do most parts of a volume.
        let numbered = path.extension().is_some_and(|e| e == "volumes" || e.to_string_lossy().parse::<u16>().is_ok());
        if numbered || start.contains(&0) {
            return Bundle::open_any(path).map(Self::Bundle);
        }
        Lock::load(path).map(Self::Lock)
    }
}
