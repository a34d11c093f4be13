//! A full quota of etcd is repaired, and the cluster is stopped, loses its power, and starts with expired certificates.

use std::process::Command;

use super::harness::{Lab, stderr, stdout, wait_for};
use super::load::kubectl;

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf";
const QUOTA: u64 = 32 << 20;

/// The first pod needs more than the default grace period to end. The second one ends on no signal.
const PODS: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: slow}
spec:
  terminationGracePeriodSeconds: 120
  containers:
  - {name: c, image: "docker.io/library/busybox:1.36", imagePullPolicy: Never,
     command: [/bin/sh, -c, "trap 'sleep 33; echo saved my data; exit' TERM; while :; do sleep 1; done"]}
---
apiVersion: v1
kind: Pod
metadata: {name: deaf}
spec:
  terminationGracePeriodSeconds: 2
  containers:
  - {name: c, image: "docker.io/library/busybox:1.36", imagePullPolicy: Never, command: [/bin/sleep, "9999"]}
"#;

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn full_quota_is_repaired_and_a_stopped_cluster_starts() {
    let lab = Lab::prepare("care", 3, 1);
    let quota = format!("[etcd]\nextra_args = {{ quota-backend-bytes = \"{QUOTA}\" }}\n");
    lab.edited("inventory.toml", |text| text.replace("[etcd]\n", &quota));
    lab.applied();
    lab.must("cp1", &format!("{KUBECTL} create -f - <<'EOF'\n{PODS}\nEOF"));
    kubectl(&lab, "wait --for=condition=Ready pod/slow pod/deaf --timeout=120s");
    full_quota_is_repaired(&lab);
    let pods = || kubectl(&lab, "get pods -o jsonpath={..metadata.uid}");
    let before = pods();
    stops(&lab);
    starts_with_expired_certificates(&lab);
    assert_eq!(pods(), before, "a pod was deleted");
    lab.until("w1", "the pods to run again", 120, "pgrep -f 'sleep 999[9]' && pgrep -f 'saved my dat[a]'");
    lab.settled();
}

fn status(lab: &Lab) -> (Option<i32>, serde_json::Value) {
    let out = lab.provision(&["status", "--format", "json", "-i", &lab.inventory()]);
    (out.status.code(), serde_json::from_str(&stdout(&out)).unwrap())
}

fn full_quota_is_repaired(lab: &Lab) {
    println!("-- a full quota");
    let fill = format!(
        "{KUBECTL} create namespace fill; head -c 900000 /dev/urandom >/run/fill; \
         for n in $(seq 60); do {KUBECTL} -n fill create secret generic s$n --from-file=/run/fill || break; done"
    );
    let said = lab.exec("cp1", &fill).1;
    assert!(said.contains("database space exceeded"), "{said}");
    let (code, full) = status(lab);
    let space = &full["etcd_space"];
    assert!(code == Some(1) && space["alarms"][0] == "NOSPACE" && space["quota_bytes"] == QUOTA, "{full:#}");
    kubectl(lab, "-n fill delete secrets --all --wait=false");
    lab.fails("cp1", &format!("{KUBECTL} create configmap after"), "database space exceeded");
    let (inventory, saved) = (lab.inventory(), lab.file("defrag.json"));
    lab.done(&["etcd", "defrag", "-i", &inventory, "--save-plan", &saved]);
    let said = lab.done(&["etcd", "defrag", "-i", &inventory, "--plan", &saved]);
    assert!(said.contains("NOSPACE is disarmed"), "{said}");
    kubectl(lab, "create configmap after");
    let space = status(lab).1["etcd_space"].clone();
    assert!(space["alarms"] == serde_json::json!([]) && space["bytes"].as_u64().unwrap() < QUOTA / 3, "{space:#}");
}

fn stops(lab: &Lab) {
    println!("-- cluster stop");
    let inventory = lab.inventory();
    let stop = ["cluster", "stop", "-i", &inventory, "--confirm", "care", "--power-off"];
    lab.killed_at(&stop, "cp1", "a kubelet that is off", "! systemctl is-enabled kubelet");
    let out = lab.apply();
    assert!(out.status.code() == Some(5) && stderr(&out).contains("provision cluster start"), "{}", stderr(&out));
    // A command of the killed run may still run on a host.
    let said = wait_for("the stop", 60, || {
        let out = lab.provision(&stop);
        assert!(matches!(out.status.code(), Some(0 | 5)), "{}", stderr(&out));
        if out.status.success() { Ok(stderr(&out)) } else { Err(stderr(&out)) }
    });
    assert!(said.contains("default/deaf") && !said.contains("default/slow"), "{said}");
    lab.must("cp1", "! pgrep -x etcd && ! pgrep -x kube-apiserver");
    for node in lab.nodes() {
        wait_for(&format!("{node} to power off"), 120, || if lab.runs(&node) { Err("it runs".into()) } else { Ok(()) });
    }
    lab.nodes().iter().for_each(|node| lab.power_on(node));
    lab.must("cp1", "test -s /var/lib/provision/snapshots/before-stop.db");
    lab.must("w1", "grep -r 'saved my data' /var/log/pods/default_slow_*");
    let (code, stopped) = status(lab);
    assert!(code == Some(1) && stopped["stopped"] == true, "{stopped:#}");
    lab.nodes().iter().for_each(|node| lab.must(node, "! systemctl is-active kubelet && ! pgrep -x etcd"));
}

fn starts_with_expired_certificates(lab: &Lab) {
    println!("-- cluster start");
    let root = |node: &str| format!("/proc/{}/root", lab.pid(node));
    for node in lab.nodes() {
        let args =
            ["-c", include_str!("../../lab/expire.sh"), "bash", &root(&node), &(root("cp1") + "/etc/kubernetes/pki")];
        let out = Command::new("bash").args(args).output().unwrap();
        assert!(out.status.success(), "{}", stderr(&out));
    }
    let said = lab.done(&["cluster", "start", "-y", "-i", &lab.inventory()]);
    assert!(said.contains("expired certificates were renewed on cp") && said.contains("w1"), "{said}");
    lab.done(&["status", "-i", &lab.inventory()]);
    kubectl(lab, "get configmap after");
}
