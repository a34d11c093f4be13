//! Keeps the bundle that a new one replaces, when a restore or a merge may need it.

use std::path::{Path, PathBuf};

use super::contents::{Contents, MANIFEST};
use super::volumes::{list_path, volume_path};
use crate::bundle::store::delta_file::DELTA;
use crate::core::error::{Context as _, Result};
use crate::core::{Digest, Event, Sink};

/// What distinguishes two bundles.
struct Identity {
    digest: Digest,
    kubernetes: String,
    /// The names of the files of signatures.
    signatures: Vec<String>,
}

impl Identity {
    fn of(contents: &Contents) -> Option<Self> {
        let bytes = contents.small(MANIFEST).ok()??;
        let manifest: serde_json::Value = serde_json::from_slice(&bytes).ok()?;
        // The version becomes a part of a path.
        let version = manifest["kubernetes"].as_str()?.chars().filter(|c| c.is_ascii_alphanumeric() || *c == '.');
        let signatures = contents.files.keys().filter(|name| name.starts_with("signatures/")).cloned().collect();
        Some(Self { digest: Digest::of(&bytes), kubernetes: version.take(20).collect(), signatures })
    }
}

/// The new place of a bundle that is replaced.
pub(super) struct Replaced {
    place: PathBuf,
    /// The directory that the bundle becomes, or that gets its tar or its volumes.
    aside: PathBuf,
}

impl Replaced {
    /// Decides about the bundle at `place`. It is kept when `new` lacks one of its signatures, is for another version of
    /// Kubernetes, or was merged from it (`is_base`). A delta, and a bundle that cannot be opened, are not kept. Blocks.
    pub(super) fn at(place: &Path, new: &Contents, is_base: bool) -> Option<Self> {
        let old = Contents::open(place).ok().filter(|old| !old.files.contains_key(DELTA))?;
        let becomes_delta = new.files.contains_key(DELTA);
        let (old, new) = (Identity::of(&old)?, Identity::of(new)?);

        let is_needed = if old.digest == new.digest && !becomes_delta {
            old.signatures.iter().any(|name| !new.signatures.contains(name))
        } else {
            is_base || !old.signatures.is_empty() || old.kubernetes != new.kubernetes
        };
        if !is_needed {
            return None;
        }

        let name = place.file_name()?.to_string_lossy();
        let name = format!("{}-replaced-{}-{}", name.trim_end_matches(".tar"), old.kubernetes, old.digest.short());
        let names = std::iter::once(name.clone()).chain((2..u32::MAX).map(|number| format!("{name}-{number}")));
        let aside = names.map(|name| place.with_file_name(name)).find(|path| path.symlink_metadata().is_err())?;
        Some(Self { place: place.to_owned(), aside })
    }

    /// Renames the files of the bundle. Volumes keep their names, because their list has these. Blocks.
    pub(super) fn set_aside(&self, sink: &dyn Sink) -> Result<()> {
        let Self { place, aside } = self;
        let keeping = || format!("failed to keep the bundle {} in {}", place.display(), aside.display());

        let kept = if place.is_dir() {
            std::fs::rename(place, aside).context(keeping)?;
            aside.clone()
        } else {
            std::fs::create_dir(aside).context(keeping)?;
            let volumes = (1..).map(|number| volume_path(place, number)).take_while(|path| path.exists());
            let others = [place.clone(), list_path(place)].into_iter().filter(|path| path.exists());
            for file in others.chain(volumes) {
                std::fs::rename(&file, aside.join(file.file_name().unwrap_or_default())).context(keeping)?;
            }
            aside.join(place.file_name().unwrap_or_default())
        };

        let text = format!(
            "Warning: the bundle that was at {} is kept as {}; remove it when no backup or delta needs it",
            place.display(),
            kept.display()
        );
        sink.event(&Event::Note { step: "write/-/bundle".into(), text });
        Ok(())
    }
}
