//! Programs of Debian 13.

use std::path::PathBuf;

/// Returns a directory with the files of sudo-rs, and of uutils and the C library that it needs. It is kept for later runs.
pub fn programs() -> PathBuf {
    unpacked(&["sudo-rs", "rust-coreutils", "libc6"])
}

/// A directory with the files of these packages.
pub fn unpacked(packages: &[&str]) -> PathBuf {
    let dir = provision::bundle::cache_dir().join("tests").join(packages.join("+"));
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tools/trixie.sh");
    let out = std::process::Command::new(script).arg(&dir).args(packages).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    dir
}
