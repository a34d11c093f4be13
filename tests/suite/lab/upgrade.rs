//! An approved rolling upgrade under load: all the time, clients request a workload over HTTP and write to the API.

use std::process::Command;

use provision::core::node_paths::LEASE_DIR;

use super::approver::{self, assert_refused};
use super::harness::{Lab, patience, stderr, stdout};
use super::load::{deploy, kubectl, watched};
use super::night::{Night, end_build};
use super::shape::Shape;
use super::watcher::{Watcher, applications};
use super::{dns, record, release};

/// The name and the kubelet version of every node, and whether it is schedulable.
fn versions(lab: &Lab) -> Vec<(String, String, bool)> {
    let path = "'jsonpath={range .items[*]}{.metadata.name} {.status.nodeInfo.kubeletVersion} {.spec.unschedulable}{\"\\n\"}{end}'";
    let text = kubectl(lab, &format!("get nodes -o {path}"));
    let of = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.to_owned(), words.next()?.to_owned(), words.next() != Some("true")))
    };
    text.lines().filter_map(of).collect()
}

/// Checks that all nodes take pods, and that only these still have the first version.
fn assert_left(lab: &Lab, left: &[&str]) {
    let [from, to] = release::upgrade();
    for (name, version, takes_pods) in versions(lab) {
        let wanted = format!("v{}", if left.contains(&name.as_str()) { &from } else { &to });
        assert!(version == wanted && takes_pods, "{name} is at {version}, takes pods: {takes_pods}");
    }
}

/// On w1 only, the tag of the new kube-proxy image is set to another image, which contains no kube-proxy. The pod is
/// deleted, so that the next one uses that image.
fn break_proxy(lab: &Lab, to: &str) {
    let tag =
        format!("ctr -n k8s.io images tag --force docker.io/library/busybox:1.36 registry.k8s.io/kube-proxy:v{to}");
    lab.must("w1", &tag);
    kubectl(lab, "-n kube-system delete pod -l k8s-app=kube-proxy --field-selector spec.nodeName=w1 --wait=false");
}

/// Adds a gate of the site and short waits to an inventory.
pub fn add_gates(inventory: &str) {
    let mut text = std::fs::read_to_string(inventory).unwrap();
    // The gate of a broken canary waits for its whole limit. What a healthy node needs is mostly fixed delays, which a
    // slow machine does not prolong.
    let gate_s = patience(40).as_secs().max(90);
    text += &format!(
        "\n[upgrade]\nsoak_s = 5\ngate_timeout_s = {gate_s}\n[upgrade.drain]\ntimeout_s = {}\nfinish_s = 10800\n\
             [[upgrade.gates]]\nname = \"site\"\ncommand = \"test ! -e /run/gate-closed\"\n",
        patience(120).as_secs()
    );
    std::fs::write(inventory, text).unwrap();
}

/// Checks that the nodes run the containerd of an inventory, and prints its version and that of the CNI plugins.
fn assert_runtime(lab: &Lab, inventory: &str) {
    let inventory: toml::Table = std::fs::read_to_string(inventory).unwrap().parse().unwrap();
    let [containerd, plugins] =
        ["containerd", "cni_plugins"].map(|part| &inventory["runtime"][&format!("{part}_version")]);
    println!("   containerd {containerd}, CNI plugins {plugins}");

    let runtimes = kubectl(lab, "get nodes -o 'jsonpath={.items[*].status.nodeInfo.containerRuntimeVersion}'");
    let wanted = format!("containerd://{}", containerd.as_str().unwrap());
    assert_eq!(
        runtimes.split(' ').filter(|runtime| runtime.starts_with(&wanted)).count(),
        lab.nodes().len(),
        "{runtimes}"
    );
}

/// The paths of the inventory and the bundle of the new version.
fn next_files(lab: &Lab) -> [String; 2] {
    let [_, to] = release::upgrade();
    ["inventory.toml", "bundle"].map(|name| lab.file(&format!("{to}/{name}")))
}

