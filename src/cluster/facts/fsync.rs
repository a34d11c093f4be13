//! The latency of the disks of etcd. Only the command `preflight` measures it, because that writes a file. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::finding::{Finding, Report};
use super::site::etcd_dir;
use crate::core::error::{Error, Result};
use crate::host::{Command, Script};
use crate::inventory::{Check, Inventory, Node};

/// What the 99th percentile should stay below: <https://etcd.io/docs/latest/faq/>.
const LIMIT_US: u64 = 10_000;
/// The script ends after three seconds, unless a write hangs.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long a disk takes for a small write with its sync.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SyncLatency {
    /// The directory of etcd, or the nearest one above it that exists.
    pub directory: String,
    pub writes: usize,
    /// The 99th percentile, in microseconds.
    pub p99_us: u64,
}

impl SyncLatency {
    /// The measurement for a host that has or will have a member of etcd.
    pub(super) fn command(inv: &Inventory, node: &Node) -> Option<Command> {
        let default = etcd_dir(inv, node)?;
        let own = ["wal-dir", "data-dir"].into_iter().find_map(|name| inv.etcd.extra_args.get(name));
        Some(Command::script(Script::Fsync, &[own.map_or(default, String::as_str)]).timeout(TIMEOUT))
    }

    /// Reads the output of the script.
    ///
    /// # Errors
    /// The output has no directory or no time, or a time that is not a number.
    pub fn read(output: &str) -> Result<Self> {
        let values = |key: &'static str| output.lines().filter_map(move |line| line.strip_prefix(key));
        let unreadable = || Error::failed("the measurement printed no valid times");

        let times = values("seconds=").map(|seconds| Duration::try_from_secs_f64(seconds.parse().ok()?).ok());
        let mut times: Vec<Duration> = times.collect::<Option<_>>().ok_or_else(unreadable)?;
        times.sort_unstable();

        let p99 = times.iter().rev().nth(times.len() / 100).ok_or_else(unreadable)?;
        Ok(Self {
            directory: values("directory=").next().ok_or_else(unreadable)?.to_owned(),
            writes: times.len(),
            p99_us: u64::try_from(p99.as_micros()).unwrap_or(u64::MAX),
        })
    }
}

impl std::fmt::Display for SyncLatency {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { directory, writes, p99_us } = self;
        let milliseconds = format!("{}.{}", p99_us / 1000, p99_us % 1000 / 100);
        write!(f, "a synced write in {directory} takes {milliseconds} ms (99th percentile of {writes})")
    }
}

/// Warns of each disk that is too slow for etcd, or was not measured.
#[must_use]
pub fn fsync_findings(inv: &Inventory, latencies: &BTreeMap<String, Result<SyncLatency>>) -> Vec<Finding> {
    let mut report = Report::new(inv, Check::Fsync);
    for (host, latency) in latencies {
        match latency {
            Ok(latency) if latency.p99_us < LIMIT_US => {}
            Ok(latency) => report.on(host).warning(
                format!("{latency}, and etcd needs less than {} ms", LIMIT_US / 1000),
                "give etcd a local SSD that no other program keeps busy; with a slow disk, its members lose their leader",
            ),
            Err(error) => report.on(host).warning(
                format!("the latency of the disk of etcd was not measured: {}", error.in_short()),
                "check that the disk accepts writes, or measure it with `fio --rw=write --bs=2300 --fdatasync=1`",
            ),
        }
    }
    report.into_findings()
}
