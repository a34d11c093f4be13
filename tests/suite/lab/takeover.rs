//! This build takes over a cluster that a release installed. `PROVISION_LAB_RELEASED` is the program of that release.

use std::process::{Command, Stdio};

use super::defaults;
use super::harness::{Lab, stderr, stdout};
use super::load::{kubectl, watched};

const KUBELET_FILES: &str = "/etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf";
const OTHER_FILES: &str =
    "/etc/containerd/config.toml /etc/systemd/system/containerd.service /etc/provision/haproxy.cfg";

const PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];
/// Writes a Secret through each API server, and lists all. A server that lacks a key answers with an internal error.
const WRITE_AND_READ: &str = r#"while sleep 1; do for server in $$SERVERS; do
    k="/usr/local/bin/kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://$$server:6443 --request-timeout 5s"
    $$k create secret generic "at-$$(date +%s%N)" -o name && $$k get secrets >/dev/null
done; done >/run/answers 2>&1"#;

pub fn under_load(lab: &Lab) {
    println!("-- the release installs");
    released(lab, &["apply", "-y", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    add_comments(lab, KUBELET_FILES);
    let watcher = watched(lab);
    let before = running(lab);

    println!("-- this build applies");
    let (_, steps) = lab.plan();
    println!("   {:?}", lab.changes(&steps));
    lab.applied();
    lab.settled();
    lab.done(&["status", "-i", &lab.inventory()]);
    // The hosts have one chain for the journals of both programs.
    lab.done(&["journal", "verify", "-i", &lab.inventory()]);

    println!("-- other comments");
    add_comments(lab, &format!("{KUBELET_FILES} {OTHER_FILES}"));
    lab.settled();
    watcher.end();
    assert_eq!(running(lab), before, "something was restarted");
}

/// The release installs an inventory without encryption, and this build turns it on while Secrets are written and read.
pub fn gets_the_defaults(lab: &Lab) {
    println!("-- the release installs");
    defaults::use_defaults(lab);
    released(lab, &["apply", "-y", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    kubectl(lab, "create secret generic old --from-literal=word=visible");
    let status = lab.json("status", &["-i", &lab.inventory()], &[0]);
    assert_eq!(status["missing"].as_array().unwrap().len(), 3, "{status:#}");

    println!("-- this build applies");
    let watcher = watched(lab);
    let addresses = PLANES.map(|node| lab.address(node)).join(" ");
    lab.must("cp1", &format!("systemd-run --unit secrets -E 'SERVERS={addresses}' sh -c '{WRITE_AND_READ}'"));
    lab.applied();
    lab.must("cp1", "systemctl stop secrets");

    let answers = lab.exec("cp1", "cat /run/answers").1;
    assert!(answers.matches("secret/").count() > 100 && !answers.contains("Internal"), "{answers}");
    defaults::is_protected(lab, &PLANES);
    lab.settled();

    println!("-- a worker that serves is reset");
    lab.done(&["reset", "--host", "w2", "--confirm", "w2", "-i", &lab.inventory()]);
    watcher.end();
}

/// Runs a command of the release that must succeed.
fn released(lab: &Lab, args: &[&str]) {
    let program = std::env::var("PROVISION_LAB_RELEASED").expect("PROVISION_LAB_RELEASED: tests/run builds it");
    let ours = lab.command(&[]);
    let env = ours.get_envs().filter_map(|(name, value)| Some((name, value?)));
    let out = Command::new(program).args(args).envs(env).stdin(Stdio::null()).output().unwrap();
    assert!(out.status.success(), "released provision {}: {}{}", args.join(" "), stdout(&out), stderr(&out));
}

/// The files keep their time, as if the build that wrote them had this comment in its templates.
fn add_comments(lab: &Lab, files: &str) {
    let add = "touch -r $f /run/written; echo '# Another comment' >>$f; touch -r /run/written $f";
    for node in lab.nodes() {
        lab.must(&node, &format!("set -e; for f in {files}; do {add}; done"));
    }
}

/// The processes and containers that must not restart.
fn running(lab: &Lab) -> Vec<String> {
    let ids = "jsonpath={.items[*].status.containerStatuses[*].containerID}";
    let containers = kubectl(lab, &format!("get pods -l app=web -o '{ids}'"));
    assert_eq!(containers.matches("containerd://").count(), 2, "{containers}");
    let processes = [("cp1", "kube-apiserver"), ("cp1", "etcd"), ("cp1", "kubelet"), ("w1", "kubelet")];
    let of = |(node, name)| {
        let (found, pid) = lab.exec(node, &format!("pgrep -xo {name}"));
        assert!(found, "{name} does not run on {node}: {pid}");
        format!("{node} {name} {}", pid.trim())
    };
    processes.into_iter().map(of).chain([containers]).collect()
}
