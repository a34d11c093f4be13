//! Finds the commit that `--version` and journals name.

use std::env::var;
use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// The commit of a checkout, with `.changed` when files differ from it.
fn of_checkout() -> Option<String> {
    // A copy of the source may lie within the checkout of another project.
    std::fs::metadata(".git").ok()?;
    for path in [git(&["rev-parse", "--git-path", "logs/HEAD"])?.as_str(), "src", "templates", "bundles"] {
        println!("cargo::rerun-if-changed={path}");
    }
    let changed = if git(&["status", "--porcelain", "--untracked-files=no"])?.is_empty() { "" } else { ".changed" };
    Some(git(&["rev-parse", "--short=8", "HEAD"])? + changed)
}

/// The commit that `cargo package` has recorded.
fn of_package() -> Option<String> {
    let record = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(record.split_once("\"sha1\": \"")?.1.get(..8)?.to_owned())
}

fn main() {
    println!("cargo::rerun-if-env-changed=PROVISION_COMMIT");
    let commit = match var("PROVISION_COMMIT") {
        Ok(commit) => commit,
        // Otherwise each commit would rebuild the tests.
        Err(_) if var("PROFILE").is_ok_and(|profile| profile == "debug") => "debug".into(),
        Err(_) => of_package().or_else(of_checkout).unwrap_or_else(|| "unknown".into()),
    };
    println!("cargo::rustc-env=PROVISION_BUILD={commit}");
}
