//! The common error for a failed write, with a hint when the disk is full.

use std::io;
use std::path::Path;

use crate::bundle::download::cache::cache_dir;
use crate::core::error::{Error, Result};

/// Adds the path to an error of a write.
pub(crate) trait Writing<T> {
    /// The error names `path`. For a full disk or quota its kind is `Invalid`, and it has a hint. `wanted` is the total
    /// number of bytes to write there, when that is known.
    fn writing(self, path: &Path, wanted: Option<u64>) -> Result<T>;
}

impl<T> Writing<T> for io::Result<T> {
    fn writing(self, path: &Path, wanted: Option<u64>) -> Result<T> {
        self.map_err(|error| {
            let failed = format!("failed to write {}", path.display());
            let why = match error.kind() {
                io::ErrorKind::StorageFull => "no space is left on its file system",
                io::ErrorKind::QuotaExceeded => "the quota on its file system is used up",
                io::ErrorKind::FileTooLarge => {
                    return Error::failed(format!("{failed}: its file system does not support files of this size"))
                        .source(error)
                        .hint("nothing of it was kept; `--split SIZE` writes smaller files");
                }
                _ => return Error::failed(failed).source(error),
            };
            let wanted = wanted.map_or_else(String::new, |n| format!(" ({n} bytes needed)"));
            let cache = cache_dir();
            let hint = if path.starts_with(&cache) {
                format!("free some space there and run the same command again; {} is the cache, PROVISION_CACHE names another place", cache.display())
            } else {
                "free some space there, or name another place, and run the same command again; incomplete files are never used".to_owned()
            };
            Error::invalid(format!("{failed}: {why}{wanted}")).source(error).hint(hint)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::error::Kind;

    fn write_error(code: i32) -> (Option<Kind>, String) {
        let failed: io::Result<()> = Err(io::Error::from_raw_os_error(code));
        let error = failed.writing(Path::new("/place/x"), Some(7)).err();
        (error.as_ref().map(Error::kind), error.map(|e| e.report()).unwrap_or_default())
    }

    #[test]
    fn write_error_names_full_disk_quota_and_file_size_limit() {
        let (kind, text) = write_error(rustix::io::Errno::NOSPC.raw_os_error());
        assert_eq!(kind, Some(Kind::Invalid));
        assert!(
            text.starts_with("Error: failed to write /place/x: no space is left on its file system (7 bytes needed)")
        );
        assert!(text.contains("Hint: free some space"), "{text}");
        let (kind, text) = write_error(rustix::io::Errno::DQUOT.raw_os_error());
        assert!(kind == Some(Kind::Invalid) && text.contains("the quota") && text.contains("Hint:"), "{text}");
        let (kind, text) = write_error(rustix::io::Errno::FBIG.raw_os_error());
        assert!(kind == Some(Kind::Failed) && text.contains("--split"), "{text}");
        let (kind, text) = write_error(rustix::io::Errno::IO.raw_os_error());
        assert!(kind == Some(Kind::Failed) && !text.contains("Hint:"), "{text}");
    }
}
