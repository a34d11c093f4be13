//! Requests to the API and to etcd from the network of a node. The clients run on this machine, so they outlive a node that
//! reboots or is reset.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use provision::core::Digest;
use serde_json::Value;

use super::{Shared, pause};
use crate::lab::harness::{Ends, Lab, pid_of, stderr, stdout};

/// A watch is started again after this time, because its node may have lost its power.
const WATCH_S: &str = "30";

/// The machines of a lab.
pub struct Hosts {
    lab: String,
    /// The nodes at the start. The API names those that join later.
    first_nodes: Vec<String>,
    pids: Mutex<BTreeMap<String, u32>>,
    credentials: tempfile::TempDir,
}

impl Hosts {
    pub fn of(lab: &Lab) -> Self {
        let credentials = tempfile::tempdir().unwrap();
        Self { lab: lab.name().to_owned(), first_nodes: lab.nodes(), pids: Mutex::default(), credentials }
    }

    /// The first process of a node. `None` when the node is off.
    pub fn pid(&self, node: &str) -> Option<u32> {
        let known = self.pids.lock().unwrap().get(node).copied();
        if let Some(pid) = known.filter(|pid| root(*pid).join("etc").exists()) {
            return Some(pid);
        }

        let pid = pid_of(&self.lab, node)?;
        self.pids.lock().unwrap().insert(node.to_owned(), pid);
        Some(pid)
    }

    /// Writes a value of a kubeconfig into a file, and returns the path.
    fn file_of(&self, kubeconfig: &str, key: &str) -> Option<PathBuf> {
        let pem = STANDARD.decode(value_after(kubeconfig, key)?).ok()?;
        let path = self.credentials.path().join(Digest::of(&pem).hex());
        if !path.exists() {
            let partial = tempfile::NamedTempFile::new_in(self.credentials.path()).unwrap();
            std::fs::write(&partial, pem).unwrap();
            partial.persist(&path).unwrap();
        }
        Some(path)
    }
}

fn root(pid: u32) -> PathBuf {
    format!("/proc/{pid}/root").into()
}

fn value_after<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    text.lines().find_map(|line| line.trim().strip_prefix(key))
}

fn curl(pid: u32, limit_s: &str) -> Command {
    let mut command = Command::new("nsenter");
    command.args(["--net", "--target", &pid.to_string(), "curl", "--noproxy", "*", "--silent", "--show-error"]);
    command.args(["--fail-with-body", "--no-buffer", "--max-time", limit_s]).stdin(Stdio::null());
    command
}

fn answer_of(command: &mut Command) -> Result<String, String> {
    let out = command.output().unwrap();
    if out.status.success() { Ok(stdout(&out)) } else { Err(stderr(&out).trim().to_owned()) }
}

impl Shared {
    /// The nodes that have power, and the files of a member, each with its first process.
    fn members(&self) -> Vec<(String, u32)> {
        let mut names: Vec<String> = self.state().nodes.keys().cloned().collect();
        if names.is_empty() {
            names.clone_from(&self.hosts.first_nodes);
        }

        let with_power = names.into_iter().filter_map(|name| self.hosts.pid(&name).map(|pid| (name, pid)));
        with_power.filter(|(_, pid)| root(*pid).join("etc/kubernetes/kubelet.conf").exists()).collect()
    }

    /// A file of each control plane, with the first process of that node.
    fn files(&self, path: &str) -> Vec<(u32, String)> {
        let read = |(_, pid)| Some((pid, std::fs::read_to_string(root(pid).join(path)).ok()?));
        self.members().into_iter().filter_map(read).collect()
    }

    /// The node from which an application would use the API now: a worker if there is one, and rather one that takes pods.
    pub(super) fn client_node(&self) -> Option<String> {
        let members = self.members();
        let state = self.state();
        let rank =
            |name: &String| state.nodes.get(name).map(|node| (!node.is_ready, node.is_cordoned, node.is_control_plane));
        members.into_iter().map(|(name, _)| name).min_by_key(rank)
    }

