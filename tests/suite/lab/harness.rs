//! A lab for tests: created by the program's own command, and removed at the end unless it is the kept lab. When a test
//! fails, its evidence is kept.

mod evidence;
mod machines;

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use provision::lab::Os;
use serde_json::Value;

use crate::released::fields::Report;

pub struct Lab {
    name: &'static str,
    dir: PathBuf,
    /// The directory that contains `dir` and the state of the program.
    home: PathBuf,
    /// The same directory, for a lab that is removed at the end of its test.
    temporary: Option<tempfile::TempDir>,
    os: Os,
    reports: Mutex<Vec<Report>>,
    /// The environment variables of every command.
    pub env: Vec<(&'static str, String)>,
}

pub fn stdout(out: &Output) -> String {
    String::from_utf8_lossy(&out.stdout).into_owned()
}

pub fn stderr(out: &Output) -> String {
    String::from_utf8_lossy(&out.stderr).into_owned()
}

/// Checks that two footprints are equal, and prints the differences.
pub fn same(before: &str, after: &str, what: &str) {
    let (a, b): (Vec<&str>, Vec<&str>) = (before.lines().collect(), after.lines().collect());
    let gone: Vec<&&str> = a.iter().filter(|l| !b.contains(l)).collect();
    let new: Vec<&&str> = b.iter().filter(|l| !a.contains(l)).collect();
    assert!(gone.is_empty() && new.is_empty(), "{what}:\ngone: {gone:#?}\nnew: {new:#?}");
}

/// Waits until `poll` succeeds, and returns its result. The limit is `seconds` on a machine of normal speed. The error
/// names what was waited for and the last state.
pub fn wait_for<T>(what: &str, seconds: u64, mut poll: impl FnMut() -> Result<T, String>) -> T {
    let (begun, limit) = (std::time::Instant::now(), patience(seconds));
    loop {
        let last = match poll() {
            Ok(seen) => return seen,
            Err(last) => last,
        };
        assert!(begun.elapsed() < limit, "timed out after {} s waiting for {what}; last seen: {last}", limit.as_secs());
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// The time on this machine for what takes this number of seconds on a machine of normal speed. `tests/run` measures
/// how slow this machine is.
pub fn patience(seconds: u64) -> Duration {
    let slowness = std::env::var("PROVISION_TEST_SLOWNESS").map_or(1.0, |s| s.parse::<f64>().unwrap());
    Duration::from_secs(seconds).mul_f64(slowness.max(1.0))
}

/// Runs independent checks at the same time. Most commands that only read wait for one host, and so use one processor.
pub fn concurrently(checks: &[&(dyn Fn() + Sync)]) {
    std::thread::scope(|scope| {
        for check in checks {
            scope.spawn(check);
        }
    });
}

/// A process that ends when this is dropped.
pub struct Ends(pub Child);

impl Drop for Ends {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// A blob with one byte flipped.
pub struct Flipped {
    pub digest: String,
    path: PathBuf,
    good: PathBuf,
}

impl Flipped {
    pub fn repair(self) {
        std::fs::remove_file(&self.path).unwrap();
        std::fs::rename(&self.good, &self.path).unwrap();
    }
}

impl Lab {
    /// Hosts, inventory and bundle, without Kubernetes on the hosts.
    pub fn prepare(name: &'static str, control_planes: u8, workers: u8) -> Self {
        let lab = Self::prepare_with(name, control_planes, workers, None);
        lab.is_cut_off();
        lab
    }

    /// The same with a file that is merged over the lab's inventory.
    pub fn prepare_with(name: &'static str, control_planes: u8, workers: u8, with: Option<&str>) -> Self {
        Self::prepare_from(name, control_planes, workers, &with.map_or(vec![], |with| vec!["--with", with]))
    }

    /// The same with more arguments for `lab up`.
    pub fn prepare_from(name: &'static str, control_planes: u8, workers: u8, more: &[&str]) -> Self {
        let lab = Self::temporary(name, if more.contains(&"site") { Os::Site } else { Os::default() });
        lab.create(control_planes, workers, more);
        lab
    }

    /// A lab that does not exist yet, and that is removed at the end of its test.
    pub fn temporary(name: &'static str, os: Os) -> Self {
        let temporary = tempfile::tempdir().unwrap();
        let mut lab = Self::kept_in(temporary.path(), name, os);
        lab.temporary = Some(temporary);
        lab
    }

    /// A lab whose hosts and files outlive the test. It need not exist yet.
    pub fn kept_in(home: &Path, name: &'static str, os: Os) -> Self {
        let dir = home.join("labs").join(name);
        Self { name, dir, home: home.to_owned(), temporary: None, os, reports: Mutex::default(), env: Vec::new() }
    }

    /// Runs `lab up` with these further arguments. It replaces a lab of the same name.
    pub fn create(&self, control_planes: u8, workers: u8, more: &[&str]) {
        let _ = std::fs::remove_file(self.transcript());
        self.command(&["lab", "down", "--name", self.name]).output().unwrap();

        let (planes, workers) = (control_planes.to_string(), workers.to_string());
        let args = ["lab", "up", "--name", self.name, "--control-planes", &planes, "--workers", &workers, "--no-apply"];
        let source = if more.contains(&"--also") { Vec::new() } else { super::release::source_args() };
        let images = if more.contains(&"--images") { Vec::new() } else { super::release::image_args() };
        let status = self.command(&args).args(more).args(source).args(images).status().unwrap();
        assert!(status.success(), "lab up failed");
    }

    /// Checks that the upstream of the bundle does not answer any more, and that no node can resolve external names.
    pub fn is_cut_off(&self) {
        let text = std::fs::read_to_string(self.inventory()).unwrap();
        let sources: Vec<&str> = text.split("http://").skip(1).filter_map(|s| s.split(['/', '"']).next()).collect();
        assert!(!sources.is_empty(), "the inventory names no upstream");
        for address in sources {
            assert!(std::net::TcpStream::connect(address).is_err(), "the upstream at {address} still answers");
        }
        for node in self.nodes() {
            let (found, text) = self.exec(&node, "getent ahosts example.com");
            assert!(!found, "{node} resolves names outside: {text}");
        }
    }

    pub fn command(&self, args: &[&str]) -> Command {
        // The release build is used when it exists, because hosts of other distributions can run only that one.
        let program = std::env::var("PROVISION_LAB_PROGRAM").unwrap_or_else(|_| env!("CARGO_BIN_EXE_provision").into());
        let mut command = Command::new(program);
        command
            .args(args)
            .env("PROVISION_LAB_DIR", self.home.join("labs"))
            .env("PROVISION_STATE", self.home.join("state"))
            .envs(self.env.clone())
            .stdin(Stdio::null());
        command
    }

    pub fn provision(&self, args: &[&str]) -> Output {
        let begun = std::time::Instant::now();
        let out = self.command(args).output().unwrap();
        self.write_down(args, &out, begun.elapsed());
        out
    }

    /// Adds a command and its output to the transcript, which is kept as evidence. The day-two pages of the manual
    /// (docs/src/day-two) contain parts of it.
    pub fn write_down(&self, args: &[&str], out: &Output, took: Duration) {
        let here = format!("{}/", self.dir.display());
        let (said, code, took) = (stderr(out) + &stdout(out), out.status.code().unwrap_or(-1), took.as_secs_f32());
        let text =
            format!("$ provision {}\n{said}[exit {code} after {took:.1} s]\n\n", args.join(" ")).replace(&here, "");
        self.add_to_transcript(&text);
    }

    pub fn add_to_transcript(&self, text: &str) {
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(self.transcript()).unwrap();
        std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
    }

    pub fn transcript(&self) -> PathBuf {
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("lab-{}.txt", self.name))
    }

    pub fn provision_env(&self, args: &[&str], env: &[(&str, &str)]) -> Output {
        self.command(args).envs(env.iter().copied()).output().unwrap()
    }

    pub fn apply(&self) -> Output {
        self.provision(&["apply", "-y", "-i", &self.inventory(), "-b", &self.bundle()])
    }

    /// Runs a command that must succeed, and returns its standard output.
    pub fn done(&self, args: &[&str]) -> String {
        let out = self.provision(args);
        assert!(out.status.success(), "provision {}: {}{}", args.join(" "), stdout(&out), stderr(&out));
        stdout(&out)
    }

    /// Runs a command with `--format json` that must exit with one of `codes`. Returns its report, and keeps it.
    pub fn json(&self, command: &str, args: &[&str], codes: &[i32]) -> Value {
        let out = self.provision(&[&command.split(' ').collect::<Vec<_>>(), args, &["--format", "json"]].concat());
        let said = format!("provision {command}: {}{}", stdout(&out), stderr(&out));
        assert!(out.status.code().is_some_and(|code| codes.contains(&code)), "{said}");
        // A command that changes hosts prints its plan first.
        let values = serde_json::Deserializer::from_slice(&out.stdout).into_iter::<Value>();
        let value = values.last().expect(&said).expect(&said);
        self.reports.lock().unwrap().push(Report { command: command.to_owned(), value: value.clone() });
        value
    }

    /// What [`Self::json`] has returned.
    pub fn reports(&self) -> Vec<Report> {
        self.reports.lock().unwrap().clone()
    }

    /// Applies the inventory, and returns the standard output.
    pub fn applied(&self) -> String {
        self.done(&["apply", "-y", "-i", &self.inventory(), "-b", &self.bundle()])
    }

    /// Starts a command, and kills it with SIGKILL as soon as the shell line `reached` succeeds on a node. `what`
    /// describes that state.
    pub fn killed_at(&self, args: &[&str], node: &str, what: &str, reached: &str) {
        let mut child = self.command(args).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        wait_for(&format!("{what} on {node}"), 600, || {
            assert!(child.try_wait().unwrap().is_none(), "provision {} ended before {what}", args.join(" "));
            let (is_reached, text) = self.exec(node, reached);
            if is_reached { Ok(()) } else { Err(format!("`{reached}`: {text}")) }
        });
        assert!(child.try_wait().unwrap().is_none(), "provision {} ended before it was killed", args.join(" "));
        child.kill().unwrap();
        child.wait().unwrap();
        println!("   killed at {what}");
    }

    /// The exit code and the steps of a plan.
    pub fn plan(&self) -> (i32, Vec<serde_json::Value>) {
        let args = ["plan", "--detailed-exitcode", "--format", "json", "-i", &self.inventory(), "-b", &self.bundle()];
        let out = self.provision(&args);
        let code = out.status.code().unwrap();
        assert!(matches!(code, 0 | 2), "{}", stderr(&out));
        let plan: serde_json::Value = serde_json::from_str(&stdout(&out)).unwrap();
        (code, plan["steps"].as_array().unwrap().clone())
    }

    /// Checks that a plan has no changes.
    pub fn settled(&self) {
        let (code, steps) = self.plan();
        assert_eq!(
            code,
            0,
            "{:#?}",
            steps.iter().filter(|s| !s["id"].as_str().unwrap().starts_with("verify/")).collect::<Vec<_>>()
        );
    }

    /// The ids of the steps that change something.
    pub fn changes(&self, steps: &[serde_json::Value]) -> Vec<String> {
        let id = |s: &serde_json::Value| s["id"].as_str().unwrap().to_owned();
        steps.iter().map(id).filter(|id| !id.starts_with("verify/")).collect()
    }

    /// Starts an apply and calls `then` during a step. `more` is how many earlier steps that contain `step` are
    /// skipped.
    pub fn apply_disturbed(&self, step: &str, more: usize, then: impl FnOnce(&mut Child)) -> (i32, String) {
        self.disturbed(&["-i", &self.inventory(), "-b", &self.bundle()], step, more, then)
    }

    /// The same with another inventory and bundle.
    pub fn disturbed(&self, both: &[&str], step: &str, more: usize, then: impl FnOnce(&mut Child)) -> (i32, String) {
        let args = [&["apply", "-y", "--format", "json"], both].concat();
        let mut child = self.command(&args).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
        let begun = |l: &String| l.contains("\"step-started\"") && l.contains(step);
        let mut before = Vec::new();
        let found = lines.by_ref().inspect(|l| before.push(l.clone())).filter(begun).nth(more);
        let line = found.unwrap_or_else(|| {
            let last = &before[before.len().saturating_sub(20)..];
            panic!("apply ended before {step} began:\n{}", last.join("\n"))
        });
        // The step has started, and now runs for a moment.
        std::thread::sleep(Duration::from_millis(1500));
        then(&mut child);
        println!("   disturbed in {}", line.split("\"step\":").nth(1).unwrap_or(&line));
        let rest: Vec<String> = lines.collect();
        (child.wait().unwrap().code().unwrap_or(-1), rest.join("\n"))
    }

    /// An apply that is killed with SIGKILL during a step.
    pub fn apply_killed_at(&self, step: &str, more: usize) {
        self.apply_disturbed(step, more, |child| child.kill().unwrap());
    }

    /// An apply during which a node loses its power for a moment, while this unit runs on it. Returns the exit code and
    /// the output after that.
    pub fn apply_with_power_loss(&self, step: &str, node: &str, unit: &str) -> (i32, String) {
        self.apply_disturbed(step, 0, |_| {
            self.until(node, &format!("{unit} to run"), 60, &format!("systemctl is-active {unit}"));
            self.power_off(node);
            self.power_on(node);
        })
    }

    pub fn name(&self) -> &str {
        self.name
    }

    /// Copies a file from a node without the use of `provision`, and returns its new path.
    pub fn copy_from(&self, node: &str, path: &str) -> String {
        let to = self.file(path.rsplit('/').next().unwrap());
        let out = podman(&["cp", &format!("{}:{path}", self.container(node)), &to]);
        assert!(out.status.success(), "{}", stderr(&out));
        to
    }

    pub fn file(&self, name: &str) -> String {
        self.dir.join(name).to_string_lossy().into_owned()
    }
    pub fn inventory(&self) -> String {
        self.file("inventory.toml")
    }
    pub fn bundle(&self) -> String {
        self.file("bundle")
    }

    /// Makes the inventory and the bundle of a version of `--also` those of the lab. The present ones move to the directory
    /// of their version.
    pub fn continue_with(&self, version: &str) {
        let inventory: toml::Table = std::fs::read_to_string(self.inventory()).unwrap().parse().unwrap();
        let present = self.dir.join(inventory["cluster"]["version"].as_str().unwrap());
        std::fs::create_dir_all(&present).unwrap();
        let keys = format!("{}.keys", self.name);
        // The directory of a version of `--also` has this link already.
        let _ = std::os::unix::fs::symlink(self.dir.join(&keys), present.join(&keys));

        for name in ["inventory.toml", "bundle.lock.toml", "bundle"] {
            std::fs::rename(self.dir.join(name), present.join(name)).unwrap();
            std::fs::rename(self.dir.join(version).join(name), self.dir.join(name)).unwrap();
        }
    }

    /// Writes a changed copy of the inventory, and returns its path.
    pub fn edited(&self, name: &str, edit: impl Fn(&str) -> String) -> String {
        let text = std::fs::read_to_string(self.inventory()).unwrap();
        let path = self.file(name);
        std::fs::write(&path, edit(&text)).unwrap();
        path
    }

    pub fn nodes(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.inventory()).unwrap();
        let mut hosts = text.split("[[hosts]]").skip(1);
        hosts.by_ref().map(|h| field(h, "name")).collect()
    }

    pub fn address(&self, node: &str) -> String {
        let text = std::fs::read_to_string(self.inventory()).unwrap();
        let host = text.split("[[hosts]]").skip(1).find(|h| field(h, "name") == node).unwrap();
        field(host, "address")
    }

    fn container(&self, node: &str) -> String {
        container_of(self.name, node)
    }

    /// The process id of a node's first process on this machine.
    pub fn pid(&self, node: &str) -> String {
        pid_of(self.name, node).unwrap_or_else(|| panic!("{node} does not run")).to_string()
    }

    /// Runs a shell line on a node without the use of `provision`. Returns whether it succeeded, and its output.
    pub fn exec(&self, node: &str, line: &str) -> (bool, String) {
        // ctr would add a warning about cgroup v1, with the time, to what the tests compare. provision still gets it.
        let quiet = "--env=CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true";
        // kubectl starts sooner when it collects less garbage.
        let out = podman(&["exec", "--env=GOGC=400", quiet, &self.container(node), "sh", "-c", line]);
        (out.status.success(), stdout(&out) + &stderr(&out))
    }

    /// Waits until a shell line succeeds on a node, and returns its output.
    pub fn until(&self, node: &str, what: &str, seconds: u64, line: &str) -> String {
        wait_for(&format!("{what} on {node}"), seconds, || match self.exec(node, line) {
            (true, text) => Ok(text),
            (false, text) => Err(format!("`{line}`: {text}")),
        })
    }

    pub fn must(&self, node: &str, line: &str) {
        let (ok, text) = self.exec(node, line);
        assert!(ok, "{node}: {line}: {text}");
    }

    /// Checks that a shell line fails on a node, for the reason that `words` give.
    pub fn fails(&self, node: &str, line: &str, words: &str) {
        let (ok, text) = self.exec(node, line);
        assert!(!ok && text.contains(words), "{node}: `{line}` did not fail with `{words}`: {text}");
    }

    /// Checks that none of these paths or patterns, separated by spaces, exists on a node.
    pub fn lacks(&self, node: &str, paths: &str) {
        let exists = r#"[ -e "$path" ] || [ -L "$path" ]"#;
        self.must(node, &format!(r#"for path in {paths}; do if {exists}; then echo "$path exists"; exit 1; fi; done"#));
    }

    /// Everything of a host that `provision` could change: files (by content where small), units, mounts, interfaces,
    /// routes, firewall rules, listening ports, kernel settings.
    pub fn footprint(&self, node: &str) -> String {
        const SCRIPT: &str = r#"
find / -xdev \( -path /proc -o -path /sys -o -path /run -o -path /tmp -o -path /var/log -o -path /dev \) -prune -o -print 2>/dev/null | sort
find /var -xdev -path /var/log -prune -o -path /var/lib/systemd -prune -o -print | sort
find /etc -xdev -type f ! -name shadow\* ! -name passwd\* -exec sha256sum {} + | sort -k2
ls -A /run | grep -v -e '^utmp' -e '^sudo' -e '^xtables.lock'
systemctl list-unit-files --no-legend | sort
systemctl list-units --all --plain --no-legend --type=service --state=loaded | cut -d' ' -f1 | grep -v -e systemd- -e user -e session -e apt -e dpkg -e fstrim -e e2scrub | sort
cut -d' ' -f2,3 /proc/mounts | grep -v -e '^/run/user' | sort
ls /sys/class/net; ip route; ip rule
iptables-save | grep -v '^#' | sed 's/\[[0-9:]*\]//' | grep -v -E '^\*|^COMMIT|^:(INPUT|OUTPUT|FORWARD|PREROUTING|POSTROUTING)'
ss -Hltn | tr -s ' ' | cut -d' ' -f4 | sort
cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/bridge/bridge-nf-call-iptables
"#;
        let (ok, text) = self.exec(node, SCRIPT);
        assert!(ok || !text.is_empty(), "{text}");
        text
    }

    /// Flips a byte in the middle of the largest blob that every node gets.
    pub fn flip_a_blob(&self) -> Flipped {
        let manifest = std::fs::read_to_string(self.dir.join("bundle/bundle.json")).unwrap();
        let manifest: serde_json::Value = serde_json::from_str(&manifest).unwrap();
        let kubelet = manifest["artifacts"].as_array().unwrap().iter().find(|a| a["name"] == "kubelet").unwrap();
        let digest = kubelet["digest"].as_str().unwrap().to_owned();
        let path = self.dir.join("bundle/blobs/sha256").join(digest.trim_start_matches("sha256:"));
        let good = self.dir.join("good-blob");
        std::fs::rename(&path, &good).unwrap();
        let mut bytes = std::fs::read(&good).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        Flipped { digest, path, good }
    }

    pub fn kubectl(&self, kubeconfig: &str, args: &[&str]) -> String {
        let manifest = std::fs::read_to_string(self.dir.join("bundle/bundle.json")).unwrap();
        let manifest: serde_json::Value = serde_json::from_str(&manifest).unwrap();
        let kubectl = manifest["artifacts"].as_array().unwrap().iter().find(|a| a["name"] == "kubectl").unwrap();
        let hex = kubectl["digest"].as_str().unwrap().trim_start_matches("sha256:").to_owned();
        let program = self.dir.join("kubectl");
        if !program.exists() {
            use std::os::unix::fs::PermissionsExt as _;
            std::fs::copy(self.dir.join("bundle/blobs/sha256").join(hex), &program).unwrap();
            std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        let out = Command::new(program).args(["--kubeconfig", kubeconfig]).args(args).output().unwrap();
        assert!(out.status.success(), "{}", stderr(&out));
        stdout(&out)
    }

    pub fn journals(&self) -> Vec<PathBuf> {
        let dir = self.home.join("state/journal").join(self.name);
        let mut all: Vec<PathBuf> = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
        all.sort();
        all
    }

    /// The same with the journals of other machines, whose state is in a directory of the lab. An adopted cluster keeps
    /// its own name.
    pub fn journals_of_all_operators(&self) -> Vec<PathBuf> {
        let entries = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path());
        let states = entries(&self.dir).chain([self.home.join("state")]);
        states.flat_map(|state| entries(&state.join("journal"))).flat_map(|cluster| entries(&cluster)).collect()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        if std::thread::panicking() && Path::new(&self.inventory()).exists() {
            self.keep_evidence();
        }
        if self.temporary.is_some() {
            let _ = self.command(&["lab", "down", "--name", self.name]).output();
        }
    }
}

fn container_of(lab: &str, node: &str) -> String {
    format!("provision-{lab}-{node}")
}

/// The process id of a node's first process on this machine. `None` when the node is off or does not exist.
pub fn pid_of(lab: &str, node: &str) -> Option<u32> {
    let out = podman(&["inspect", "--format", "{{.State.Pid}}", &container_of(lab, node)]);
    stdout(&out).trim().parse().ok().filter(|pid| *pid != 0)
}

fn field(host: &str, key: &str) -> String {
    let line = host.lines().find(|l| l.starts_with(key)).unwrap();
    line.split('"').nth(1).unwrap().to_owned()
}

pub fn podman(args: &[&str]) -> Output {
    Command::new("podman").args(["--runtime", "runc"]).args(args).output().unwrap()
}
