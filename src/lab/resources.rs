//! Checks that this machine has enough memory, disk, inotify instances and cgroup controllers before a lab is created.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::vm;
use crate::bundle::cache_dir;
use crate::core::error::{Error, Result};
use crate::report::streams::{Stream, print};

/// Memory in MiB beyond the measured use of a busy cluster with a current version of Kubernetes.
const MEMORY: u64 = 1024;
const MEMORY_CONTROL_PLANE: u64 = 800;
const MEMORY_WORKER: u64 = 400;
/// Disk space in MiB. The parts and the image of the nodes exist once, each lab has a bundle and a local upstream, and
/// each node may have two versions of everything. With one version of 1.36.3, a control plane used 1500 MiB and a
/// worker 600 MiB.
const DISK_PARTS: u64 = 6 * 1024;
const DISK_LAB: u64 = 1536;
const DISK_NODE: u64 = 2048;
/// How long the space of deleted files may take to become free: ext4 with the option `discard` frees it after its next
/// commit.
const FREED_WITHIN: Duration = Duration::from_secs(20);
/// The inotify instances that systemd, containerd and the kubelet of a node open. All run as root and share one limit.
const INSTANCES_NODE: u64 = 64;
const WATCHES_NODE: u64 = 8192;
/// The values that other projects recommend for several nodes on one machine.
const INSTANCES: u64 = 8192;
const WATCHES: u64 = 524_288;
/// The cgroup controllers without which a kubelet does not start.
const CONTROLLERS: [&str; 4] = ["cpu", "cpuset", "memory", "pids"];

/// The resources of this machine.
#[derive(Debug, Clone, Default)]
struct Machine {
    memory_mib: u64,
    /// The free space in MiB where images and nodes are stored, and where the parts are cached.
    disks: Vec<(PathBuf, u64)>,
    /// `fs.inotify.max_user_instances` and `max_user_watches`.
    inotify: [u64; 2],
    /// The cgroup controllers that are available to containers.
    controllers: Vec<String>,
    root: bool,
}

/// A kernel setting and its new value.
type Setting = (&'static str, u64);

/// The lab to check the machine for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wanted {
    pub(super) control_planes: u8,
    pub(super) workers: u8,
    /// Whether the nodes are virtual machines.
    pub(super) vm: bool,
    /// Whether an earlier lab has built the parts.
    pub(super) parts_made: bool,
}

impl Wanted {
    fn nodes(self) -> u64 {
        u64::from(self.control_planes) + u64::from(self.workers)
    }

    /// The required memory in MiB.
    fn memory(self) -> u64 {
        let (control_planes, workers) = (u64::from(self.control_planes), u64::from(self.workers));
        MEMORY
            + if self.vm {
                self.nodes() * vm::MEMORY_MIB
            } else {
                control_planes * MEMORY_CONTROL_PLANE + workers * MEMORY_WORKER
            }
    }

    /// The required disk space in MiB.
    fn disk(self) -> u64 {
        let parts = if self.parts_made { 0 } else { DISK_PARTS };
        let node = if self.vm { vm::DISK_MIB } else { DISK_NODE };
        parts + DISK_LAB + self.nodes() * node
    }
}

/// Checks this machine for a lab, and raises the limits of inotify if run as root. Virtual machines have their own
/// limits and cgroups.
///
/// # Errors
/// `Refused`, with every missing resource and a command that helps.
pub(super) async fn check(wanted: Wanted) -> Result<()> {
    let mut machine = Machine::read();
    let since = Instant::now();
    while machine.disks.iter().any(|(_, free)| *free < wanted.disk()) && since.elapsed() < FREED_WITHIN {
        rustix::fs::sync();
        tokio::time::sleep(Duration::from_secs(1)).await;
        machine = Machine::read();
    }
    let (mut problems, raise) = evaluate(&machine, wanted);
    for (key, value) in raise {
        let path = format!("/proc/sys/{}", key.replace('.', "/"));
        let before = std::fs::read_to_string(&path).unwrap_or_default();
        match std::fs::write(&path, value.to_string()) {
            Ok(()) => print(
                Stream::Error,
                format_args!(
                    "lab: set {key} of this machine from {} to {value}, until its next start\n",
                    before.trim()
                ),
            ),
            Err(error) => {
                problems.push((format!("failed to set {key} to {value}: {error}"), format!("sysctl -w {key}={value}")));
            }
        }
    }
    if problems.is_empty() {
        return Ok(());
    }
    let all: String = problems.iter().map(|(what, _)| format!("\n  {what}")).collect();
    let error = Error::refused(format!("this machine cannot run the lab; nothing was created:{all}"));
    Err(problems.into_iter().fold(error, |error, (_, hint)| error.hint(hint)))
}