    /// A request of the administrator through the endpoint as this node reaches it. It has the present credentials, which
    /// users replace in a rotation too.
    fn request_from(&self, node: &str, path: &str, limit_s: &str) -> Option<Command> {
        let (_, kubeconfig) = self.files("etc/kubernetes/admin.conf").into_iter().next()?;
        let (pid, server) = (self.hosts.pid(node)?, value_after(&kubeconfig, "server: ")?);
        let mut command = curl(pid, limit_s);

        let (name, port) = server.trim_start_matches("https://").rsplit_once(':')?;
        let hosts = std::fs::read_to_string(root(pid).join("etc/hosts")).ok()?;
        if let Some(line) = hosts.lines().find(|line| line.split_whitespace().skip(1).any(|own| own == name)) {
            command.args(["--resolve", &format!("{name}:{port}:{}", line.split_whitespace().next()?)]);
        }

        for (option, key) in [
            ("--cacert", "certificate-authority-data: "),
            ("--cert", "client-certificate-data: "),
            ("--key", "client-key-data: "),
        ] {
            command.arg(option).arg(self.hosts.file_of(&kubeconfig, key)?);
        }
        command.arg(format!("{server}{path}"));
        Some(command)
    }

    /// Sends a request with these further arguments of curl, and returns the body of the answer.
    pub(super) fn send(&self, node: &str, path: &str, arguments: &[&str]) -> Result<String, String> {
        let mut command = self.request_from(node, path, "8").ok_or("the node is off, or no control plane runs")?;
        answer_of(command.args(arguments))
    }

    /// Passes each version of the objects of a list to `read`, with whether it is deleted, until the watcher ends. Each new
    /// watch begins with all objects.
    pub(super) fn follow(&self, list: &str, mut read: impl FnMut(&Value, bool)) {
        while self.runs() {
            let path = format!("{list}{}watch=1", if list.contains('?') { "&" } else { "?" });
            let command = self.client_node().and_then(|node| self.request_from(&node, &path, WATCH_S));

            if let Some(mut command) = command {
                let mut child = Ends(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
                let output = BufReader::new(child.0.stdout.take().unwrap());
                let (sender, lines) = std::sync::mpsc::channel();
                std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));

                while self.runs() {
                    match lines.recv_timeout(std::time::Duration::from_millis(500)) {
                        Ok(line) => read_event(&line, &mut read),
                        Err(std::sync::mpsc::RecvTimeoutError::Timeout) => {}
                        Err(std::sync::mpsc::RecvTimeoutError::Disconnected) => break,
                    }
                }
            }
            pause(300);
        }
    }

    /// Whether a member of etcd answers a read that needs a quorum. It is asked as each API server asks it.
    pub(super) fn has_quorum(&self) -> bool {
        let is_healthy = |pid: u32, manifest: &str| {
            let mut command = curl(pid, "4");
            for (option, flag) in [("--cacert", "cafile"), ("--cert", "certfile"), ("--key", "keyfile")] {
                command.arg(option).arg(root(pid).join(value_after(manifest, &format!("- --etcd-{flag}=/"))?));
            }

            let servers = value_after(manifest, "- --etcd-servers=")?.split(',');
            let out = command.args(servers.map(|server| format!("{server}/health?exclude=NOSPACE"))).output().unwrap();
            Some(stdout(&out).contains(r#""health":"true""#))
        };
        let manifests = self.files("etc/kubernetes/manifests/kube-apiserver.yaml");
        manifests.iter().any(|(pid, manifest)| is_healthy(*pid, manifest) == Some(true))
    }
}

fn read_event(line: &str, read: &mut impl FnMut(&Value, bool)) {
    let event: Value = serde_json::from_str(line).unwrap_or_default();
    if let Some(change @ ("ADDED" | "MODIFIED" | "DELETED")) = event["type"].as_str() {
        read(&event["object"], change == "DELETED");
    }
}
