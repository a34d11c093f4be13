//! An external etcd on real systemd.

use super::harness::{Lab, stderr};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf";
const UNIT: &str = "provision-etcd.service";

pub fn lives(lab: &Lab) {
    apart(lab);
    built(lab);
    changed_while_the_api_is_asked(lab);
    lost_disk(lab);
    refused(lab);
    reset_and_back(lab);
    defragmented_stopped_and_started(lab);
    restored(lab);
}

/// Changes the lab's workers to hosts of etcd.
fn apart(lab: &Lab) {
    let path = lab.edited("inventory.toml", |t| {
        t.replace("role = \"worker\"", "role = \"etcd\"")
            .replace("role = \"control-plane\"", "role = \"both\"")
            .replace("labels = { \"provision.lab/pool\" = \"workers\" }\n", "")
            .replace("[etcd]\n", "[etcd]\nmode = \"external\"\nhosts = [\"w1\", \"w2\", \"w3\"]\n")
    });
    let out = lab.provision(&["validate", "-i", &path]);
    assert!(out.status.success(), "{}", stderr(&out));
    assert!(stderr(&out).is_empty(), "{}", stderr(&out));
}

fn applied(lab: &Lab) {
    let begun = std::time::Instant::now();
    lab.applied();
    println!("   applied after {:.0} s", begun.elapsed().as_secs_f64());
    assert_eq!(lab.plan(), (0, vec![]));
}

fn built(lab: &Lab) {
    println!("-- built");
    applied(lab);
    let said = lab.done(&["status", "-i", &lab.inventory()]);
    print!("{said}");
    let counts = |l: &&str| (l.contains(" member ") || l.contains(" leader ")) && l.ends_with(" etcd");
    assert_eq!(said.lines().filter(counts).count(), 3);
    for node in ["w1", "w2", "w3"] {
        lab.lacks(node, "/usr/local/bin/kubelet /usr/local/bin/containerd /etc/kubernetes");
        lab.must(node, "[ $(stat -c %a-%U /etc/provision/etcd/*.key | sort -u) = 600-root ]");
        lab.must(node, &format!("systemctl is-enabled {UNIT} && [ $(ps -o user= -C etcd) != root ]"));
        // A client without a certificate gets no answer.
        let get = "ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 --insecure-skip-tls-verify --command-timeout=3s get a";
        lab.fails(node, get, "context deadline exceeded");
        lab.must(node, &format!("{get} --cert /etc/provision/etcd/server.crt --key /etc/provision/etcd/server.key"));
    }
    lab.lacks("cp1", "/etc/kubernetes/manifests/etcd.yaml /var/lib/etcd/member");
    lab.must("cp1", "! find / -xdev -path /proc -prune -o -path '*etcd*' -name 'ca.key' -print | grep .");
    lab.must("cp1", "[ $(stat -c %a-%U /etc/provision/etcd-client/apiserver-etcd-client.key) = 600-root ]");
    lab.must("cp1", &format!("{KUBECTL} create configmap before --from-literal=a=b"));
    let nodes = lab.exec("cp1", &format!("{KUBECTL} get nodes -o name")).1;
    assert_eq!(nodes.trim(), "node/cp1");
}

/// One member after the other restarts with a new argument. A client that retries once is not affected.
fn changed_while_the_api_is_asked(lab: &Lab) {
    println!("-- changed");
    lab.must(
        "cp1",
        &format!(
            "(n=0; while [ ! -e /tmp/enough ]; do n=$((n + 1)); for i in 1 2 3; do {KUBECTL} --request-timeout=5s \
             create configmap beat-$n-$i >/dev/null 2>>/tmp/errors && break; [ $i = 3 ] && echo $n >>/tmp/failed; \
             sleep 0.5; done; sleep 0.2; done; echo $n >/tmp/beats) >/dev/null 2>&1 &"
        ),
    );
    lab.edited("inventory.toml", |t| {
        t.replace("[etcd]\n", "[etcd]\nextra_args = { max-request-bytes = \"2097152\" }\n")
    });
    let (_, steps) = lab.plan();
    println!("   {:?}", lab.changes(&steps));
    applied(lab);
    lab.must("cp1", "touch /tmp/enough");
    lab.until("cp1", "the end of the writer", 20, "test -s /tmp/beats");
    println!("   writes: {}", lab.exec("cp1", "cat /tmp/beats; wc -l </tmp/errors").1.replace('\n', " "));
    lab.must("cp1", "! cat /tmp/failed");
    for node in ["w1", "w2", "w3"] {
        lab.must(node, "tr '\\0' ' ' </proc/$(pidof etcd)/cmdline | grep -e --max-request-bytes=2097152");
    }
}

