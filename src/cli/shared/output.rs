//! Files that commands write.

use std::io::Write as _;
use std::path::Path;

use crate::bundle::Writing as _;
use crate::core::error::Result;

/// Writes a temporary file next to `out` and renames it, so that a partial file never exists at `out`.
pub(in crate::cli) fn write_whole(out: &Path, text: &str) -> Result<()> {
    let size = Some(text.len() as u64);
    let dir = out.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::Builder::new()
        .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644))
        .tempfile_in(dir)
        .writing(out, size)?;
    file.write_all(text.as_bytes()).writing(out, size)?;
    file.as_file().sync_all().writing(out, size)?;
    file.persist(out).map_err(|e| e.error).writing(out, size)?;
    Ok(())
}
