//! Nodes lose their connections to each other during a join and an upgrade, operators reach different hosts, and `apply`
//! is killed in every phase.

use std::process::Stdio;
use std::sync::mpsc::{RecvTimeoutError, Sender};
use std::time::Instant;

use super::harness::{Lab, patience, stderr, stdout};
use super::load::kubectl;
use super::operators::signal;
use super::{kills, release, upgrade};

/// The time in which `apply` has to stop after the partition, in seconds.
const STOPS_S: u64 = 660;

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn apply_continues_after_a_partition() {
    let lab = Lab::prepare("partition", 3, 1);
    during_a_join(&lab);
    between_operators(&lab);
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn upgrade_continues_after_a_partition() {
    let more = release::upgrade_args();
    let lab = Lab::prepare_from("cut", 3, 1, &more.iter().map(String::as_str).collect::<Vec<_>>());
    lab.applied();
    during_an_upgrade(&lab);
}

/// Adds (`-I`) or deletes (`-D`) the rules with which the kernels drop all packets between cp3 and the other nodes.
fn partition(lab: &Lab, verb: &str) {
    let rule = |from: &str| format!("iptables -w {verb} INPUT -s {} -j DROP", lab.address(from));
    let others: Vec<String> = lab.nodes().into_iter().filter(|node| node != "cp3").collect();
    lab.must("cp3", &others.iter().map(|node| rule(node)).collect::<Vec<_>>().join(" && "));
    others.iter().for_each(|node| lab.must(node, &rule("cp3")));
}

/// Kills a process that still runs after [`STOPS_S`], unless the result was dropped.
fn watchdog(pid: u32) -> Sender<()> {
    let (guard, dropped) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        if dropped.recv_timeout(patience(STOPS_S)) == Err(RecvTimeoutError::Timeout) {
            signal("KILL", pid);
        }
    });
    guard
}

/// Cuts cp3 off when `moment` returns during a step. `moment` may suspend the process. `apply` must stop with `cause`,
/// and the other nodes must serve. Then the partition ends.
fn stops(lab: &Lab, both: &[&str], step: &str, cause: &str, moment: impl FnOnce(u32)) {
    let mut cut = None;
    let (code, said) = lab.disturbed(both, step, 0, |child| {
        moment(child.id());
        partition(lab, "-I");
        signal("CONT", child.id());
        cut = Some((Instant::now(), watchdog(child.id())));
    });
    let seconds = cut.map(|(at, _)| at.elapsed().as_secs()).unwrap();
    let error = said.split_once("Error").map_or(said.as_str(), |(_, error)| error);
    println!("   stopped {seconds} s after the partition: Error{error}");
    assert!(code == 1 && error.contains(cause) && error.contains("Hint:"), "{code}: {said}");
    let write = "kubectl --kubeconfig /etc/kubernetes/admin.conf annotate --overwrite namespace default partition=$$";
    lab.until("cp1", "a write to the API", 30, write);
    partition(lab, "-D");
}

fn during_a_join(lab: &Lab) {
    println!("-- partition during a join");
    let both = ["-i", &lab.inventory(), "-b", &lab.bundle()];
    for phase in ["distribute", "runtime", "images"] {
        kills::in_phase(lab, &both, phase, 1000);
    }
    // The workers of a new cluster would join beside cp3.
    if !lab.exec("cp1", "test -e /etc/provision/joined").0 {
        lab.apply_killed_at("join-control-plane/cp2/kubeadm", 0);
    }
    stops(lab, &both, "join-control-plane/cp3/kubeadm", "cp3: kubeadm join failed", |_| {
        lab.until("cp3", "kubeadm to download the CAs", 120, "test -e /etc/kubernetes/pki/ca.key");
    });
    kills::in_phase(lab, &both, "join-worker", 5000);
    lab.applied();
    lab.settled();
}

