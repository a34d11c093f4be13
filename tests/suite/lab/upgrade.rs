//! An approved rolling upgrade under load: all the time, clients request a workload over HTTP and write to the API.

use super::approver::{self, approved, assert_refused};
use super::harness::{Lab, patience, stderr, stdout};
use super::load::{Load, deploy, kubectl};
use super::tenants::unguarded::Unguarded;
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
        "\n[upgrade]\nsoak_s = 5\ngate_timeout_s = {gate_s}\n[upgrade.drain]\ntimeout_s = {}\n\
             [[upgrade.gates]]\nname = \"site\"\ncommand = \"test ! -e /run/gate-closed\"\n",
        patience(120).as_secs()
    );
    std::fs::write(inventory, text).unwrap();
}

/// Upgrades the running cluster of a lab, which then has the inventory and the bundle of the new version.
pub fn lives(lab: &Lab) {
    let [from, to] = release::upgrade();
    let inventory = lab.file(&format!("{to}/inventory.toml"));
    record::cluster(lab);
    for (name, version, takes_pods) in versions(lab) {
        assert!(version == format!("v{from}") && takes_pods, "{name} is at {version}, takes pods: {takes_pods}");
    }
    let bundle = lab.file(&format!("{to}/bundle"));
    add_gates(&inventory);
    approver::require(lab, &inventory);
    let both = ["-i", &inventory, "-b", &bundle];

    // The disruption budget requires all replicas, so no drain can succeed, and nothing is started.
    Unguarded::create(lab);
    deploy(lab, 2);
    let out = lab.provision(&[&["plan"][..], &both].concat());
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("default/web"), "{}", stderr(&out));
    let load = Load::start(lab);
    let unguarded = Unguarded::request(lab);
    let plan = approved(lab, &[&["apply"][..], &both].concat(), "upgrade.json");
    let old = ["apply", "-i", &lab.inventory(), "-b", &lab.bundle()];
    assert_refused(&lab.provision(&[&old[..], &["--plan", &plan]].concat()), "the plan is stale");
    let both = [&both[..], &["--plan", &plan]].concat();
    let apply_on = |machine: &str| {
        lab.provision_env(&[&["apply"][..], &both].concat(), &[("PROVISION_STATE", &lab.file(machine))])
    };

    // The command is killed while kubeadm upgrades the second control plane, and while the first one is cordoned. Each
    // next run continues there under the first approval.
    for step in ["upgrade-control-plane/cp2/kubeadm-upgrade", "upgrade-control-plane/cp1/kubelet-service"] {
        let (code, said) = lab.disturbed(&both, step, 0, |child| child.kill().unwrap());
        assert_eq!(code, -1, "{said}");
    }

    // The kube-proxy image of the canary is broken: the control planes are upgraded, the canary is rolled back, and no
    // other worker is changed.
    let (code, said) = lab.disturbed(&both, "upgrade-worker/w1/version", 0, |_| break_proxy(lab, &to));
    assert_eq!(code, 1, "{said}");
    assert!(said.contains("kube-proxy") && said.contains(&format!("w1 was rolled back to v{from}")), "{said}");
    for (name, version, takes_pods) in versions(lab) {
        let wanted = format!("v{}", if name.starts_with("cp") { &to } else { &from });
        assert!(version == wanted && takes_pods, "{name} is at {version}, takes pods: {takes_pods}");
    }

    let old_kubelet = lab.exec("w1", "sha256sum </usr/local/bin/kubelet | cut -c1-64").1;
    let has_old_kubelet =
        |node| lab.exec(node, &format!("test -e /var/lib/provision/blobs/sha256/{}", old_kubelet.trim())).0;
    assert!(has_old_kubelet("cp1") && has_old_kubelet("w1"), "blobs were removed before the end of the upgrade");

    // The repair: another image under a tag is drift, and the next apply restores the image of the bundle. The pod with
    // the broken image is deleted, because the delays between its restarts grow. The upgrade continues where it
    // stopped, on another machine.
    kubectl(lab, "-n kube-system delete pod -l k8s-app=kube-proxy --field-selector spec.nodeName=w1 --wait=false");
    let out = apply_on("second");
    assert!(out.status.success(), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("applications moved, and all are back"), "{}", stderr(&out));
    unguarded.served_all_the_time(&stderr(&out));
    for (name, version, takes_pods) in versions(lab) {
        assert!(version == format!("v{to}") && takes_pods, "{name} is at {version}, takes pods: {takes_pods}");
    }
    let proxy =
        kubectl(lab, "-n kube-system get daemonset kube-proxy -o 'jsonpath={.spec.template.spec.containers[0].image}'");
    assert!(proxy.ends_with(&format!(":v{to}")), "{proxy}");
    lab.must("cp1", &format!("test -s /var/lib/provision/snapshots/before-v{to}.db"));
    assert!(!has_old_kubelet("cp1") && !has_old_kubelet("w1"), "the blobs of the previous bundle were not removed");
    lab.must("w1", &format!("ctr -n k8s.io images ls | grep 'kube-proxy:v{from} .*provision.dev/imported'"));
    assert_refused(&apply_on("third"), "the plan is used up");
    assert_refused(&lab.provision(&[&old[..], &["--yes"]].concat()), "approvals.json on cp1 requires 1 approvals");
    let out = lab.provision(&[&["plan", "--detailed-exitcode"][..], &both[..4]].concat());
    assert!(out.status.success(), "{}{}", stdout(&out), stderr(&out));
    record::cluster(lab);
    load.end();
    dns::has_entry(lab);
    lab.continue_with(&to);
}
