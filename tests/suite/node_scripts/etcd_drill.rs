//! The drill of a backup: with fake programs, and with the real etcd.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

const DRILL: &str = concat!(
    include_str!("../../../src/host/remove.sh"),
    include_str!("../../../src/cluster/state/settings/api_flags.sh"),
    include_str!("../../../src/action/execute/etcd_util.sh"),
    include_str!("../../../src/action/backup/trial.sh"),
    include_str!("../../../src/action/backup/drill.sh")
);

/// Restores a snapshot only when it contains `whole`.
const ETCDUTL: &str = r#"case "$1 $2" in
"snapshot status") echo '{"hash":1,"revision":7,"totalKey":9,"totalSize":1}' ;;
"snapshot restore")
    grep -q whole "$3" || { echo 'invalid database' >&2; exit 1; }
    for a; do case $a in --data-dir=*) mkdir -p "${a#*=}/member" ;; esac; done ;;
esac"#;
/// Answers what is in the file `answer`, once the file `silent` is gone.
const ETCDCTL: &str = r#"cd "$(dirname "$0")"
touch asked
while [ -e silent ]; do sleep 0.1; done
for a; do case $a in /registry/namespaces/) cat namespaces; exit ;; esac; done
cat answer"#;
/// Listens at the socket in its directory, and keeps its arguments.
const ETCD: &str = r#"exec perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new(Local => "client:1", Listen => 1); sleep 60' -- "$@""#;

struct Host {
    dir: tempfile::TempDir,
    programs: PathBuf,
}

