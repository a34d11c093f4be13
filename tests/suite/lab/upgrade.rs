//! An approved rolling upgrade under load: all the time, clients request a workload over HTTP and write to the API.

use std::process::Command;

use provision::core::node_paths::LEASE_DIR;

use super::approver::{self, assert_refused};
use super::harness::{Lab, patience, stderr, stdout};
use super::load::{deploy, kubectl, watched};
use super::night::{Night, end_build};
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

/// Upgrades the running cluster of a lab, which then has the inventory and the bundle of the new version. The caller
/// ends the watcher, and can use the time that it still needs.
pub fn lives(lab: &Lab) -> Watcher<'_> {
    let [from, to] = release::upgrade();
    let inventory = lab.file(&format!("{to}/inventory.toml"));
    record::cluster(lab);
    assert_left(lab, &["cp1", "cp2", "cp3", "w1", "w2"]);
    let bundle = lab.file(&format!("{to}/bundle"));
    add_gates(&inventory);
    approver::require(lab, &inventory);
    let both = ["-i", &inventory, "-b", &bundle];

    // The disruption budget requires all replicas, so no drain can succeed, and nothing is started.
    applications::create(lab);
    deploy(lab, 2);
    let out = lab.provision(&[&["plan"][..], &both].concat());
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("default/web"), "{}", stderr(&out));
    let watcher = watched(lab);
    let night = Night::prepared(lab);
    let plan = night.plan();
    let old = ["apply", "-i", &lab.inventory(), "-b", &lab.bundle()];
    assert_refused(&lab.provision(&[&old[..], &["--plan", &plan]].concat()), "the plan is stale");
    let both = [&both[..], &["--plan", &plan]].concat();

    // The command is killed while kubeadm upgrades the second control plane, and while the first one is cordoned. Each
    // next run continues there under the first approval.
    for step in ["upgrade-control-plane/cp2/kubeadm-upgrade", "upgrade-control-plane/cp1/kubelet-service"] {
        let (code, said) = lab.disturbed(&both, step, 0, |child| child.kill().unwrap());
        assert_eq!(code, -1, "{said}");
    }

    // The page continues on another machine, which cannot know that the killed run has ended.
    lab.done(&["lock", "break", "--confirm", "life", "-i", &inventory]);
    // It is refused until the restart of the kubelet, which the killed run has begun, has ended.
    lab.must("cp1", &format!("flock -w 120 {LEASE_DIR}/busy true"));
    night.holds_after_the_control_planes();
    assert_left(lab, &["w1", "w2"]);

    // The kube-proxy image of the canary is broken: the canary is rolled back, and no other worker is changed.
    let (code, said) = lab.disturbed(&both, "upgrade-worker/w1/version", 0, |_| break_proxy(lab, &to));
    assert_eq!(code, 1, "{said}");
    assert!(said.contains("kube-proxy") && said.contains(&format!("w1 was rolled back to v{from}")), "{said}");
    assert_left(lab, &["w1", "w2"]);

    let old_kubelet = lab.exec("w1", "sha256sum </usr/local/bin/kubelet | cut -c1-64").1;
    let has_old_kubelet =
        |node| lab.exec(node, &format!("test -e /var/lib/provision/blobs/sha256/{}", old_kubelet.trim())).0;
    assert!(has_old_kubelet("cp1") && has_old_kubelet("w1"), "blobs were removed before the end of the upgrade");

    // The repair: another image under a tag is drift, and the next apply restores the image of the bundle. The pod with
    // the broken image is deleted, because the delays between its restarts grow. The upgrade continues with the
    // canary, and the turn of the other worker does not fit into the window.
    kubectl(lab, "-n kube-system delete pod -l k8s-app=kube-proxy --field-selector spec.nodeName=w1 --wait=false");
    night.stops_before_the_window_ends();
    assert_left(lab, &["w2"]);

    // In the second window, a Ctrl-C takes the drain back.
    let end = night.second_window_end();
    let in_window = [&both[..], &["--window-end", &end]].concat();
    let (code, said) = lab.disturbed(&in_window, "upgrade-worker/w2/drain", 0, |child| {
        assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    });
    assert!(code == 130 && said.contains("is taken back") && said.contains("no node is left cordoned"), "{said}");
    assert_left(lab, &["w2"]);
    night.shows_what_is_left();

    end_build(lab);
    let printed = night.continues_in_the_next_window();
    assert!(printed.contains("applications moved, and all are back"), "{printed}");
    applications::have_moved_without_downtime(lab, &printed);
    assert_left(lab, &[]);

    let proxy =
        kubectl(lab, "-n kube-system get daemonset kube-proxy -o 'jsonpath={.spec.template.spec.containers[0].image}'");
    assert!(proxy.ends_with(&format!(":v{to}")), "{proxy}");
    lab.must("cp1", &format!("test -s /var/lib/provision/snapshots/before-v{to}.db"));
    assert!(!has_old_kubelet("cp1") && !has_old_kubelet("w1"), "the blobs of the previous bundle were not removed");
    lab.must("w1", &format!("ctr -n k8s.io images ls | grep 'kube-proxy:v{from} .*provision.dev/imported'"));
    let on_third_machine = [("PROVISION_STATE", &*lab.file("third"))];
    assert_refused(&lab.provision_env(&[&["apply"][..], &both].concat(), &on_third_machine), "the plan is used up");
    assert_refused(&lab.provision(&[&old[..], &["--yes"]].concat()), "approvals.json on cp1 requires 1 approvals");
    night.has_evidence();
    record::cluster(lab);
    dns::has_entry(lab);
    lab.continue_with(&to);
    watcher
}
