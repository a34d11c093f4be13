//! Runs scripts of nodes on a host whose files are thrown away.

use std::process::Command;

use provision::host::Script;

/// The text of a script with the functions that every script has.
pub fn text(script: Script) -> String {
    provision::host::Command::script(script, &[]).argv[2].clone()
}

/// Runs `test` with the functions of `scratch_host.sh`, and returns what it prints. Each variable holds a script.
pub fn on_scratch_host(scripts: &[(&str, &str)], test: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let out = Command::new("unshare")
        .args(["--mount", "--net", "--pid", "--fork", "--mount-proc", "sh", "-c"])
        .arg(format!("{}\n{test}", include_str!("scratch_host.sh")))
        .env("PATH", "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        .envs(scripts.iter().copied())
        .current_dir(dir.path())
        .output()
        .unwrap();
    let printed = String::from_utf8(out.stdout).unwrap();
    assert!(out.status.success(), "this test needs root: {printed}{}", String::from_utf8_lossy(&out.stderr));
    printed
}
