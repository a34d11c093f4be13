//! Nodes join and leave a real cluster: a worker whose drain is blocked by a disruption budget, and control planes
//! whose machines are lost, including the first one.

use std::process::Output;

use super::harness::{Lab, patience, stderr, stdout};
use super::load::{watched, workload};
use super::network::{change, table};
use super::release;
use super::watcher::Watcher;

/// The lab's inventory without these hosts, and with a drain that ends soon after the grace period of a pod, which is
/// 10 s.
fn without(lab: &Lab, file: &str, hosts: &[&str]) -> String {
    lab.edited(file, |text| {
        let mut parts = text.split("\n[[hosts]]\n");
        let head = parts.next().unwrap().to_owned();
        let stays = |h: &&str| !hosts.iter().any(|name| h.starts_with(&format!("name = \"{name}\"")));
        let rest: String = parts.filter(stays).map(|h| format!("\n[[hosts]]\n{h}")).collect();
        format!("{head}{rest}\n[upgrade.drain]\ntimeout_s = {}\n", patience(30).as_secs())
    })
}

fn kubectl(lab: &Lab, node: &str, line: &str) -> String {
    let (ok, text) = lab.exec(node, &format!("kubectl --kubeconfig /etc/kubernetes/admin.conf {line}"));
    assert!(ok, "kubectl {line}: {text}");
    text
}

fn assert_success(out: &Output) {
    assert!(out.status.success(), "{}{}", stdout(out), stderr(out));
}

/// The names of etcd's members.
fn members(lab: &Lab, node: &str) -> Vec<String> {
    let (ok, text) = lab.exec(
        node,
        "p=/etc/kubernetes/pki/etcd; ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key member list",
    );
    assert!(ok, "{text}");
    let mut names: Vec<String> = text.lines().filter_map(|l| l.split(", ").nth(2)).map(str::to_owned).collect();
    names.sort();
    names
}

fn names(text: &str) -> Vec<String> {
    let mut all: Vec<String> = text.lines().map(|l| l.trim_start_matches("node/").to_owned()).collect();
    all.sort();
    all
}

/// Checks that `apply` has nothing to do, and that the cluster consists of these nodes.
fn is_settled(lab: &Lab, inventory: &str, through: &str, nodes: &[&str]) {
    let out = lab.provision(&["apply", "-y", "-i", inventory, "-b", &lab.bundle()]);
    assert!(out.status.success() && stdout(&out).ends_with("no changes\n"), "{}{}", stdout(&out), stderr(&out));
    assert_eq!(names(&kubectl(lab, through, "get nodes -o name")), nodes);
    let planes: Vec<&str> = nodes.iter().copied().filter(|n| n.starts_with("cp")).collect();
    assert_eq!(members(lab, through), planes);
    let path = lab.file("admin.conf");
    assert_success(&lab.provision(&["kubeconfig", "-i", inventory, "-o", &path]));
    let kept = lab.kubectl(&path, &["get", "configmap", "before", "-o", "name"]);
    assert_eq!(kept.trim(), "configmap/before");
}

