//! Tests that measure memory.

use std::process::{Command, ExitStatus, Stdio};

use crate::support::site::Site;

/// Runs `provision bundle ARGS` and returns its peak memory in MiB, without the pages of the program itself. How many of
/// these are mapped depends on the page cache, and differs by 20 MiB between runs.
pub fn peak_mib(site: &Site, args: &[&str]) -> u64 {
    let program_kib = std::fs::metadata(env!("CARGO_BIN_EXE_provision")).unwrap().len() / 1024;
    let mut command = site.command("cache", args);
    let (ended, [peak, of_files]) =
        peaks_kib(command.stdout(Stdio::null()).stderr(Stdio::null()), ["VmHWM:", "RssFile:"]);

    assert!(ended.success(), "{args:?}");
    assert!(peak > 0, "never seen running");
    peak.saturating_sub(of_files.min(program_kib)) / 1024
}

/// Runs a command whose output goes to no pipe. Returns how it ended, and its peak memory in KiB.
pub fn peak_kib(command: &mut Command) -> (ExitStatus, u64) {
    let (ended, [peak]) = peaks_kib(command, ["VmHWM:"]);
    (ended, peak)
}

/// The highest value of each of these fields of the status of the process. The first must be one that never falls.
fn peaks_kib<const N: usize>(command: &mut Command, fields: [&str; N]) -> (ExitStatus, [u64; N]) {
    let mut child = command.spawn().unwrap();
    let status = format!("/proc/{}/status", child.id());
    let mut peaks = [0; N];

    loop {
        let text = std::fs::read_to_string(&status).unwrap_or_default();
        let now = fields.map(|field| {
            let value = text.lines().find_map(|line| line.strip_prefix(field)).unwrap_or_default();
            value.trim().trim_end_matches(" kB").parse().unwrap_or(0)
        });

        // Until it has started its program, the process has the memory of its parent.
        let is_new_program = (1..peaks[0]).contains(&now[0]);
        peaks = std::array::from_fn(|at| if is_new_program { now[at] } else { now[at].max(peaks[at]) });
        if let Some(ended) = child.try_wait().unwrap() {
            return (ended, peaks);
        }
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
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
