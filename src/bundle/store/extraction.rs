//! Takes a program out of a bundle.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::manifest::ArtifactKind;
use super::reader::Bundle;
use super::verified_copy::hash_copy;
use crate::bundle::build::write_error::Writing as _;
use crate::core::error::{Error, Result};
use crate::core::output::{PRIVATE, Partial};
use crate::inventory::Arch;

/// Writes the program `name` for this machine to the new file `out`. Blocks.
///
/// Errors (`Invalid`): the bundle lacks it, or it is damaged.
pub fn extract(bundle: &Bundle, name: &str, out: &Path) -> Result<()> {
    let machine = std::env::consts::ARCH;
    let artifact = Arch::from_uname(machine).and_then(|arch| bundle.manifest().find(ArtifactKind::Binary, name, arch));
    let artifact = artifact.ok_or_else(|| {
        Error::invalid(format!("the bundle has no {name} for this machine ({machine})"))
            .hint("add the architecture to cluster.arch, and build the bundle again")
    })?;

    let size = Some(artifact.size);
    let mut file = Partial::of(out, PRIVATE).writing(out, size)?;
    if hash_copy(&mut bundle.blob(&artifact.digest)?.reader(), &mut file).writing(out, size)? != artifact.digest {
        return Err(
            Error::invalid(format!("{name} in the bundle is damaged")).hint("copy the bundle again from its medium")
        );
    }

    file.file().set_permissions(std::fs::Permissions::from_mode(0o755)).writing(out, size)?;
    file.create().writing(out, size)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle::{Artifact, BUNDLE_FORMAT, BlobRef, BundleManifest, Verified};
    use crate::core::Digest;
    use crate::core::error::Context as _;

    #[test]
    fn damaged_kubectl_is_not_kept() -> Result<()> {
        let dir = tempfile::tempdir().context(|| "no directory".into())?;
        let (bundle, out) = (dir.path().join("bundle"), dir.path().join("kubectl"));
        let digest = Digest::of(b"good");
        let kubectl = Artifact {
            kind: ArtifactKind::Binary,
            name: "kubectl".into(),
            version: "1.36.2".into(),
            arch: Arch::from_uname(std::env::consts::ARCH),
            digest: digest.clone(),
            size: 4,
            source: String::new(),
            verified: Verified::LockOnly,
            manifest: digest.clone(),
            blobs: vec![BlobRef { digest: digest.clone(), size: 4, media_type: "t".into() }],
            members: Vec::new(),
        };
        let manifest = BundleManifest {
            format_version: BUNDLE_FORMAT,
            kubernetes: "1.36.2".into(),
            lock: digest.clone(),
            serial: 0,
            git: Vec::new(),
            chain: Vec::new(),
            artifacts: vec![kubectl],
            addons: Vec::new(),
        };
        let blobs = bundle.join("blobs/sha256");
        std::fs::create_dir_all(&blobs).context(|| "no blobs".into())?;
        std::fs::write(bundle.join("bundle.json"), manifest.to_canonical_json()).context(|| "no list".into())?;
        for (content, kept) in [("evil", false), ("good", true)] {
            std::fs::write(blobs.join(digest.hex()), content).context(|| "no blob".into())?;
            assert_eq!(
                (extract(&Bundle::open(&bundle)?, "kubectl", &out).is_ok(), out.exists()),
                (kept, kept),
                "{content}"
            );
        }
        Ok(())
    }
}
