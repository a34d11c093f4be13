//! Files with secrets on the machine where this program runs.

use std::io::Write as _;
use std::path::Path;

use super::error::{Context as _, Result};

/// Writes a file that only its owner can read, and replaces an existing file and its mode.
/// The file is never incomplete.
///
/// # Errors
/// The file cannot be written.
pub fn write_private(path: &Path, content: &[u8]) -> Result<()> {
    let writing = || format!("failed to write {}", path.display());
    let dir = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // The temporary file has mode 0600 and a name that no other process uses.
    let mut file = tempfile::Builder::new().prefix(".partial-").tempfile_in(dir).context(writing)?;
    file.write_all(content).context(writing)?;
    file.as_file().sync_all().context(writing)?;
    file.persist(path).context(writing).map(drop)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn readable_file_is_replaced_by_a_private_one_and_its_readers_keep_the_old_content() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("plan.json");
        fs::write(&path, "old")?;
        fs::set_permissions(&path, Permissions::from_mode(0o644))?;
        let reader = File::open(&path)?;
        assert!(super::write_private(&path, b"new").is_ok());
        assert_eq!(fs::metadata(&path)?.permissions().mode() & 0o777, 0o600);
        assert_eq!([std::io::read_to_string(reader)?, fs::read_to_string(&path)?], ["old", "new"]);
        Ok(())
    }
}
