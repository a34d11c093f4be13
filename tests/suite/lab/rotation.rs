//! The CA of a real cluster is rotated, and the key of its Secrets.

use super::approver::assert_refused;
use super::etcd::SECRETS_KEY;
use super::harness::{Lab, stderr, stdout};
use super::load::kubectl;
use super::watcher::Watcher;

/// Rotates the cluster's CA while a client writes and watches. The kubeconfig of the client is replaced twice, like
/// those of people. In between, the command is killed, and other changes are refused.
pub fn another_ca(lab: &Lab) {
    println!("-- certs rotate-ca");
    let inventory = lab.inventory();
    let both = ["-i", &inventory, "-b", &lab.bundle()];
    let command = ["certs", "rotate-ca", "-i", &inventory, "--confirm", "ca"];
    let through = |more: &[&str]| lab.done(&[&command[..], more].concat());
    let authority = |node: &str| lab.exec(node, "cat /etc/kubernetes/pki/ca.crt").1;
    let old = authority("cp1");
    lab.must("cp1", "cp /etc/kubernetes/admin.conf /run/old.conf");
    let out = lab.provision(&["certs", "rotate-ca", "-i", &inventory, "--confirm", "wrong"]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    let watcher = Watcher::start(lab);
    let begun = std::time::Instant::now();
    through(&["--until", "trust"]);
    for node in lab.nodes() {
        let now = authority(&node);
        assert!(now.starts_with(old.trim()) && now.matches("BEGIN").count() == 2, "{node}: {now}");
    }
    for verb in ["plan", "apply"] {
        let out = lab.provision(&[&[verb][..], &both].concat());
        assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
        assert!(stderr(&out).contains("rotate-ca"), "{}", stderr(&out));
    }
    let out = lab.provision(&["etcd", "snapshot", "-i", &inventory, "-o", &lab.file("backups")]);
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    // The command is killed when half of the control planes have switched.
    let switched = "grep switch /etc/kubernetes/pki/rotation-kubernetes/reached";
    let switch = [&command[..], &["--until", "switch"]].concat();
    lab.killed_at(&switch, "cp1", "the switch of the first control plane", switched);
    through(&["--until", "switch"]);
    through(&[]);
    watcher.end();
    println!("   rotated in {} s", begun.elapsed().as_secs());
    let new = authority("cp1");
    assert!(new.matches("BEGIN").count() == 1 && new != old, "{new}");
    for node in lab.nodes() {
        assert_eq!(authority(&node), new, "{node}");
        lab.lacks(&node, "/etc/kubernetes/pki/rotation-*");
    }
    // A client that trusts only the old CA cannot connect, and a client certificate of the old CA is not accepted.
    let with_old = "kubectl --kubeconfig /run/old.conf --request-timeout=20s get --raw /api/v1/namespaces";
    lab.fails("cp1", with_old, "certificate signed by unknown authority");
    lab.fails("cp1", &format!("{with_old} --insecure-skip-tls-verify"), "You must be logged in to the server");
    lab.must("cp1", "k='kubectl --kubeconfig /etc/kubernetes/admin.conf'; [ \"$($k -n kube-system get configmap extension-apiserver-authentication -o 'jsonpath={.data.client-ca-file}' | grep -c BEGIN)\" = 1 ]");
    lab.done(&["certs", "check", "-i", &inventory]);
    assert!(lab.applied().ends_with("no changes\n"));
    // A host joins with the current CA of the cluster.
    lab.done(&["reset", "--no-drain", "-i", &inventory, "--host", "w1", "--confirm", "w1"]);
    lab.applied();
    assert_eq!(authority("w1"), new);
    lab.settled();
}

/// Replaces the key that encrypts Secrets in etcd while a client writes and watches. The command is killed when the first
/// API server encrypts with the new key and the others still with the old one.
pub fn another_key(lab: &Lab) {
    println!("-- certs rotate-encryption-key");
    let inventory = lab.inventory();
    let command = ["certs", "rotate-encryption-key", "-i", &inventory, "--confirm", "ca"];
    let kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf";
    lab.must("cp1", &format!("{kubectl} create secret generic kept --from-literal=word=visible"));
    // The start of the value in etcd, up to the name of the key.
    let stored = |name: &str| {
        let line = format!(
            "p=/etc/kubernetes/pki/etcd; ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 --cacert $p/ca.crt \
             --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key get /registry/secrets/default/{name} \
             --print-value-only | head -c 60 | tr -c '[:print:]' ' '"
        );
        lab.exec("cp1", &line).1
    };
    assert!(stored("kept").starts_with("k8s:enc:secretbox:v1:lab:"), "{}", stored("kept"));
    // Every API server reads the Secret: that of a host, not the one behind the endpoint.
    let readable = |name: &str| {
        for plane in ["cp1", "cp2", "cp3"] {
            let server = format!("--server https://{}:6443", lab.address(plane));
            let read =
                format!("{kubectl} {server} get secret {name} -o 'jsonpath={{.data.word}}' | grep -x dmlzaWJsZQ==");
            lab.until("cp1", &format!("{plane} to read the Secret {name}"), 60, &read);
        }
    };
    let watcher = Watcher::start(lab);
    let begun = std::time::Instant::now();
    let dir = "/etc/kubernetes/pki/rotation-encryption-key";
    let switched = format!(
        "for f in /etc/provision/files/*; do cmp -s \"$f\" {dir}/new-old && grep -q \"${{f##*/}}\" /etc/kubernetes/manifests/kube-apiserver.yaml && found=1; done; [ \"$found\" ]"
    );
    lab.killed_at(&command, "cp1", "the new key of the first control plane", &switched);
    lab.until("cp1", "the API server to answer", 120, &format!("{kubectl} get --raw /readyz"));
    lab.must("cp1", &format!("{kubectl} create secret generic between --from-literal=word=visible"));
    readable("kept");
    readable("between");
    let out = lab.provision(&["plan", "-i", &inventory, "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("rotate-encryption-key"), "{}", stderr(&out));
    lab.done(&command);
    watcher.end();
    println!("   rotated in {} s", begun.elapsed().as_secs());
    for name in ["kept", "between"] {
        readable(name);
        let value = stored(name);
        assert!(value.starts_with("k8s:enc:secretbox:v1:key-2") && !value.contains("visible"), "{value}");
    }
    for plane in ["cp1", "cp2", "cp3"] {
        lab.lacks(plane, dir);
        lab.must(plane, &format!("! grep -rqF {SECRETS_KEY} /etc/kubernetes /etc/provision /var/lib/provision"));
    }
    // The journals do not contain the new key, and the file beside the inventory does.
    let (_, secret) = lab.exec("cp1", "sed -n 's/^ *secret: //p' /etc/provision/files/* | head -n 1");
    assert!(secret.trim().len() == 44, "the file of the API server has no key in base64");
    for path in lab.journals() {
        assert!(!std::fs::read_to_string(&path).unwrap().contains(secret.trim()), "{}", path.display());
    }
    assert!(lab.applied().ends_with("no changes\n"));
    lab.settled();
}

/// A client of one API server waits longer after each restart before it resumes its watches.
pub fn keys_are_rotated_in_quick_succession(lab: &Lab) {
    let watcher = Watcher::start(lab);
    for _ in 0..2 {
        lab.done(&["certs", "rotate-encryption-key", "-i", &lab.inventory(), "--confirm", lab.name()]);
    }
    watcher.end();
}

/// The switch is refused while the API reports the dead w2 as Ready. Then w2 is cordoned before the workload restarts.
pub fn beside_a_dead_worker(lab: &Lab) {
    lab.applied();
    kubectl(lab, "cordon w2");
    kubectl(
        lab,
        "create deployment app --image=docker.io/library/busybox:1.36 --replicas=2 -- sh -c 'trap exit TERM; while sleep 1; do :; done'",
    );
    kubectl(lab, "rollout status deployment/app --timeout=120s");
    kubectl(lab, "uncordon w2");
    lab.power_off("w2");
    let rotate = ["certs", "rotate-ca", "-i", &lab.inventory(), "--confirm", lab.name()];
    let switch = [&rotate[..], &["--skip-unreachable", "--until", "switch", "--workloads", "restart"]].concat();
    assert_refused(&lab.provision(&switch), "w2 would lose the API at the switch");
    kubectl(lab, "wait node/w2 --for=condition=Ready=Unknown --timeout=180s");
    lab.done(&switch);
    assert_eq!(kubectl(lab, "get node w2 -o jsonpath={.spec.unschedulable}"), "true");
    let places = kubectl(lab, "get pods -l app=app -o 'jsonpath={.items[*].spec.nodeName}'");
    assert!(places.contains("w1") && !places.contains("w2"), "{places}");
    let status = stdout(&lab.provision(&["status", "-i", &lab.inventory()]));
    print!("{status}");
    assert!(status.lines().take(3).any(|line| line.contains("rotate-ca")), "{status}");
    lab.power_on("w2");
    lab.applied();
    lab.done(&rotate);
    assert_eq!(kubectl(lab, "get node w2 -o jsonpath={.spec.unschedulable}"), "");
    lab.settled();
}