/// The missing resources, each with a hint, and the settings that root can raise.
fn evaluate(machine: &Machine, wanted: Wanted) -> (Vec<(String, String)>, Vec<Setting>) {
    let nodes = wanted.nodes();
    let mut raise = Vec::new();
    let mut problems = shortage(machine, wanted);
    if wanted.vm {
        return (problems, raise);
    }
    let limits = [
        ("fs.inotify.max_user_instances", INSTANCES, 128 + nodes * INSTANCES_NODE),
        ("fs.inotify.max_user_watches", WATCHES, nodes * WATCHES_NODE),
    ];
    for ((key, wanted, needed), found) in limits.into_iter().zip(machine.inotify) {
        if machine.root && found < wanted {
            raise.push((key, wanted));
        } else if found < needed {
            let what = format!("{key} is {found}, {nodes} nodes need {needed}");
            problems.push((what, format!("as root: sysctl -w {key}={wanted}")));
        }
    }
    let missing: Vec<&str> =
        CONTROLLERS.into_iter().filter(|c| !machine.controllers.iter().any(|found| found == c)).collect();
    if !missing.is_empty() {
        let what = format!("cgroup controllers that are not available to containers: {}", missing.join(", "));
        let hint = "run the command as root where /sys/fs/cgroup can be written; in a container or VM this needs --privileged, or `Delegate=yes` of its unit";
        problems.push((what, hint.into()));
    }
    (problems, raise)
}

/// The missing memory and disk space, each with a hint.
fn shortage(machine: &Machine, wanted: Wanted) -> Vec<(String, String)> {
    let (memory, disk) = (wanted.memory(), wanted.disk());
    let smallest = if wanted.vm { "--control-planes 1 --workers 0" } else { "--control-planes 1 --workers 1" };
    let mut problems = Vec::new();
    let fewer = format!("create a smaller lab with {smallest}");
    if machine.memory_mib < memory {
        let what = format!("{} MiB of memory are available, {memory} MiB are needed", machine.memory_mib);
        problems.push((what, format!("stop other programs, or {fewer}")));
    }
    for (path, free) in &machine.disks {
        if *free < disk {
            let what = format!("{free} MiB of disk are free at {}, {disk} MiB are needed", path.display());
            problems.push((
                what,
                format!("free some space there, or {fewer}; PROVISION_CACHE names another directory for parts"),
            ));
        }
    }
    problems
}

impl Machine {
    fn read() -> Self {
        let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
        let number = |path: &str| read(path).trim().parse().unwrap_or(0);
        let memory = read("/proc/meminfo");
        let available = memory.lines().find_map(|l| l.strip_prefix("MemAvailable:"));
        let kib: u64 = available.and_then(|l| l.split_whitespace().next()?.parse().ok()).unwrap_or(0);
        Self {
            memory_mib: kib / 1024,
            disks: disks(&[Path::new("/var/lib/containers"), &cache_dir()]),
            inotify: ["instances", "watches"].map(|what| number(&format!("/proc/sys/fs/inotify/max_user_{what}"))),
            controllers: controllers(Path::new("/sys/fs/cgroup")),
            root: rustix::process::geteuid().is_root(),
        }
    }
}

/// The free space in MiB at these paths, once for each disk. For a path that does not exist, its first existing parent
/// counts.
fn disks(paths: &[&Path]) -> Vec<(PathBuf, u64)> {
    let mut seen = Vec::new();
    let mut all = Vec::new();
    for path in paths {
        let Some(there) = path.ancestors().find(|p| p.exists()) else { continue };
        let (Ok(stat), Ok(device)) = (rustix::fs::statvfs(there), rustix::fs::stat(there)) else { continue };
        if !seen.contains(&device.st_dev) {
            seen.push(device.st_dev);
            all.push((there.to_owned(), stat.f_bavail.saturating_mul(stat.f_frsize) >> 20));
        }
    }
    all
}

