//! The ways back for the kept lab: from two clusters of etcd, from a full quota, and from an upgrade.

use super::approver::assert_refused;
use super::harness::{Lab, stderr, stdout};
use super::load::kubectl;
use super::watcher::{Watcher, applications};
use super::{etcd, kept, release};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s";
const ETCDCTL: &str = "p=/etc/kubernetes/pki/etcd; ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 \
                       --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key";
const LOST: [&str; 2] = ["cp2", "cp3"];

/// A request that only the API server of this control plane answers.
fn on_own_server(lab: &Lab, node: &str, request: &str) -> String {
    format!("{KUBECTL} --server https://{}:6443 {request}", lab.address(node))
}

/// Two control planes lose their power, and get it back after the recovery of the third.
pub fn lost_members_join_as_new_ones(lab: &Lab) {
    let (inventory, bundle) = (lab.inventory(), lab.bundle());
    kubectl(lab, "delete --ignore-not-found configmap/before-loss configmap/after-recovery");
    kubectl(lab, "create configmap before-loss");
    let application = || lab.until("cp1", "the member of the tenant's quorum", 30, "pgrep -f 'sleep 9999[9]'");
    let processes = application();

    println!("-- etcd recover");
    LOST.iter().for_each(|node| lab.power_off(node));
    lab.until("cp1", "the end of the API", 60, &format!("! timeout 8 {KUBECTL} get --raw /api/v1/namespaces/default"));
    lab.done(&["etcd", "recover", "--gone", "cp2,cp3", "--confirm", lab.name(), "-i", &inventory, "-b", &bundle]);
    assert_eq!(application(), processes, "the application of the survivor was restarted");
    kubectl(lab, "create configmap after-recovery");

    println!("-- the lost members return");
    LOST.iter().for_each(|node| lab.power_on(node));
    lab.until("cp2", "the API of the former cluster", 180, &on_own_server(lab, "cp2", "get configmap before-loss"));
    lab.fails("cp2", &on_own_server(lab, "cp2", "get configmap after-recovery"), "not found");
    two_clusters_are_refused(lab);

    println!("-- they join as new ones");
    lab.done(&["reset", "--host", "cp2", "--host", "cp3", "--confirm", "cp2,cp3", "-i", &inventory]);
    lab.applied();
    for node in ["cp1", "cp2", "cp3"] {
        lab.must(node, &on_own_server(lab, node, "get configmap before-loss after-recovery"));
        lab.must(node, &format!("{ETCDCTL} member list | grep -c started | grep -x 3"));
    }
}

fn two_clusters_are_refused(lab: &Lab) {
    const SIDES: &str = "the recovered one on cp1, and the former one on cp2, cp3";
    let inventory = lab.inventory();

    let status = stdout(&lab.provision(&["status", "-i", &inventory]));
    assert!(status.contains(SIDES) && status.contains("provision reset --host cp2 --host cp3"), "{status}");
    assert_refused(&lab.apply(), SIDES);
    assert_refused(&lab.provision(&["reset", "--host", "cp1", "--confirm", "cp1", "-i", &inventory]), SIDES);

    let backup = lab.done(&["etcd", "snapshot", "-i", &inventory, "-o", &lab.file("backups")]);
    assert!(backup.contains("from cp1"), "{backup}");
}

/// The backup of a cluster that accepts no writes gives one that does.
pub fn alarm_ends_with_the_restore(lab: &Lab) {
    kubectl(lab, "delete --ignore-not-found configmap/before-alarm configmap/after-alarm");
    kubectl(lab, "create configmap before-alarm");

    println!("-- the database of one member exceeds its quota");
    let smaller = "s/^    - etcd$/&\\n    - --quota-backend-bytes=1048576/";
    lab.must(
        "cp1",
        &format!("m=/etc/kubernetes/manifests/etcd.yaml; sed '{smaller}' $m >/run/etcd && cat /run/etcd >$m"),
    );
    lab.until("cp2", "the alarm", 180, &format!("{ETCDCTL} alarm list | grep NOSPACE"));
    lab.fails("cp2", &on_own_server(lab, "cp2", "create configmap after-alarm"), "database space exceeded");

    println!("-- etcd restore");
    let printed = restore(lab, &etcd::backup_in(lab, &lab.file("backups")));
    assert!(printed.contains("the alarm NOSPACE were removed"), "{printed}");
    kubectl(lab, "get configmap before-alarm");
    kubectl(lab, "create configmap after-alarm");
    lab.must("cp3", &format!("alarms=$({ETCDCTL} alarm list) && [ -z \"$alarms\" ]"));
}

/// The lab is upgraded, and returns to its first version while applications without a budget are requested.
pub fn upgrade_is_taken_back(lab: &Lab) {
    let [first, next] = release::upgrade();
    return_to_installation(lab);

    let watcher = Watcher::start(lab);
    kubectl(lab, "delete --ignore-not-found configmap/after-backup");
    let backup = etcd::backup_in(lab, &lab.file("backups"));

    println!("-- the upgrade");
    kept::update_next_inventory(lab);
    lab.continue_with(&next);
    lab.applied();
    assert_versions(lab, &next);
    kubectl(lab, "create configmap after-backup");

    println!("-- the restore of the backup from before it");
    kept::continue_with_first_version(lab);
    let printed = restore(lab, &backup);
    assert_versions(lab, &first);
    lab.fails("cp1", &format!("{KUBECTL} get configmap after-backup"), "not found");
    lab.lacks("cp1", "/var/lib/provision/running-pods");
    applications::have_moved_without_downtime(lab, &printed);
    watcher.end();
}

pub fn return_to_installation(lab: &Lab) {
    if !std::fs::exists(kept::next_inventory(lab)).unwrap() {
        println!("-- the upgraded lab returns to its installation");
        kept::continue_with_first_version(lab);
        restore(lab, &kept::first_backup());
    }
}

/// Restores a backup over the running cluster, and returns the log.
pub fn restore(lab: &Lab, backup: &str) -> String {
    let (inventory, bundle, key) = (lab.inventory(), lab.bundle(), kept::keys().secret());
    let command = ["etcd", "restore", backup, "--identity", &key, "--allow-unsigned", "--force-data-loss"];

    let out = lab.provision(&[&command[..], &["--confirm", lab.name(), "-i", &inventory, "-b", &bundle]].concat());
    assert!(out.status.success(), "{}{}", stdout(&out), stderr(&out));
    stderr(&out)
}

fn assert_versions(lab: &Lab, version: &str) {
    let kubelets = kubectl(lab, "get nodes -o 'jsonpath={.items[*].status.nodeInfo.kubeletVersion}'");
    assert_eq!(kubelets.split_whitespace().collect::<Vec<_>>(), [format!("v{version}").as_str(); 5]);

    let pods = "-n kube-system get pods -o 'jsonpath={.items[*].spec.containers[*].image}'";
    let images = kubectl(lab, pods);
    let mut of_kubernetes = images.split_whitespace().filter(|image| image.contains("/kube-")).peekable();
    assert!(of_kubernetes.peek().is_some() && of_kubernetes.all(|image| image.ends_with(version)), "{images}");
}
