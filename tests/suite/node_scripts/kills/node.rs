//! A node in memory on which the real actions run their real scripts and probes, and which can kill a script.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use provision::action::Spec;
use provision::action::execute::Context;
use provision::core::error::{Error, Result};
use provision::core::escape::shell_quote;
use provision::core::{Blob, Digest};
use provision::host::{Answer, Command, ExitState, FileSpec, Host, Output, Probe, script};
use provision::inventory::Inventory;

/// The mode and the content of each file, and the target of each link. Directories are not included.
pub type State = BTreeMap<String, (u32, String)>;

pub struct Node {
    shell: Mutex<(Child, BufReader<ChildStdout>)>,
    root: PathBuf,
    /// The number of the command at which the script is killed, or 0.
    kill_at: AtomicUsize,
    _dir: tempfile::TempDir,
}

pub fn inventory() -> Inventory {
    let text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n\
                [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n";
    provision::inventory::parse(text).unwrap().inventory
}

impl Node {
    /// A node on which these lines have run, with the functions of `states.sh`.
    pub fn new(lines: &str) -> Arc<Self> {
        let dir = tempfile::tempdir().unwrap();
        let mut child = std::process::Command::new("unshare")
            .args(["--mount", "--net", "--pid", "--kill-child", "sh"])
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/node_scripts/kills/node.sh"))
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .current_dir(&dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut replies, mut line) = (BufReader::new(child.stdout.take().unwrap()), String::new());
        replies.read_line(&mut line).unwrap();
        let root = format!("/proc/{}/cwd/root", child.id()).into();
        let node = Self { shell: Mutex::new((child, replies)), root, kill_at: AtomicUsize::new(0), _dir: dir };
        assert_eq!(line, "ready\n", "this test needs root");
        node.sh(lines);
        Arc::new(node)
    }

    /// Runs lines that must succeed, with the functions of `states.sh`.
    pub fn sh(&self, lines: &str) {
        self.arm(0);
        let out = self.call(&format!(". /kills/states.sh\n{lines}"), b"").unwrap();
        assert!(out.ok(), "{lines}: {}", String::from_utf8_lossy(&out.stderr));
    }

    /// Executes an action, and kills it at the command with the number `kill_at` unless that is 0. The node does not
    /// answer the action after the kill.
    pub fn execute(self: &Arc<Self>, action: &dyn Spec, kill_at: usize) -> Result<()> {
        self.arm(kill_at);
        let host: Arc<dyn Host> = self.clone();
        let ctx = Context::for_probes(&[("cp1".to_owned(), host)].into(), &inventory());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(action.execute(&ctx, "cp1", &|_| {}))
    }

    /// Whether the probes of an action report that nothing is left to do.
    pub fn is_done(&self, action: &dyn Spec) -> bool {
        self.arm(0);
        action.satisfied(&self.answers(&action.probes()).unwrap())
    }

    /// The number of commands that the last action ran to change the node.
    pub fn commands(&self) -> usize {
        self.read("count").trim().parse().unwrap()
    }

    /// The command at which the last action was killed.
    pub fn killed_at(&self) -> Option<String> {
        Some(self.read("fired").trim().to_owned()).filter(|command| !command.is_empty())
    }

    pub fn state(&self) -> State {
        let mut state = State::new();
        for dir in ["etc", "var", "opt", "data", "run/node", "run/provision", "usr/local/bin"] {
            self.collect(&self.root.join(dir), &mut state);
        }
        state
    }

    fn collect(&self, path: &Path, state: &mut State) {
        let Ok(meta) = path.symlink_metadata() else { return };
        if meta.is_dir() {
            return path.read_dir().unwrap().for_each(|entry| self.collect(&entry.unwrap().path(), state));
        }
        let content = match path.read_link() {
            Ok(target) => target.display().to_string(),
            Err(_) => std::fs::read_to_string(path).unwrap(),
        };
        let name = format!("/{}", path.strip_prefix(&self.root).unwrap().display());
        let mode = if name.starts_with("/run/node/") { 0 } else { meta.permissions().mode() & 0o777 };
        state.insert(name, (mode, content));
    }

    fn arm(&self, kill_at: usize) {
        self.kill_at.store(kill_at, Ordering::Relaxed);
        self.write("count", b"0\n");
        self.write("fired", b"");
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.root.join("kills").join(name)).unwrap()
    }

    fn write(&self, name: &str, content: &[u8]) {
        std::fs::write(self.root.join("kills").join(name), content).unwrap();
    }

    fn call(&self, text: &str, stdin: &[u8]) -> Result<Output> {
        let lost = || self.killed_at().map_or(Ok(()), |_| Err(Error::unreachable("the script was killed")));
        lost()?;
        let (child, replies) = &mut *self.shell.lock().unwrap();
        let kill_at = self.kill_at.load(Ordering::Relaxed);
        self.write("command", format!("export GROUP=$$ KILL_AT={kill_at}\n{text}\n").as_bytes());
        self.write("in", stdin);
        child.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
        let mut line = String::new();
        replies.read_line(&mut line).unwrap();
        let code = line.trim().parse().unwrap();
        assert_eq!(code == 128 + 9, self.killed_at().is_some(), "exit status {code} at {:?}", self.killed_at());
        lost()?;
        Ok(Output { exit: ExitState::Code(code), stdout: self.read("out").into(), stderr: self.read("err").into() })
    }

    fn answers(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        script::parse(probes, &self.call(&script::render(probes), b"")?.text())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The shell ends with its input, which `wait` closes.
        if let Ok((child, _)) = self.shell.get_mut() {
            let _ = child.wait();
        }
    }
}

#[async_trait::async_trait]
impl Host for Node {
    fn name(&self) -> &str {
        "cp1"
    }

    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        self.answers(probes)
    }

    async fn run(&self, command: &Command) -> Result<Output> {
        let text = match command.as_script() {
            Some((_, args)) => format!("set -- {}\n{}", words(&args), command.argv[2]),
            None => words(&command.argv),
        };
        self.call(&format!(". /kills/steps.sh\n{text}"), &command.stdin)
    }

    async fn write_file(&self, file: &FileSpec) -> Result<()> {
        let (mode, path) = (file.mode, &file.path);
        let text = format!(". /kills/steps.sh\nstep write {path}\ninstall -D -m {mode:o} /kills/in {path}");
        assert!(self.call(&text, &file.content)?.ok(), "{path}");
        Ok(())
    }

    async fn put_blob(&self, _: &Blob, digest: &Digest, _: u64, _: &(dyn Fn(u64) + Send + Sync)) -> Result<()> {
        Err(Error::failed(format!("this node receives no blob, such as {digest}")))
    }

    fn round_trips(&self) -> u64 {
        0
    }
}

fn words(all: &[impl AsRef<str>]) -> String {
    all.iter().map(|word| shell_quote(word.as_ref())).collect::<Vec<_>>().join(" ")
}