/// The controllers below `root` for which this process may create cgroups, for both cgroup v2 and v1.
fn controllers(root: &Path) -> Vec<String> {
    let writable = |path: &Path| rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok();
    if let Ok(all) = std::fs::read_to_string(root.join("cgroup.controllers")) {
        if !writable(&root.join("cgroup.subtree_control")) {
            return Vec::new();
        }
        return all.split_whitespace().map(str::to_owned).collect();
    }
    let of_v1 = CONTROLLERS.into_iter().filter(|name| writable(&root.join(name).join("cgroup.procs")));
    of_v1.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine() -> Machine {
        Machine {
            memory_mib: 16_000,
            disks: vec![("/var".into(), 100_000)],
            inotify: [INSTANCES, WATCHES],
            controllers: CONTROLLERS.map(str::to_owned).into(),
            root: false,
        }
    }

    const FIVE: Wanted = Wanted { control_planes: 3, workers: 2, vm: false, parts_made: false };

    #[test]
    fn machine_with_sufficient_resources_has_no_problems() {
        assert_eq!(evaluate(&machine(), FIVE), (vec![], vec![]));
    }

    #[test]
    fn existing_lab_parts_need_no_disk_space() {
        let machine = Machine { disks: vec![("/var".into(), 12_000)], ..machine() };
        assert_eq!(evaluate(&machine, FIVE).0.len(), 1);
        assert_eq!(evaluate(&machine, Wanted { parts_made: true, ..FIVE }).0, []);
    }

    #[test]
    fn virtual_machine_lab_ignores_inotify_limits_and_cgroup_controllers() {
        let machine = Machine { memory_mib: 32_000, inotify: [1, 1], controllers: vec![], ..machine() };
        assert_eq!(evaluate(&machine, Wanted { vm: true, ..FIVE }), (vec![], vec![]));
    }

    #[test]
    fn low_inotify_limits_are_raised_by_root_and_reported_to_other_users() {
        let small = Machine { inotify: [128, 8192], ..machine() };
        let (problems, raise) = evaluate(&small, FIVE);
        assert_eq!(raise, []);
        assert_eq!(problems.len(), 2);
        assert_eq!(problems[0].0, "fs.inotify.max_user_instances is 128, 5 nodes need 448");
        assert_eq!(problems[0].1, "as root: sysctl -w fs.inotify.max_user_instances=8192");
        let (problems, raise) = evaluate(&Machine { root: true, ..small }, FIVE);
        assert_eq!(problems, []);
        assert_eq!(raise, [("fs.inotify.max_user_instances", INSTANCES), ("fs.inotify.max_user_watches", WATCHES)]);
        // A higher limit is never lowered.
        let high = Machine { root: true, inotify: [65_536, 1 << 20], ..machine() };
        assert_eq!(evaluate(&high, FIVE), (vec![], vec![]));
    }

    #[test]
    fn all_missing_resources_are_reported_with_a_smaller_lab_as_remedy() {
        let poor = Machine {
            memory_mib: 2000,
            disks: vec![("/var".into(), 9000), ("/home".into(), 900_000)],
            controllers: vec!["cpu".into(), "cpuset".into(), "pids".into()],
            ..machine()
        };
        let (problems, _) = evaluate(&poor, FIVE);
        let said: Vec<&str> = problems.iter().map(|p| p.0.as_str()).collect();
        assert_eq!(
            said,
            [
                "2000 MiB of memory are available, 4224 MiB are needed",
                "9000 MiB of disk are free at /var, 17920 MiB are needed",
                "cgroup controllers that are not available to containers: memory",
            ]
        );
        assert!(problems[..2].iter().all(|p| p.1.contains("--control-planes 1")));
        assert!(
            evaluate(&Machine { memory_mib: 2300, ..machine() }, Wanted { control_planes: 1, workers: 1, ..FIVE })
                .0
                .is_empty()
        );
    }

    #[test]
    fn cgroup_controllers_are_listed_only_when_they_are_writable() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let put = |path: &str, text: &str| {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap_or(dir.path())).unwrap_or_else(|e| panic!("{e}"));
            std::fs::write(path, text).unwrap_or_else(|e| panic!("{e}"));
        };
        assert_eq!(controllers(dir.path()), Vec::<String>::new());
        put("cpu/cgroup.procs", "");
        put("memory/cgroup.procs", "");
        assert_eq!(controllers(dir.path()), ["cpu", "memory"]);
        put("cgroup.controllers", "cpuset cpu io memory pids\n");
        assert_eq!(controllers(dir.path()), Vec::<String>::new());
        put("cgroup.subtree_control", "");
        assert_eq!(controllers(dir.path()), ["cpuset", "cpu", "io", "memory", "pids"]);
    }

    #[test]
    fn directories_on_the_same_disk_are_counted_once() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let below = dir.path().join("not/there/yet");
        let found = disks(&[&below, dir.path()]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].0, dir.path());
    }
}