/// Adds gates and the rule of approvals to the new inventory, and starts the load and the watcher.
fn begin(lab: &Lab) -> Watcher<'_> {
    let [inventory, bundle] = next_files(lab);
    record::cluster(lab);
    assert_left(lab, &lab.nodes().iter().map(String::as_str).collect::<Vec<_>>());
    assert_runtime(lab, &lab.inventory());
    add_gates(&inventory);
    approver::require(lab, &inventory);

    // The disruption budget requires all replicas, so no drain can succeed, and nothing is started.
    applications::create(lab);
    deploy(lab, 2);
    let out = lab.provision(&["plan", "-i", &inventory, "-b", &bundle]);
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("default/web"), "{}", stderr(&out));
    watched(lab)
}

/// The command is killed while kubeadm upgrades the second control plane, and while the first one is cordoned. Each next
/// run continues there under the first approval.
fn kill_on_control_planes(lab: &Lab, approved: &[&str], plan: &str) {
    let old = ["apply", "-i", &lab.inventory(), "-b", &lab.bundle(), "--plan", plan];
    assert_refused(&lab.provision(&old), "the plan is stale");

    for step in ["upgrade-control-plane/cp2/kubeadm-upgrade", "upgrade-control-plane/cp1/kubelet-service"] {
        let (code, said) = lab.disturbed(approved, step, 0, |child| child.kill().unwrap());
        assert_eq!(code, -1, "{said}");
    }
}

/// A Ctrl-C in this step takes the drain back.
fn interrupt_drain(lab: &Lab, arguments: &[&str], step: &str) {
    let (code, said) = lab.disturbed(arguments, step, 0, |child| {
        assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    });
    assert!(code == 130 && said.contains("is taken back") && said.contains("no node is left cordoned"), "{said}");
}

/// The digest of the kubelet that is installed on a node.
fn kubelet_digest(lab: &Lab, node: &str) -> String {
    lab.exec(node, "sha256sum </usr/local/bin/kubelet | cut -c1-64").1.trim().to_owned()
}

/// Which of cp1 and another host have this blob.
fn hosts_with_blob(lab: &Lab, digest: &str) -> Vec<&'static str> {
    let hosts = ["cp1", Shape::of(lab).workload_hosts()[0]].into_iter();
    hosts.filter(|node| lab.exec(node, &format!("test -e /var/lib/provision/blobs/sha256/{digest}")).0).collect()
}

/// Checks the cluster after the last run of the upgrade.
fn assert_upgraded(lab: &Lab, approved: &[&str], old_kubelet: &str) {
    let [from, to] = release::upgrade();
    assert_left(lab, &[]);
    assert_runtime(lab, &next_files(lab)[0]);

    let proxy =
        kubectl(lab, "-n kube-system get daemonset kube-proxy -o 'jsonpath={.spec.template.spec.containers[0].image}'");
    assert!(proxy.ends_with(&format!(":v{to}")), "{proxy}");
    lab.must("cp1", &format!("test -s /var/lib/provision/snapshots/before-v{to}.db"));
    assert_eq!(hosts_with_blob(lab, old_kubelet), [""; 0], "the blobs of the previous bundle were not removed");
    let imported = format!("ctr -n k8s.io images ls | grep 'kube-proxy:v{from} .*provision.dev/imported'");
    lab.must(Shape::of(lab).workload_hosts()[0], &imported);

    let on_third_machine = [("PROVISION_STATE", &*lab.file("third"))];
    assert_refused(&lab.provision_env(&[&["apply"][..], approved].concat(), &on_third_machine), "the plan is used up");
    let old = ["apply", "-i", &lab.inventory(), "-b", &lab.bundle(), "--yes"];
    assert_refused(&lab.provision(&old), "approvals.json on cp1 requires 1 approvals");
    record::cluster(lab);
    dns::has_entry(lab);
}

