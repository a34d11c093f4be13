//! Attacks of root on a worker against the operator and the other nodes. A node can always send false data about
//! itself. These tests check that such data reaches no other node and no terminal, and that the error or the plan names
//! the worker. They run as root, because sshd needs it.

use std::os::unix::fs::symlink;
use std::process::Stdio;
use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use provision::cluster::facts::{gather, gather_certificates, preflight};
use provision::core::error::{Error, Result};
use provision::core::escape::is_hidden;
use provision::core::node_paths::CNI_CONF;
use provision::core::{Blob, Digest};
use provision::fake::{FakeCluster, signing_request};
use provision::host::ssh::{SshConnector, SshOptions};
use provision::host::{Answer, Command, Connector as _, FileSpec, Host, Output, Probe, script};
use provision::inventory::Inventory;
use serde_json::json;

use crate::support::sshd::Sshd;
use crate::support::world;
use crate::support::world::{
    Hosts, apply_once, assert_sound, bundle, connect, converge, fresh, inventory, plan, undisturbed,
};

/// Sets the title of a terminal, clears it, changes its colour with a C1 control, reverses text, and returns to the
/// start of the line.
const STEERS: &str = "\u{1b}]0;owned\u{7}\u{1b}[2J\u{9b}31m\u{85}\u{202e}\rdone";

const KEYS_ONLY: &str = "PasswordAuthentication no\nUsePAM no\n";

/// The sshd of this worker runs this script instead of every command. A file in the directory of the script is the
/// answer to a shell probe. The script runs only read-only probes.
const ANSWERS: &str = r#"LIES=${0%/*}
export LIES
read -r request
case $request in
*" sh -s") echo provision: the shell is ready; echo provision: stdout starts; { cat "$LIES/shell"; sed '/^shell() {$/,/^}$/d'; } | sh ;;
*) exit 1 ;;
esac
"#;
/// The worker's version of the function that runs a shell probe in the script of the probes.
const SHELL: &str = r#"shell() {
    name=${2#*:}
    text=$LIES/${name%% *}
    [ -f "$text" ] || text=$LIES/other
    echo "$1 shell 0 +$(base64 -w0 <"$text") +"
}
"#;

/// The inventory of a control plane and a worker, both at this sshd.
fn reached(sshd: &Sshd) -> String {
    let host = |name: &str, role: &str, address: &str, ssh: &str| {
        format!(
            "[[hosts]]\nname = \"{name}\"\nrole = \"{role}\"\naddress = \"{address}\"\nssh_address = \"{ssh}\"\n\
             port = {}\nhost_key = \"{}\"\n",
            sshd.port, sshd.host_key
        )
    };
    format!(
        "[cluster]\nname = \"lab\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n\
         [defaults]\nuser = \"root\"\nkey_file = \"{}\"\n{}{}",
        sshd.file("good").display(),
        host("cp1", "control-plane", "192.168.10.11", "localhost"),
        host("w1", "worker", "192.168.10.21", "127.0.0.1"),
    )
}

async fn worker(sshd: &Sshd, max_output: usize) -> Arc<dyn Host> {
    let node = world::read(&reached(sshd)).nodes().pop().unwrap();
    let options = SshOptions { known_hosts: "/nonexistent".into(), max_output, ..SshOptions::default() };
    SshConnector::new(options).connect(&node).await.unwrap()
}