pub fn come_and_go(lab: &Lab) {
    let small = without(lab, "small.toml", &["cp4", "cp5", "w2"]);
    let grown = without(lab, "grown.toml", &["cp4", "cp5"]);
    let apply = |inventory: &str| lab.provision(&["apply", "-y", "-i", inventory, "-b", &lab.bundle()]);
    assert_success(&apply(&small));
    kubectl(lab, "cp1", "create configmap before");
    println!("-- a worker comes");
    assert_success(&apply(&grown));
    is_settled(lab, &grown, "cp1", &["cp1", "cp2", "cp3", "w1", "w2"]);
    a_worker_goes(lab, &grown);
    is_settled(lab, &small, "cp1", &["cp1", "cp2", "cp3", "w1"]);

    println!("-- the first control plane is destroyed");
    lab.destroy("cp1");
    let first = without(lab, "first.toml", &["cp1", "cp5", "w2"]);
    let begun = std::time::Instant::now();
    let out = lab.provision(&["node", "remove", "cp2", "--confirm", "cp2", "-i", &first, "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("lose its quorum") && stderr(&out).contains("node remove cp1"), "{}", stderr(&out));
    let out = apply(&first);
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("node replace cp1"), "{}", stderr(&out));
    let bundle = lab.bundle();
    let replace = |old, new, inventory| ["node", "replace", old, new, "--confirm", old, "-i", inventory, "-b", &bundle];
    lab.killed_at(&replace("cp1", "cp4", &first), "cp4", "the join of cp4", "test -e /etc/kubernetes/pki/etcd/ca.crt");
    let out = lab.provision(&replace("cp1", "cp4", &first));
    assert_success(&out);
    println!("{}   after {} s", stdout(&out), begun.elapsed().as_secs());
    is_settled(lab, &first, "cp2", &["cp2", "cp3", "cp4", "w1"]);
    // kubeadm's list of API servers contains only those that exist.
    let status = kubectl(lab, "cp4", "-n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterStatus}'");
    assert_eq!(!status.is_empty(), release::keeps_cluster_status(release::minor(lab)), "{status}");
    assert!(!status.contains("cp1:"), "{status}");

    println!("-- another is destroyed");
    lab.destroy("cp3");
    let both = without(lab, "both.toml", &["cp1", "w2"]);
    let (command, saved) = (["node", "replace", "cp3", "cp5", "-i", &both, "-b", &bundle], lab.file("replace.json"));
    assert_success(&lab.provision(&[&command[..], &["--save-plan", &saved]].concat()));
    let out = lab.provision(&[&command[..], &["--plan", &saved]].concat());
    assert_success(&out);
    println!("{}", stdout(&out));
    assert!(stdout(&out).contains("does not answer") && stdout(&out).contains("both.toml:"), "{}", stdout(&out));
    let second = without(lab, "second.toml", &["cp1", "cp3", "w2"]);
    is_settled(lab, &second, "cp2", &["cp2", "cp4", "cp5", "w1"]);
    let out = lab.provision(&["status", "-i", &second]);
    assert_success(&out);
}

/// At first the disruption budget allows no eviction, and then one at a time. The workload answers all the time.
fn a_worker_goes(lab: &Lab, inventory: &str) {
    println!("-- a worker goes");
    let strict = workload(lab, 2);
    lab.must("cp1", &format!("cat >/run/web.yaml <<'EOF'\n{strict}\nEOF"));
    kubectl(lab, "cp1", "apply -f /run/web.yaml");
    kubectl(lab, "cp1", "rollout status deploy/web --timeout=300s");
    let places =
        || kubectl(lab, "cp1", "get pods -l app=web -o 'jsonpath={range .items[*]}{.spec.nodeName}{\"\\n\"}{end}'");
    assert_eq!(names(&places()), ["w1", "w2"]);
    let watcher = Watcher::start(lab).with_budgeted_workload();
    let bundle = lab.bundle();
    let remove = ["node", "remove", "w2", "--confirm", "w2", "-i", inventory, "-b", &bundle];
    let out = lab.provision(&remove);
    assert_eq!(out.status.code(), Some(1), "{}{}", stdout(&out), stderr(&out));
    let said = stderr(&out);
    println!("{said}");
    assert!(
        said.contains("default/web") && said.contains("w2 stays in the cluster and is schedulable again"),
        "{said}"
    );
    let off = kubectl(lab, "cp1", "get node w2 -o 'jsonpath={.spec.unschedulable}|{.metadata.annotations}'");
    assert!(off.starts_with('|') && !off.contains("leaving"), "{off}");
    assert_eq!(names(&places()), ["w1", "w2"]);

    lab.must("cp1", "sed -i 's/minAvailable: 2/minAvailable: 1/' /run/web.yaml");
    kubectl(lab, "cp1", "apply -f /run/web.yaml");
    let begun = std::time::Instant::now();
    let drained =
        "kubectl --kubeconfig /etc/kubernetes/admin.conf get node w2 -o 'jsonpath={.spec.unschedulable}' | grep true";
    lab.killed_at(&remove, "cp1", "the drain of w2", drained);
    let out = lab.provision(&remove);
    assert_success(&out);
    println!("{}   after {} s", stdout(&out), begun.elapsed().as_secs());
    assert!(stdout(&out).contains("its host is reset") && stdout(&out).contains("grown.toml:"), "{}", stdout(&out));
    lab.lacks("w2", "/etc/kubernetes /var/lib/kubelet /etc/provision /usr/local/bin/kubelet");
    lab.must("w1", &format!("routes=$(ip route) && ! echo \"$routes\" | grep 'via {} '", lab.address("w2")));
    kubectl(lab, "cp1", "rollout status deploy/web --timeout=300s");
    watcher.end();
}

/// A new host with this last byte of its address replaces the second worker, and the workload answers all the time.
pub fn worker_is_replaced(lab: &Lab, old: &str, new: &str, last: u8) {
    println!("-- {new} replaces {old}");
    kubectl(lab, "cp1", "delete configmap before --ignore-not-found");
    kubectl(lab, "cp1", "create configmap before");
    let watcher = watched(lab).with_daemon_set();

    let address = format!("{}.{last}", lab.address("cp1").rsplit_once('.').unwrap().0);
    let host_key = lab.start(new, &address, provision::lab::Os::Site);
    let is_old = |host: &toml::Value| host["name"].as_str() == Some(old);
    change(lab, |all| {
        let hosts = all["hosts"].as_array_mut().unwrap();
        let mut host = hosts.iter().find(|host| is_old(host)).unwrap().as_table().unwrap().clone();
        host.extend(table(&format!("name = '{new}'\naddress = '{address}'\nhost_key = '{host_key}'")));
        hosts.push(host.into());
    });
    lab.answers(new);

    let replace = [old, new, "--confirm", old, "-i", &lab.inventory(), "-b", &lab.bundle()];
    let report = lab.json("node replace", &replace, &[0]);
    assert!(report["joined"] == new && report["removed"][0]["host"] == "reset", "{report:#}");
    lab.lacks(old, "/etc/kubernetes /var/lib/kubelet/*.yaml /etc/provision /usr/local/bin/kubelet");

    change(lab, |all| all["hosts"].as_array_mut().unwrap().retain(|host| !is_old(host)));
    lab.destroy(old);
    is_settled(lab, &lab.inventory(), "cp1", &["cp1", "cp2", "cp3", "w1", new]);
    kubectl(lab, "cp1", "rollout status deploy/web --timeout=300s");
    watcher.end();
}
