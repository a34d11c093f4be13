//! Every command that writes a file: onto a key, beside the user's files, on a full disk, twice at once, and killed.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use clap::CommandFactory as _;
use provision::cli::args::Cli;
use provision::core::Digest;

use super::every_command::{commands, outputs, required};
use crate::support::site::{Site, text, tree};
use crate::support::sshd::Sshd;
use crate::support::tmpfs::Small;

const PROGRAM: &str = env!("CARGO_BIN_EXE_provision");
const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/released/1ded94a1");

/// What a command does when its earlier output is there.
#[derive(Clone, Copy, PartialEq)]
enum Again {
    Replaces,
    /// It replaces a bundle, which `bundle verify` must accept at any time.
    ReplacesBundle,
    Refuses,
}

use Again::{Refuses, Replaces, ReplacesBundle};

/// The commands, without the path `DIR/out` at their end. The next word is the file in `DIR` that they write.
const WRITERS: [(&str, &str, Again); 20] = [
    ("init --hosts 192.0.2.1", "out/inventory.toml", Refuses),
    ("man", "out/provision.1", Replaces),
    ("bundle keygen --password-env TEST_PASSWORD --out", "out.key", Refuses),
    ("etcd keygen --out", "out", Refuses),
    ("bundle lock --lock", "out", Replaces),
    ("bundle build --out", "out", ReplacesBundle),
    ("bundle build --form tar --out", "out", ReplacesBundle),
    ("bundle pack bundle --out", "out", ReplacesBundle),
    ("bundle pack bundle --split 20K --out", "out.001", ReplacesBundle),
    ("bundle unpack a.tar --out", "out", ReplacesBundle),
    ("bundle delta --have a.tar bundle --out", "out", Replaces),
    ("bundle merge a.tar delta --out", "out", ReplacesBundle),
    ("bundle extract kubectl --out", "out", Refuses),
    ("bundle sbom bundle --out", "out", Replaces),
    ("bundle inspect bundle --html", "out", Replaces),
    ("plan show plan.json --html", "out", Replaces),
    ("journal export journal.jsonl --html", "out", Replaces),
    ("node packages --out", "out", Replaces),
    ("status --html", "out", Replaces),
    ("status --metrics", "out", Replaces),
];

/// The outputs that need a cluster, a host that passes the preflight checks, or grype. Without a cluster, each support
/// bundle waits half a minute. They are written by the same functions, and are only aimed at a key here. Every command
/// that changes a cluster has `--save-plan`, and `--debug-log` is appended to.
const ONLY_ONTO_A_KEY: [&str; 13] = [
    "adopt --out",
    "audit --html",
    "audit --junit",
    "audit --oscal",
    "bundle scan --out",
    "certs csr --out",
    "etcd snapshot --out",
    "kubeconfig --out",
    "plan --out",
    "support-bundle --anonymize",
    "support-bundle --out",
    "--save-plan",
    "--debug-log",
];

/// A site with the inputs of all writers, and one host.
struct Stage {
    site: Site,
    key: Vec<u8>,
    _sshd: Sshd,
}

impl Stage {
    fn new() -> Self {
        let (site, sshd) = (Site::new(), Sshd::start());
        let kubelet = "/k8s/v1.36.2/bin/linux/amd64/kubelet";
        site.upstream.put(&format!("{kubelet}.sha256"), "text/plain", Digest::of(b"kubelet").hex());
        site.upstream.put(kubelet, "application/octet-stream", "kubelet");

        let (port, key, host_key) = (sshd.port, sshd.file("good"), &sshd.host_key);
        let login = format!("ssh_address = '127.0.0.1'\nport = {port}\nuser = 'root'\nkey_file = {key:?}\n");
        site.edit("role = \"both\"\n", &format!("role = 'both'\n{login}host_key = '{host_key}'\n"));
        fs::copy(format!("{RELEASED}/plans/install.json"), site.path("plan.json")).unwrap();
        fs::copy(format!("{RELEASED}/snapshot.jsonl"), site.path("journal.jsonl")).unwrap();

        let keygen = "keygen --password-env TEST_PASSWORD -o release";
        for line in [keygen, "lock", "build", "pack bundle -o a.tar", "delta --have a.tar bundle -o delta"] {
            site.ok("c", &Vec::from_iter(line.split(' ')));
        }
        Self { key: fs::read(site.path("release.key")).unwrap(), site, _sshd: sshd }
    }

