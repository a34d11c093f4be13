//! Takes a program out of a bundle.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::full::Writing as _;
use super::manifest::ArtifactKind;
use super::proven::hash_copy;
use super::store::Bundle;
use crate::core::error::{Error, Result};
use crate::inventory::Arch;

/// Writes the program `name` for this machine to `out`, which it replaces. Blocks.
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
    let dir = out.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(dir).writing(out, size)?;
    if hash_copy(&mut bundle.blob(&artifact.digest)?.reader(), &mut file).writing(out, size)? != artifact.digest {
        return Err(
            Error::invalid(format!("{name} in the bundle is damaged")).hint("copy the bundle again from its medium")
        );
    }

    file.as_file().set_permissions(std::fs::Permissions::from_mode(0o755)).writing(out, size)?;
    file.persist(out).map(drop).map_err(|e| e.error).writing(out, size)
}