/// All output of the commands is escaped in one place: see `all_output_is_printed_through_the_escaping_macros` in
/// tests/suite/architecture.rs.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn control_characters_in_answers_of_a_worker_are_escaped_in_all_output() {
    let dir = tempfile::tempdir().unwrap();
    let put = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    put("worker", ANSWERS);
    put("shell", SHELL);
    let facts = ["hostname", "machine", "os_id", "systemd", "missing_commands", "addresses", "running"];
    let facts: String = facts.iter().map(|key| format!("{key}=x{STEERS}\n")).collect();
    let empty = "kernel os_version boot_id machine_id product_uuid macs interfaces memory_mib disk_free_mib read_only cpus \
                 cgroup swap ports missing_for_kubeadm missing_files kernel_config kernel_options controllers etcd_dir \
                 manifests mark";
    let facts = facts + &empty.split(' ').map(|key| format!("{key}=\n")).collect::<String>();
    let facts = facts + "bridge_nf=no\nbootstrap_conf=no\nadmin_conf=no\netcd_data=no\njoined=no\n";
    put("other", &format!("{facts}claim=lab\nkubelet_conf=yes\nnow_ms={}\n", i64::MIN));
    put("certs", &format!("pem /x{STEERS}\nno certificate\n"));
    // The control plane returns the node object that the worker's kubelet wrote. JSON escapes the characters.
    let own = json!({
        "metadata": { "name": "w1", "annotations": { "provision.dev/upgrading-to": STEERS } },
        "status": { "nodeInfo": { "kubeletVersion": STEERS } },
    });
    put("nodes", &json!({ "items": [own, { "metadata": { "name": STEERS } }] }).to_string());
    let sshd = Sshd::start_with(&format!("{KEYS_ONLY}ForceCommand sh {}/worker\n", dir.path().display()));
    put("inventory.toml", &reached(&sshd));
    for words in [&["preflight"][..], &["status", "--html", "page"], &["certs", "check", "--format", "json"]] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_provision"));
        command.args(words).args(["-i", "inventory.toml"]).current_dir(dir.path()).stdin(Stdio::null());
        let out = command.env("PROVISION_STATE", dir.path().join("state")).output().unwrap();
        let mut said = String::from_utf8([out.stdout, out.stderr].concat()).unwrap();
        assert!(out.status.code().is_some_and(|code| (1..=5).contains(&code)), "{words:?}: {said:?}");
        said += &std::fs::read_to_string(dir.path().join("page")).unwrap_or_default();
        assert!(said.contains("w1") && said.contains("u001b]0;owned"), "{words:?}: {said:?}");
        let raw: Vec<char> = said.chars().filter(|c| is_hidden(*c) && !matches!(c, '\n' | '\t')).collect();
        assert!(raw.is_empty(), "{words:?}: {raw:?} in {said:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn endless_output_is_an_error_that_names_the_worker() {
    let sshd = Sshd::start_with(&format!("{KEYS_ONLY}ForceCommand yes\n"));
    let host = worker(&sshd, 100_000).await;
    let (command, unit) = (Command::new(["true"]), Command::new(["true"]).unit("provision-test"));
    let file = FileSpec { path: "/nonexistent/file".into(), content: b"x".to_vec(), mode: 0o600 };
    let results = [
        host.probe(&[Probe::Images]).await.map(drop),
        host.run(&command).await.map(drop),
        host.run(&unit).await.map(drop),
        host.write_file(&file).await,
    ];
    for error in results.map(Result::unwrap_err) {
        assert_eq!(error.host(), Some("w1"), "{error}");
        assert!(error.to_string().contains("sent more than 100000 bytes"), "{error}");
    }
}

/// A worker cannot return more of a file than the probe requested, so a plan never shows longer differences.
#[test]
fn file_content_longer_than_requested_is_refused() {
    let read = |bytes: usize| {
        let content = STANDARD.encode(vec![b'x'; bytes]);
        let line = format!("0 file 644 0 0 {bytes} 1.0 {} +{content}\nend\n", Digest::of(b"x").hex());
        script::parse(&[Probe::Content("/etc/hosts".into())], &line)
    };
    assert!(read(1 << 20).is_ok());
    assert!(read((1 << 20) + 1).unwrap_err().to_string().contains("/etc/hosts"));
}