    fn command(&self, before: &[&str], line: &str) -> Command {
        let words: Vec<&str> = [before, &[PROGRAM], &Vec::from_iter(line.split_whitespace())].concat();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).current_dir(&self.site.dir).stdin(Stdio::null());
        command.env("HOME", self.site.dir.path()).env("PROVISION_CACHE", self.site.path("c"));
        command.env("TEST_PASSWORD", "s3cret words").env_remove("PROVISION_INVENTORY");
        command
    }

    /// Runs the command with a copy of the signing key at `file`.
    fn aim_at_key(&self, line: &str, file: &Path) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, &self.key).unwrap();
        let out = self.command(&[], line).output().unwrap();

        assert!(fs::read(file).is_ok_and(|now| now == self.key), "{line}: {}", text(&out));
        assert!(!out.status.success(), "{line}: {}", text(&out));
    }
}

/// One writer, and what an undisturbed run of it gives.
struct Trial<'a> {
    stage: &'a Stage,
    line: &'a str,
    file: &'a str,
    again: Again,
    /// A report on this host ends with the code of its findings.
    code: Option<i32>,
    sizes: BTreeMap<String, u64>,
}

impl<'a> Trial<'a> {
    fn new(stage: &'a Stage, (line, file, again): (&'a str, &'a str, Again)) -> Self {
        let mut trial = Self { stage, line, file, again, code: None, sizes: BTreeMap::new() };
        let dir = trial.directory();
        let out = trial.run(&dir);
        assert!(dir.join(file).exists(), "{line}: {}", text(&out));

        trial.code = out.status.code();
        let size = |(name, _)| (fs::metadata(dir.join(&name)).unwrap().len(), name);
        trial.sizes = tree(&dir).into_iter().map(size).map(|(size, name)| (name, size)).collect();
        trial
    }

    fn directory(&self) -> PathBuf {
        tempfile::tempdir_in(&self.stage.site.dir).unwrap().keep()
    }

    fn line_for(&self, dir: &Path) -> String {
        format!("{} {}/out", self.line, dir.display())
    }

    fn run(&self, dir: &Path) -> Output {
        self.stage.command(&[], &self.line_for(dir)).output().unwrap()
    }

    /// The times in an output change its size by some bytes.
    fn is_complete(&self, dir: &Path) -> bool {
        let verify = format!("bundle verify {}/out", dir.display());
        if self.again == ReplacesBundle && !self.stage.command(&[], &verify).output().unwrap().status.success() {
            return false;
        }
        let fits = |file: fs::Metadata, size: u64| file.len().abs_diff(size) <= size / 10;
        self.sizes.iter().all(|(name, size)| fs::metadata(dir.join(name)).is_ok_and(|file| fits(file, *size)))
    }

    fn succeeds(&self, dir: &Path, when: &str) {
        let out = self.run(dir);
        assert!(out.status.code() == self.code && self.is_complete(dir), "{} {when}: {}", self.line, text(&out));
    }

    fn onto_a_key(&self) {
        let dir = self.directory();
        self.stage.aim_at_key(&self.line_for(&dir), &dir.join(self.file));
    }

    fn beside_foreign_files(&self) {
        let dir = self.directory();
        let names = ["out.old/a", "out.partial/a", "out.new", "out.tmp", "out.bak", ".out.partial", ".partial-mine"];
        for name in names {
            fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
            fs::write(dir.join(name), name).unwrap();
        }
        let foreign = tree(&dir);

        self.succeeds(&dir, "beside other files");
        if self.again == Refuses {
            let before = tree(&dir);
            assert_eq!((self.run(&dir).status.code(), tree(&dir)), (Some(5), before), "{}", self.line);
        } else {
            self.succeeds(&dir, "onto its earlier output");
        }
        let after = tree(&dir);
        assert!(foreign.iter().all(|file| after.contains(file)), "{}: {after:?}", self.line);
    }

    fn on_a_full_disk(&self) {
        let disk = Small::new(self.directory(), "size=8m");
        let filler = disk.0.join("filler");
        for _ in 0..if self.again == Refuses { 1 } else { 2 } {
            assert!(fs::write(&filler, vec![0; 9 << 20]).is_err());
            let before = tree(&disk.0);
            let out = self.run(&disk.0);

            // A file that is already right needs no space.
            let is_reported = !out.status.success() && text(&out).to_lowercase().contains("no space");
            assert!(is_reported || before.len() > 1 && self.is_complete(&disk.0), "{}: {}", self.line, text(&out));
            assert_eq!(tree(&disk.0), before, "{}", self.line);

            fs::remove_file(&filler).unwrap();
            self.succeeds(&disk.0, "after a full disk");
        }
    }

