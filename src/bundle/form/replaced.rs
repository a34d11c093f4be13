//! Keeps the bundle that a new one replaces, when a restore, a merge or the user may need it.

use std::path::{Path, PathBuf};

use super::contents::{Contents, MANIFEST, promised};
use crate::bundle::documents::files::{PROVENANCE, SUBJECTS};
use crate::bundle::signing::files::{SIGNATURE_SUFFIX, SIGNATURES};
use crate::bundle::store::delta_file::DELTA;
use crate::core::Digest;
use crate::core::refusal::listed;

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

    fn is_needed_beside(&self, new: &Contents, is_base: bool) -> bool {
        let becomes_delta = new.files.contains_key(DELTA);
        let Some(new) = Self::of(new) else { return false };
        if self.digest == new.digest && !becomes_delta {
            self.signatures.iter().any(|name| !new.signatures.contains(name))
        } else {
            is_base || !self.signatures.is_empty() || self.kubernetes != new.kubernetes
        }
    }
}

/// A bundle that is replaced and kept.
pub(super) struct Replaced {
    /// The directory that the bundle becomes, or that gets its tar or its volumes.
    pub(super) aside: PathBuf,
    /// The message for the user.
    pub(super) warning: String,
}

impl Replaced {
    /// Decides about the bundle at `place`. It is kept when `new` lacks one of its signatures, is for another version of
    /// Kubernetes, or was merged from it (`is_base`), and when it has files of the user. Blocks.
    pub(super) fn at(place: &Path, new: &Contents, is_base: bool) -> Option<Self> {
        let old = Contents::open(place).ok();
        let foreign = match &old {
            Some(old) => listed(old.files.keys().map(String::as_str).filter(|name| !is_of_bundle(name))),
            // A link or a strange name in it is the usual cause.
            None if place.is_dir() => "files that cannot be read".to_owned(),
            None => String::new(),
        };

        let identity = old.as_ref().and_then(Identity::of);
        let is_complete = old.is_some_and(|old| !old.files.contains_key(DELTA));
        let is_needed = is_complete && identity.as_ref().is_some_and(|old| old.is_needed_beside(new, is_base));
        if !is_needed && foreign.is_empty() {
            return None;
        }

        let version = identity.map(|old| format!("-{}-{}", old.kubernetes, old.digest.short())).unwrap_or_default();
        let name = format!("{}-replaced{version}", place.file_name()?.to_string_lossy().trim_end_matches(".tar"));
        let names = std::iter::once(name.clone()).chain((2..u32::MAX).map(|number| format!("{name}-{number}")));
        let aside = names.map(|name| place.with_file_name(name)).find(|path| path.symlink_metadata().is_err())?;

        // Volumes keep their names, because their list has these.
        let kept = if place.is_dir() { aside.clone() } else { aside.join(place.file_name()?) };
        let advice = match foreign.is_empty() {
            true => "remove it when no backup or delta needs it".to_owned(),
            false => format!("it has {foreign}, which no bundle has"),
        };
        let warning =
            format!("Warning: the bundle that was at {} is kept as {}; {advice}", place.display(), kept.display());
        Some(Self { aside, warning })
    }
}

/// Whether provision writes a file with this name into bundles.
fn is_of_bundle(name: &str) -> bool {
    let is_signature = Path::new(name).starts_with(SIGNATURES) && name.ends_with(SIGNATURE_SUFFIX);
    [DELTA, PROVENANCE, "oci-layout"].contains(&name)
        || SUBJECTS.contains(&name)
        || is_signature
        || promised(name).is_some()
}