/// Links at the paths where provision writes: to a file, to a directory, and to nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn symlink_at_the_target_path_is_replaced_and_its_target_is_not_changed() {
    const PUT: &str = concat!(include_str!("../../src/host/put.sh"), "put \"$1\" \"$2\" 600\n");
    let sshd = Sshd::start();
    let host = worker(&sshd, 100_000).await;
    let new = sshd.file("new");
    std::fs::write(&new, "new").unwrap();
    for sends in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let write = async |name: &str| {
            let path = at(name).to_string_lossy().into_owned();
            if sends {
                return host.write_file(&FileSpec { path, content: b"new".to_vec(), mode: 0o600 }).await;
            }
            let command = Command::new(["sh", "-c", PUT, "sh", &new.to_string_lossy(), &path]);
            host.run(&command).await?.check("w1", &command, "write").map(drop)
        };
        std::fs::create_dir(at("others")).unwrap();
        std::fs::write(at("others/shadow"), "root:*:").unwrap();
        for (name, target) in [("file", "others/shadow"), ("dir", "others"), ("nothing", "others/none")] {
            symlink(at(target), at(name)).unwrap();
            write(name).await.unwrap();
            assert!(std::fs::symlink_metadata(at(name)).unwrap().is_file(), "{name}");
            assert_eq!(std::fs::read_to_string(at(name)).unwrap(), "new", "{name}");
        }
        assert_eq!(std::fs::read_to_string(at("others/shadow")).unwrap(), "root:*:");
        assert_eq!(std::fs::read_dir(at("others")).unwrap().count(), 1, "something was put beside it");
        // A directory in the place of the file is an error that names the host. Nothing is left in the directory or
        // next to it.
        std::fs::create_dir(at("own")).unwrap();
        let error = write("own").await.unwrap_err();
        assert!(error.host() == Some("w1") && error.report().contains("cannot overwrite directory"), "{error}");
        assert_eq!(std::fs::read_dir(at("own")).unwrap().count(), 0);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 5);
    }
}

/// Root on a worker can write a result where the units of provision write theirs, and it looks like a real one. It has
/// no effect: the host is probed again after each change, and the cluster has no node for it.
#[tokio::test]
async fn forged_result_of_a_join_does_not_count_as_a_joined_node() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = fresh(&inv, &bundle);
    let result = "/run/provision/provision-kubeadm-join.exit";
    fake.world().machines.get_mut("w1").unwrap().write(result, b"0\n", 0o600, 1);
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert!(error.host() == Some("w1") && error.report().contains("not converged"), "{}", error.report());
    let nodes: Vec<String> = fake.world().nodes.keys().cloned().collect();
    assert_eq!(nodes, ["cp1", "cp2", "cp3", "w2"], "the others join");
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_sound(&fake, "after a forged result");
}

/// Traffic for the pods of w2 would go to w1. provision cannot decide which of the two nodes is wrong, so it names both
/// before anything is changed.
#[tokio::test]
async fn preflight_reports_a_worker_that_uses_the_pod_subnet_of_another_node() {
    let inv = inventory();
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    let hosts = connect(&fake, &inv).await.unwrap();
    let named = async || {
        let facts = gather(&inv, &hosts, 5).await.unwrap();
        let found = preflight(&inv, &facts).into_iter().filter(|f| f.message.contains("has the pod subnet"));
        found.map(|f| format!("{}: {}", f.host, f.message)).collect::<Vec<_>>()
    };
    assert_eq!(named().await, [""; 0]);
    let share = fake.world().machines["w2"].text(CNI_CONF);
    // The same network in another notation.
    let other = share.replace(".0/24", ".9/24");
    assert_ne!(share, other);
    for claim in [share, other] {
        fake.world().machines.get_mut("w1").unwrap().write(CNI_CONF, claim.as_bytes(), 0o644, 1);
        let named = named().await;
        assert!(named.len() == 1 && named[0].starts_with("w2: w1 has the pod subnet 10.244."), "{named:?}");
    }
}