    fn twice_at_once(&self) {
        let dir = self.directory();
        let runs = std::thread::scope(|scope| [(); 2].map(|()| scope.spawn(|| self.run(&dir))).map(|run| run.join()));
        let [first, second] = runs.map(Result::unwrap);

        let has_winner = [&first, &second].iter().any(|out| out.status.code() == self.code);
        assert!(has_winner && self.is_complete(&dir), "{}: {}\n{}", self.line, text(&first), text(&second));
    }

    /// Returns whether the command has made that many calls. strace ends with the signal of its program.
    fn killed_at(&self, call: &str, number: usize, has_earlier: bool) -> bool {
        let dir = self.directory();
        if has_earlier {
            self.succeeds(&dir, "in an empty directory");
        }

        let (trace, inject) = (format!("trace={call}"), format!("inject={call}:error=EIO:signal=KILL:when={number}"));
        let strace = ["strace", "-f", "-o", "/dev/null", "-e", &trace, "-e", &inject];
        let out = self.stage.command(&strace, &self.line_for(&dir)).output().expect("this test needs strace");
        if out.status.signal() != Some(9) {
            assert_eq!(out.status.code(), self.code, "{}: {}", self.line, text(&out));
            return false;
        }

        let when = format!("after a kill at {call} {number}");
        if has_earlier {
            // Each reader of a bundle or a delta completes its renames.
            self.stage.command(&[], &format!("bundle inspect {}/out", dir.display())).output().unwrap();
            assert!(self.is_complete(&dir), "{} {when}: {:?}", self.line, tree(&dir));
        }
        self.succeeds(&dir, &when);
        true
    }

    /// strace counts each system call by itself.
    fn killed_at_each_rename(&self) {
        // `man` writes one page after the other in the same way.
        let most = if self.line == "man" { 2 } else { usize::MAX };
        let mut kills = 0;
        for has_earlier in [false, true].into_iter().filter(|has_earlier| !has_earlier || self.again != Refuses) {
            for call in ["rename", "renameat", "renameat2"] {
                kills += (1..=most).take_while(|number| self.killed_at(call, *number, has_earlier)).count();
            }
        }
        assert!(kills > 0, "{} renames nothing", self.line);
    }
}

#[test]
fn each_output_of_a_command_is_in_the_tables() {
    for (name, command) in commands("", &Cli::command()) {
        for option in outputs(&command) {
            let (name, option) = (name.trim(), format!("--{}", option.get_long().unwrap()));
            let is_writer = WRITERS.iter().any(|(line, ..)| line.starts_with(name) && line.ends_with(&option));
            let is_other = ONLY_ONTO_A_KEY.iter().any(|line| *line == option || *line == format!("{name} {option}"));
            assert!(is_writer || is_other, "{name} {option}");
        }
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn no_command_loses_a_file_and_each_succeeds_after_a_fault() {
    let stage = Stage::new();
    for (name, command) in commands("", &Cli::command()) {
        for option in outputs(&command).filter(|option| name != " bundle keygen" || option.get_id() != "out") {
            let required = required(&command, "plan.json", option.get_id().as_str());
            let more = if name == " reset" { "--all" } else { "" };
            let line = format!("{name}{required} {more} --{} key", option.get_long().unwrap());
            stage.aim_at_key(&line, &stage.site.path("key"));
        }
    }

    for writer in WRITERS {
        let trial = Trial::new(&stage, writer);
        trial.onto_a_key();
        trial.beside_foreign_files();
        trial.on_a_full_disk();
        trial.twice_at_once();
        trial.killed_at_each_rename();
    }
}

#[test]
fn failed_write_to_stdout_fails_the_command_and_a_closed_pipe_does_not() {
    let journal = format!("journal export {RELEASED}/snapshot.jsonl --as cef");
    let plan = format!("plan show {RELEASED}/plans/install.json");
    for line in [&journal, &plan, "catalog list", "catalog list --format json", "completion bash"] {
        let run = |stdout: Stdio| Command::new(PROGRAM).args(line.split(' ')).stdout(stdout).output().unwrap();

        let full = run(fs::File::create("/dev/full").unwrap().into());
        assert!(!full.status.success() && text(&full).to_lowercase().contains("no space"), "{line}: {}", text(&full));

        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let closed = run(writer.into());
        assert!(closed.status.success(), "{line}: {}", text(&closed));
    }
}