/// A member that lost all its data is removed and joins again, and then has all data.
fn lost_disk(lab: &Lab) {
    println!("-- lost disk");
    lab.must("w2", &format!("systemctl stop {UNIT}; rm -rf /var/lib/private/provision-etcd/member"));
    let (_, steps) = lab.plan();
    println!("   {:?}", lab.changes(&steps));
    applied(lab);
    let own = "ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 --cacert /etc/provision/etcd/ca.crt \
               --cert /etc/provision/etcd/server.crt --key /etc/provision/etcd/server.key";
    lab.must("w2", &format!("{own} get --consistency=s /registry/configmaps/default/before --keys-only | grep before"));
    lab.must("cp1", &format!("{KUBECTL} get configmap before"));
}

/// An inventory that lacks one of the members is refused, and the error names that member.
fn refused(lab: &Lab) {
    println!("-- refused");
    let fewer = lab.edited("fewer.toml", |t| {
        let third = t.split("\n[[hosts]]").nth(4).unwrap().to_owned();
        t.replace(", \"w3\"]", "]").replace(&format!("\n[[hosts]]{third}"), "")
    });
    let out = lab.provision(&["plan", "-i", &fewer, "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    assert!(stderr(&out).contains("w3"), "{}", stderr(&out));
    print!("{}", stderr(&out));
}

/// A reset host leaves etcd, and the next apply adds it again.
fn reset_and_back(lab: &Lab) {
    println!("-- reset");
    lab.done(&["reset", "--host", "w3", "--confirm", "w3", "-i", &lab.inventory()]);
    lab.lacks(
        "w3",
        "/etc/provision /var/lib/provision /var/lib/private/provision-etcd /var/lib/provision-etcd /usr/local/bin/etcd",
    );
    lab.must("cp1", &format!("{KUBECTL} get configmap before"));
    applied(lab);
}

fn defragmented_stopped_and_started(lab: &Lab) {
    println!("-- defrag, stop and start");
    let inventory = lab.inventory();
    assert_eq!(lab.done(&["etcd", "defrag", "-y", "-i", &inventory]).matches(" before, ").count(), 3);
    lab.done(&["cluster", "stop", "--confirm", lab.name(), "-i", &inventory]);
    lab.must("w1", &format!("! systemctl is-enabled {UNIT} && ! pgrep -x etcd"));
    lab.must("cp1", "! pgrep -x kube-apiserver && ! pgrep -x coredns");
    lab.done(&["cluster", "start", "-y", "-i", &inventory]);
    lab.must("cp1", &format!("{KUBECTL} get configmap before"));
}

/// Two of three members are lost, one of them with its host.
fn restored(lab: &Lab) {
    println!("-- restored");
    let (keys, inventory, bundle) = (super::etcd::Keys::make(), lab.inventory(), lab.bundle());
    let (backup, secret) = (super::etcd::backup_of(lab, &keys, &inventory), keys.secret());
    lab.must("cp1", &format!("{KUBECTL} delete configmap before"));
    let restore = ["etcd", "restore", "-i", &inventory, "-b", &bundle, &backup, "--identity", &secret];
    let restore = [&restore[..], &["--allow-unsigned", "--confirm", lab.name()]].concat();
    super::approver::assert_refused(&lab.provision(&restore), "etcd has a quorum");
    lab.must("w2", &format!("systemctl stop {UNIT}; rm -r /var/lib/private/provision-etcd/member"));
    lab.destroy("w1");
    lab.rebuild("w1");
    lab.done(&restore);
    lab.must("cp1", &format!("{KUBECTL} get configmap before"));
    lab.must("w3", "test -s /var/lib/provision/before-restore-*/etcd/member/snap/db");
    assert_eq!(lab.plan(), (0, vec![]));
}