/// A cluster whose CA signs the certificates of kubelets. Those of the workers wait for theirs.
async fn with_waiting_kubelets(inv: &Inventory) -> FakeCluster {
    let fake = undisturbed(inv, &bundle(inv)).await;
    for worker in ["w1", "w2"] {
        let current = "/var/lib/kubelet/pki/kubelet-server-current.pem";
        fake.world().machines.get_mut(worker).unwrap().files.remove(current);
    }
    fake
}

fn signs_for_kubelets() -> Inventory {
    let text = world::INVENTORY.replace("timeout_s = 5", "timeout_s = 1");
    world::read(&format!("{text}[security]\nkubelet_certificates = \"cluster\"\n"))
}

/// Applies, and checks that w1 gets no certificate, that the error names it and `why`, and that w2 gets one.
async fn only_w1_is_refused(fake: &FakeCluster, inv: &Inventory, why: &str) {
    let error = apply_once(fake, inv, &bundle(inv)).await.unwrap_err();
    let report = error.report();
    assert!(report.contains("w1: refused the request") && report.contains(why), "{why}: {report}");
    assert!(!report.chars().any(|c| is_hidden(c) && c != '\n'), "{report:?}");
    let world = fake.world();
    let approved = |node: &str| {
        let own = world.requests.values().filter(|r| r["spec"]["username"] == format!("system:node:{node}"));
        own.filter(|r| r["status"]["conditions"].is_array()).count()
    };
    // Each of them got one when it joined.
    assert_eq!((approved("w1"), approved("w2")), (1, 2), "{why}");
}

/// Root on a worker has the credentials of its kubelet, and can create any request as this node.
#[tokio::test]
async fn certificate_request_of_a_worker_for_more_than_its_own_names_is_refused() {
    let inv = signs_for_kubelets();
    let start = with_waiting_kubelets(&inv).await;
    let own = ["w1", "192.168.10.21"];
    let good = signing_request("w1", &own, "csr-bad", 1_000_000);
    let with = |path: &str, value: serde_json::Value| {
        let mut request = good.clone();
        *request.pointer_mut(path).unwrap() = value;
        request
    };
    let of = |node: &str, names: &[&str]| {
        with("/spec/request", signing_request(node, names, "", 1)["spec"]["request"].clone())
    };
    let many = ["w1", "192.168.10.21", "kubernetes.default.svc"];
    for (request, why) in [
        (of("w1", &many), "requests the name kubernetes.default.svc"),
        (of("w1", &["192.168.10.11"]), "requests the name 192.168.10.11"),
        (of("cp1", &own), "its subject is"),
        (with("/spec/usages", json!(["digital signature", "client auth"])), "other usages"),
        (with("/spec/signerName", json!(STEERS)), "the signer"),
        (with("/spec/request", json!("AAAA")), "not one certificate signing request"),
        (with("/metadata/uid", json!("x".repeat(1 << 20))), "16384 bytes or more"),
    ] {
        let fake = world::copy(&start);
        fake.world().requests.insert("csr-bad".into(), request);
        only_w1_is_refused(&fake, &inv, why).await;
    }
}

/// The request that was checked is deleted, and another one gets its name.
#[tokio::test]
async fn certificate_request_that_is_replaced_before_its_approval_is_refused() {
    let inv = signs_for_kubelets();
    let fake = with_waiting_kubelets(&inv).await;
    let request = |names: &[&str], version| signing_request("w1", names, "csr-1a", version);
    fake.world().requests.insert("csr-1a".into(), request(&["w1"], 1_000_000));
    fake.world().replaced_requests.insert("csr-1a".into(), request(&["w1", "cp1"], 1_000_001));
    only_w1_is_refused(&fake, &inv, "requests the name cp1").await;
    assert!(fake.world().replaced_requests.is_empty(), "it was sent for approval once");
}

