//! Packages of npm.

use std::path::PathBuf;
use std::process::Command;

/// Installs packages, given as `NAME@VERSION`, and returns their directory `node_modules`. It is kept for later runs.
pub fn install(packages: &[&str]) -> PathBuf {
    let dir = provision::bundle::cache_dir().join("tests").join(packages.join("+"));
    // npm writes this file last.
    if !dir.join("package-lock.json").exists() {
        std::fs::create_dir_all(&dir).unwrap();
        let mut npm = Command::new("npm");
        npm.args(["install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix"]).arg(&dir).args(packages);
        let out = npm.output().expect("this test needs Node.js 26 with npm");
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    }
    dir.join("node_modules")
}
