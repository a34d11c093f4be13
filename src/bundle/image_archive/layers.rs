//! Compares the layers of an image with its configuration, as containerd does when it unpacks them. Blocks.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read as _};

use serde_json::Value;

use super::compression::Compression;
use super::files::Stored;
use crate::bundle::download::transfer::cached;
use crate::bundle::store::verified_copy::hash_copy;
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Digest, limits};

/// The unpacked digest of each layer that was read. The images of an archive often share layers.
#[derive(Default)]
pub(super) struct Layers(BTreeMap<Digest, Digest>);

impl Layers {
    /// Checks the layer with this index, and returns the suffix of its media type.
    ///
    /// Errors (`Invalid`): it cannot be unpacked, or `config` has another digest for its content.
    pub(super) fn check(&mut self, image: &str, config: &Value, index: usize, layer: &Stored) -> Result<&'static str> {
        let reading = || format!("failed to read the layer {}", layer.digest);
        let mut content = BufReader::with_capacity(1 << 20, File::open(cached(&layer.digest)).context(reading)?);
        let compression = Compression::of(&mut content).context(reading)?;

        let refused = |why: &str| Error::invalid(format!("layer {} of {image} {why}", index + 1));
        let suffix = match compression {
            Compression::None => "",
            Compression::Gzip => "+gzip",
            Compression::Zstd => "+zstd",
            Compression::Xz => return Err(refused("is compressed with xz, which containerd does not read")),
        };

        let unpacked = match self.0.get(&layer.digest) {
            Some(known) => known.clone(),
            None if compression == Compression::None => layer.digest.clone(),
            None => {
                let mut tar = compression.unpacked(content).take(limits::IMAGE_ARCHIVE.most);
                hash_copy(&mut tar, &mut io::sink()).map_err(|cause| refused("is damaged").source(cause))?
            }
        };
        if config["rootfs"]["diff_ids"][index].as_str() != Some(&unpacked.to_string()) {
            return Err(refused("is damaged: its content is not the one that the configuration of the image names"));
        }
        self.0.insert(layer.digest.clone(), unpacked);
        Ok(suffix)
    }
}

/// Errors (`Invalid`): `config` names more layers than the image has.
pub(super) fn check_count(image: &str, config: &Value, count: usize) -> Result<()> {
    let named = config["rootfs"]["diff_ids"].as_array().map_or(0, Vec::len);
    if named <= count { Ok(()) } else { Err(Error::invalid(format!("{image} has only {count} of its {named} layers"))) }
}