/// One operator reaches only w1 and cp1, and the other one only cp2 and cp3. So no host has the leases of both.
fn between_operators(lab: &Lab) {
    println!("-- operators without a common host");
    let without = |name: &str, far: [&str; 2]| {
        let closed = |text: String, node| {
            text.replace(&format!("name = \"{node}\"\n"), &format!("name = \"{node}\"\nport = 1\n"))
        };
        lab.edited(name, |text| far.into_iter().fold(text.to_owned(), closed))
    };
    let (left, right) = (without("left.toml", ["cp2", "cp3"]), without("right.toml", ["cp1", "w1"]));
    let mut first = lab.command(&["reset", "--no-drain", "--host", "w1", "--confirm", "w1", "-i", &left]);
    let first = first.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let holder = "-n kube-system get lease provision -o 'jsonpath={.spec.holderIdentity}'";
    lab.until(
        "cp2",
        "the Lease object",
        60,
        &format!("kubectl --kubeconfig /etc/kubernetes/admin.conf {holder} | grep ."),
    );
    signal("STOP", first.id());
    let state = lab.file("second-operator");
    let second = |args: &[&str]| lab.provision_env(&[args, &["-i", &right]].concat(), &[("PROVISION_STATE", &state)]);
    let (refused, shown) =
        (second(&["reset", "--host", "cp3", "--confirm", "cp3"]), stdout(&second(&["lock", "show"])));
    signal("CONT", first.id());
    print!("{shown}");
    assert_eq!(refused.status.code(), Some(5), "{}{}", stdout(&refused), stderr(&refused));
    assert!(stderr(&refused).contains("is locked by `provision reset` of "), "{}", stderr(&refused));
    let locked: Vec<&str> = shown.lines().filter(|line| line.contains("expires in")).collect();
    assert!(matches!(locked[..], [line] if line.starts_with("lease/provision")), "{shown}");
    let out = first.wait_with_output().unwrap();
    assert!(out.status.success(), "{}", stderr(&out));
    assert_eq!(kubectl(lab, holder), "");
}

/// cp3 is cut off when kubeadm has upgraded cp1. The upgrade of cp2 would now cost etcd its quorum.
fn during_an_upgrade(lab: &Lab) {
    println!("-- partition during an upgrade");
    let [from, to] = release::upgrade();
    let (inventory, bundle) = (lab.file(&format!("{to}/inventory.toml")), lab.file(&format!("{to}/bundle")));
    upgrade::add_gates(&inventory);
    let both = ["-i", &inventory, "-b", &bundle];
    let runs = |node: &str, version: &str| {
        lab.must(node, &format!("grep -q kube-apiserver:v{version} /etc/kubernetes/manifests/kube-apiserver.yaml"));
    };
    let cause = format!("cp3 at {} does not answer", lab.address("cp3"));
    stops(lab, &both, "upgrade-control-plane/cp1/kubeadm-upgrade", &cause, |pid| {
        let is_active = "systemctl is-active provision-kubeadm-upgrade";
        let last_phases = "tail -n 1 /run/provision/provision-kubeadm-upgrade.run | grep -qE ' (rest|all)$'";
        lab.until("cp1", "the last phases of kubeadm", 200, &format!("{last_phases} && {is_active}"));
        signal("STOP", pid);
        lab.until("cp1", "the end of kubeadm", 400, &format!("! {is_active}"));
    });
    runs("cp1", &to);
    runs("cp2", &from);
    lab.until("cp3", "its API server", 300, "kubectl --kubeconfig /etc/kubernetes/admin.conf -s https://127.0.0.1:6443 --insecure-skip-tls-verify get --raw /readyz");
    // An upgrade is refused while a node is not Ready.
    kubectl(lab, &format!("wait --for=condition=Ready node/cp3 --timeout={}s", patience(120).as_secs()));
    kills::in_phase(lab, &both, "upgrade-control-plane", 10_000);
    kills::in_phase(lab, &both, "upgrade-worker", 3000);
    let apply = [&["apply", "-y"][..], &both].concat();
    lab.done(&apply);
    ["cp1", "cp2", "cp3"].iter().for_each(|node| runs(node, &to));
    assert!(lab.done(&apply).ends_with("no changes\n"));
}