impl Host {
    /// A host with fake programs.
    fn fake() -> Self {
        let host = Self::with(None);
        for (name, text) in [("etcdutl", ETCDUTL), ("etcdctl", ETCDCTL), ("etcd", ETCD)] {
            host.program(name, text);
        }
        host.file("bin/answer", r#"{"header":{"revision":7},"kvs":[{"key":"L3Jl"}],"more":true,"count":5}"#);
        host.file("bin/namespaces", r#"{"header":{"revision":7},"count":4}"#);
        host.snapshot("snapshot.db", "this is whole");
        host
    }

    /// A host with the programs of a directory.
    fn with(programs: Option<PathBuf>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("bin")).unwrap();
        let programs = programs.unwrap_or_else(|| dir.path().join("bin"));
        Self { dir, programs }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn file(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).unwrap();
    }

    /// Writes a snapshot with this data and, like etcd, its sha256 at the end.
    fn snapshot(&self, name: &str, data: &str) {
        let script = "print $ARGV[0], sha256($ARGV[0])";
        let out = Command::new("perl").args(["-MDigest::SHA=sha256", "-e", script, data]).output().unwrap();
        assert!(out.stdout.len() == data.len() + 32, "{}", String::from_utf8_lossy(&out.stderr));
        std::fs::write(self.path(name), out.stdout).unwrap();
    }

    fn program(&self, name: &str, text: &str) {
        let path = self.path("bin").join(name);
        std::fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Starts a drill in a process group of its own.
    fn start(&self, snapshot: &str) -> Child {
        let snapshot = self.path(snapshot);
        let digest = Command::new("sha256sum").arg(&snapshot).output().unwrap().stdout;
        Command::new("sh")
            .args(["-c", DRILL, "sh"])
            .args([self.path("drill"), snapshot])
            .arg(&*String::from_utf8_lossy(&digest[..64]))
            .arg("2147483648")
            .env("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", self.programs.display()))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap()
    }

    /// The output of a whole drill, after which nothing of it may be left.
    fn drill(&self, snapshot: &str) -> (bool, String) {
        let Output { status, stdout, stderr } = self.start(snapshot).wait_with_output().unwrap();
        assert!(!self.path("drill/scratch").exists() && self.processes() == 0, "{}", String::from_utf8_lossy(&stderr));
        let said = if status.success() { stdout } else { stderr };
        (status.success(), String::from_utf8(said).unwrap())
    }

    /// The number of processes that use the data of the drill.
    fn processes(&self) -> usize {
        let wanted = format!("--data-dir={}", self.path("drill/scratch/data").display());
        let of = |entry: std::io::Result<std::fs::DirEntry>| std::fs::read(entry.ok()?.path().join("cmdline")).ok();
        let all = std::fs::read_dir("/proc").unwrap().filter_map(of);
        all.filter(|line| String::from_utf8_lossy(line).split('\0').any(|word| word == wanted)).count()
    }
}

/// Linux shows no command line during `execve`, which takes long on a busy host.
#[test]
fn drill_waits_for_an_etcd_that_has_no_command_line_yet() {
    let host = Host::fake();
    host.program("env", r#"exec perl -e '@all = @ARGV; $0 = ""; sleep 2; exec "/usr/bin/env", @all' -- "$@""#);
    assert_eq!(host.drill("snapshot.db"), (true, "revision=7\nkeys=5\n".into()));
}

#[test]
fn drill_reads_the_restored_etcd_and_removes_its_data_and_processes() {
    let host = Host::fake();
    assert_eq!(host.drill("snapshot.db"), (true, "revision=7\nkeys=5\n".to_owned()));
    host.snapshot("other.db", "this is not a database");
    host.file("changed.db", &"x".repeat(99));
    for (name, words) in [("other.db", "invalid database"), ("changed.db", "checksum does not match")] {
        let (ok, said) = host.drill(name);
        assert!(!ok && said.contains(words), "{said}");
    }
}

#[test]
fn drill_fails_when_the_restored_etcd_lacks_data_of_the_snapshot() {
    for (file, text, words) in [
        ("bin/answer", r#"{"header":{"revision":6},"count":5}"#, "revision 6 after the restore, the snapshot has 7"),
        ("bin/answer", r#"{"header":{"revision":7},"count":10}"#, "10 keys after the restore, the snapshot has 9"),
        ("bin/namespaces", r#"{"header":{"revision":7}}"#, "no namespaces"),
    ] {
        let host = Host::fake();
        host.file(file, text);
        let (ok, said) = host.drill("snapshot.db");
        assert!(!ok && said.contains(words), "{said}");
    }
    let host = Host::fake();
    host.program("etcd", "echo 'panic: page 7 is damaged'; exit 2");
    let (ok, said) = host.drill("snapshot.db");
    assert!(!ok && said.contains("page 7 is damaged") && said.contains("did not start"), "{said}");
}

#[test]
fn drill_fails_when_the_restored_etcd_accepts_no_write() {
    let host = Host::fake();
    host.program("etcdctl", &format!("case \"$*\" in *' put '*) exit 1 ;; esac\n{ETCDCTL}"));
    let (ok, said) = host.drill("snapshot.db");
    assert!(!ok && said.contains("accepts no write"), "{said}");
}

#[test]
fn drill_is_skipped_on_a_host_without_enough_disk_space() {
    let host = Host::fake();
    host.program("df", "echo Filesystem; echo '/dev/sda1 100 90 10 90% /'");
    let (ok, said) = host.drill("snapshot.db");
    assert!(ok && said.starts_with("skipped=10240 bytes are free") && !said.contains("revision="), "{said}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn next_drill_removes_the_etcd_process_and_data_of_a_killed_drill() {
    let host = Host::fake();
    host.file("bin/silent", "");
    let mut killed = host.start("snapshot.db");
    let until = Instant::now() + Duration::from_secs(60);
    while !host.path("bin/asked").exists() {
        assert!(Instant::now() < until, "the drill does not ask its etcd");
        std::thread::sleep(Duration::from_millis(50));
    }
    let group = format!("-{}", killed.id());
    assert!(Command::new("kill").args(["-KILL", "--", &group]).status().unwrap().success());
    killed.wait().unwrap();
    // etcd has a process group of its own, so this drill could not remove it.
    assert!(host.path("drill/scratch/data").exists() && host.processes() > 0);
    std::fs::remove_file(host.path("bin/silent")).unwrap();
    assert_eq!(host.drill("snapshot.db"), (true, "revision=7\nkeys=5\n".to_owned()));
}

/// The directory with the real etcd and etcdctl.
fn real_programs() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).find(|dir| ["etcd", "etcdctl"].iter().all(|name| dir.join(name).exists()))
}

/// Writes a snapshot of a real etcd with 21 keys below /registry/.
fn real_snapshot(programs: &Path, host: &Host) {
    let text = r#"set -e
        at=unix://client:1
        env -i "$1/etcd" --data-dir "$PWD/source" --listen-client-urls $at --advertise-client-urls $at --listen-peer-urls unix://peer:1 \
            --initial-advertise-peer-urls unix://peer:1 --initial-cluster default=unix://peer:1 >log 2>&1 &
        trap 'kill $!' EXIT
        put() { "$1/etcdctl" --endpoints $at put "$2" value; }
        n=0; until "$1/etcdctl" --endpoints $at endpoint health; do n=$((n + 1)); [ $n -lt 60 ]; sleep 0.5; done
        put "$1" /registry/namespaces/default
        for n in $(seq 20); do put "$1" /registry/pods/$n; done
        "$1/etcdctl" --endpoints $at snapshot save snapshot.db"#;
    let mut command = Command::new("sh");
    command.args(["-c", text, "sh"]).arg(programs).current_dir(host.dir.path()).env("ETCDCTL_API", "3");
    let out = command.output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn drill_with_real_etcd_accepts_a_complete_snapshot_and_refuses_a_damaged_one() {
    let programs = real_programs().expect("this test needs Debian's packages etcd-server and etcd-client");
    let host = Host::with(Some(programs.clone()));
    real_snapshot(&programs, &host);
    assert_eq!(host.drill("snapshot.db"), (true, "revision=22\nkeys=21\n".to_owned()));
    let whole = std::fs::read(host.path("snapshot.db")).unwrap();
    std::fs::write(host.path("cut.db"), &whole[..whole.len() / 2]).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    std::fs::write(host.path("flipped.db"), flipped).unwrap();
    for damaged in ["cut.db", "flipped.db"] {
        let (ok, said) = host.drill(damaged);
        assert!(!ok && said.contains("checksum does not match"), "{damaged}: {said}");
    }
}
