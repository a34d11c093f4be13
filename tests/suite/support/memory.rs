//! Tests that measure memory.

use std::process::{Command, ExitStatus, Stdio};

use crate::support::site::Site;

/// Runs `provision bundle ARGS` and returns its peak memory in MiB.
pub fn peak_mib(site: &Site, args: &[&str]) -> u64 {
    let (ended, peak) = peak_kib(site.command("cache", args).stdout(Stdio::null()).stderr(Stdio::null()));
    assert!(ended.success(), "{args:?}");
    assert!(peak > 0, "never seen running");
    peak / 1024
}

/// Runs a command whose output goes to no pipe. Returns how it ended, and its peak memory in KiB.
pub fn peak_kib(command: &mut Command) -> (ExitStatus, u64) {
    let mut child = command.spawn().unwrap();
    let status = format!("/proc/{}/status", child.id());
    let mut peak = 0;
    let ended = loop {
        let text = std::fs::read_to_string(&status).unwrap_or_default();
        let line = text.lines().find_map(|l| l.strip_prefix("VmHWM:")).unwrap_or_default();
        peak = line.trim().trim_end_matches(" kB").parse().unwrap_or(peak);
        if let Some(ended) = child.try_wait().unwrap() {
            break ended;
        }
        std::thread::sleep(std::time::Duration::from_millis(5));
    };
    (ended, peak)
}

/// Runs the calling test in a new process without other tests, and returns true. In that process it returns false.
///
/// This is for a test that measures its own process, or that holds much memory: a static program may start commands with
/// `fork`, which would copy the page tables of that memory for each command of the other tests.
pub fn passed_in_own_process() -> bool {
    const ALONE: &str = "PROVISION_TEST_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return false;
    }
    let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
    alone.args(["--include-ignored", "--exact", std::thread::current().name().unwrap()]).env(ALONE, "1");
    let printed = String::from_utf8(alone.output().unwrap().stdout).unwrap();
    assert!(printed.contains("ok. 1 passed"), "{printed}");
    true
}