/// Upgrades the running cluster of a lab with workers, which then has the inventory and the bundle of the new version.
/// The caller ends the watcher, and can use the time that it still needs.
pub fn lives(lab: &Lab) -> Watcher<'_> {
    let ([from, to], [inventory, bundle]) = (release::upgrade(), next_files(lab));
    let watcher = begin(lab);
    let night = Night::prepared(lab);
    let plan = night.plan();
    let approved = ["-i", &inventory, "-b", &bundle, "--plan", &plan];
    kill_on_control_planes(lab, &approved, &plan);

    // The page continues on another machine, which cannot know that the killed run has ended.
    lab.done(&["lock", "break", "--confirm", "life", "-i", &inventory]);
    // It is refused until the restart of the kubelet, which the killed run has begun, has ended.
    lab.must("cp1", &format!("flock -w 120 {LEASE_DIR}/busy true"));
    night.holds_after_the_control_planes();
    assert_left(lab, &["w1", "w2"]);

    // The kube-proxy image of the canary is broken: the canary is rolled back, and no other worker is changed.
    let (code, said) = lab.disturbed(&approved, "upgrade-worker/w1/version", 0, |_| break_proxy(lab, &to));
    assert_eq!(code, 1, "{said}");
    assert!(said.contains("kube-proxy") && said.contains(&format!("w1 was rolled back to v{from}")), "{said}");
    assert_left(lab, &["w1", "w2"]);

    let old_kubelet = kubelet_digest(lab, "w1");
    assert_eq!(hosts_with_blob(lab, &old_kubelet), ["cp1", "w1"], "blobs were removed before the end of the upgrade");

    // The repair: another image under a tag is drift, and the next apply restores the image of the bundle. The pod with
    // the broken image is deleted, because the delays between its restarts grow. The upgrade continues with the
    // canary, and the turn of the other worker does not fit into the window.
    kubectl(lab, "-n kube-system delete pod -l k8s-app=kube-proxy --field-selector spec.nodeName=w1 --wait=false");
    night.stops_before_the_window_ends();
    assert_left(lab, &["w2"]);

    let end = night.second_window_end();
    interrupt_drain(lab, &[&approved[..], &["--window-end", &end]].concat(), "upgrade-worker/w2/drain");
    assert_left(lab, &["w2"]);
    night.shows_what_is_left();

    end_build(lab);
    let printed = night.continues_in_the_next_window();
    assert!(printed.contains("applications moved, and all are back"), "{printed}");
    applications::have_moved_without_downtime(lab, &printed);

    assert_upgraded(lab, &approved, &old_kubelet);
    night.has_evidence();
    lab.continue_with(&to);
    watcher
}

/// The same for a lab whose control planes run the applications. kubeadm replaces their static pods one at a time, and
/// each drain moves applications between control planes.
pub fn lives_on_hosts_that_do_both(lab: &Lab) -> Watcher<'_> {
    let ([_, to], [inventory, bundle]) = (release::upgrade(), next_files(lab));
    let watcher = begin(lab);
    let plan = approver::approved(lab, &["apply", "-i", &inventory, "-b", &bundle], "upgrade.json");
    let approved = ["-i", &inventory, "-b", &bundle, "--plan", &plan];
    kill_on_control_planes(lab, &approved, &plan);

    interrupt_drain(lab, &approved, "upgrade-control-plane/cp2/drain");
    assert_left(lab, &["cp2", "cp3"]);
    let old_kubelet = kubelet_digest(lab, "cp2");
    assert_eq!(hosts_with_blob(lab, &old_kubelet), ["cp1", "cp2"], "blobs were removed before the end of the upgrade");

    let out = lab.provision(&[&["apply"][..], &approved].concat());
    let printed = stdout(&out) + &stderr(&out);
    assert!(out.status.success() && printed.contains("applications moved, and all are back"), "{printed}");
    applications::had_no_downtime(lab, &printed);

    assert_upgraded(lab, &approved, &old_kubelet);
    lab.continue_with(&to);
    watcher
}