#[tokio::test]
async fn certificate_requests_of_one_worker_do_not_block_the_approval_of_another() {
    let inv = signs_for_kubelets();
    let fake = with_waiting_kubelets(&inv).await;
    let bad = signing_request("w1", &["cp1"], "csr", 1);
    for number in 1_000_000..1_010_000 {
        let (mut request, name) = (bad.clone(), format!("csr-{number}"));
        request["metadata"] = json!({ "name": name, "uid": name, "resourceVersion": number.to_string() });
        fake.world().requests.insert(name, request);
    }
    only_w1_is_refused(&fake, &inv, "requests the name cp1").await;
}

/// A worker that returns the same answer to each shell probe.
struct Liar {
    host: Arc<dyn Host>,
    says: Answer,
}

#[async_trait]
impl Host for Liar {
    fn name(&self) -> &str {
        self.host.name()
    }
    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        let answers = self.host.probe(probes).await?.into_iter();
        Ok(answers.map(|a| if matches!(a, Answer::Shell { .. }) { self.says.clone() } else { a }).collect())
    }
    async fn run(&self, command: &Command) -> Result<Output> {
        self.host.run(command).await
    }
    async fn write_file(&self, file: &FileSpec) -> Result<()> {
        self.host.write_file(file).await
    }
    async fn put_blob(&self, _: &Blob, _: &Digest, _: u64, _: &(dyn Fn(u64) + Send + Sync)) -> Result<()> {
        Err(Error::failed("not here"))
    }
    fn round_trips(&self) -> u64 {
        self.host.round_trips()
    }
}

/// Replaces w1 with a [`Liar`].
fn lies(hosts: &mut Hosts, code: u32, stdout: String, stderr: &str) {
    let host = hosts.remove("w1").unwrap();
    let says = Answer::Shell { code, stdout, stderr: stderr.into() };
    hosts.insert("w1".into(), Arc::new(Liar { host, says }));
}

/// The labels, taints and roles of nodes are read only through a control plane.
#[tokio::test]
async fn node_objects_reported_by_a_worker_are_ignored() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    let mut hosts = connect(&fake, &inv).await.unwrap();
    let honest = gather(&inv, &hosts, 5).await.unwrap();
    let labels = json!({ "node-role.kubernetes.io/control-plane": "" });
    let taints = json!([{ "key": "stay-away", "effect": "NoExecute" }]);
    let node = |name: &str| json!({ "metadata": { "name": name, "labels": labels }, "spec": { "taints": taints } });
    let items = ["cp1", "w1", "w2"].map(node);
    lies(&mut hosts, 0, json!({ "items": items }).to_string(), "");
    let (found, errors) = provision::cluster::facts::gather_some(&inv, &hosts, 5).await;
    assert!(errors.len() == 1 && !found.hosts.contains_key("w1"), "{errors:?}");
    assert_eq!((found.api_host.as_deref(), &found.nodes, &found.etcd), (Some("cp1"), &honest.nodes, &honest.etcd));
    // Nothing is planned while the answer of a host is invalid, and the error names no other host.
    let error = plan(&inv, &bundle, &hosts).await.unwrap_err().to_string();
    let others = ["cp1: ", "cp2: ", "cp3: ", "w2: "];
    assert!(error.contains("w1: ") && !others.iter().any(|host| error.contains(host)), "{error}");
}

/// A line that the worker adds to an error could look like a message of provision about another host.
#[tokio::test]
async fn newlines_in_an_answer_of_a_worker_add_no_line_to_the_error() {
    let inv = inventory();
    let mut hosts = connect(&fresh(&inv, &bundle(&inv)), &inv).await.unwrap();
    lies(&mut hosts, 1, String::new(), "no\nError: cp1: its disk is broken\n");
    let error = gather_certificates(&inv, &hosts, 5).await.remove("w1").unwrap().unwrap_err().to_string();
    assert_eq!(error, "w1: failed to read the certificates: no; Error: cp1: its disk is broken");
}
