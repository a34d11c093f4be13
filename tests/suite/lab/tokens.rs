//! The key of service accounts is rotated while a client writes and watches.

use super::harness::{Lab, stderr, stdout, wait_for};
use super::load::kubectl;
use super::watcher::Watcher;

const OBJECTS: &str = r#"
apiVersion: v1
kind: Secret
metadata: { name: ci, annotations: { kubernetes.io/service-account.name: default } }
type: kubernetes.io/service-account-token
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: app }
spec:
  selector: { matchLabels: { app: app } }
  template:
    metadata: { labels: { app: app } }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: app, image: "docker.io/library/busybox:1.36", command: [sleep, "86400"] }]
"#;

/// The tokens of the pod and of the Secret.
fn tokens(lab: &Lab) -> [String; 2] {
    kubectl(lab, "-n shop rollout status deploy/app --timeout=300s");
    [
        "exec deploy/app -- cat /var/run/secrets/kubernetes.io/serviceaccount/token",
        "get secret ci -o 'jsonpath={.data.token}' | base64 -d",
    ]
    .map(|line| {
        let line = format!("kubectl --kubeconfig /etc/kubernetes/admin.conf -n shop {line} | grep ^ey");
        lab.until("cp1", "a token", 60, &format!("{{ {line}; }} 2>/dev/null")).trim().to_owned()
    })
}

/// Checks that every API server accepts the token, or that every one refuses it.
fn is_accepted(lab: &Lab, token: &str, wanted: bool) {
    for plane in ["cp1", "cp2", "cp3"] {
        let server =
            format!("-s https://{}:6443 --certificate-authority /etc/kubernetes/pki/ca.crt", lab.address(plane));
        let accepted = wait_for(&format!("an answer of {plane}"), 120, || {
            match lab.exec("cp1", &format!("kubectl --kubeconfig /dev/null {server} --token {token} get --raw /api")) {
                (true, _) => Ok(true),
                (_, said) if said.contains("must be logged in") => Ok(false),
                (_, said) => Err(said),
            }
        });
        assert_eq!(accepted, wanted, "{plane}");
    }
}

/// Returns the tokens and the key that were in use.
pub fn key_is_rotated(lab: &Lab) -> Vec<String> {
    println!("-- certs rotate-service-account-key");
    kubectl(lab, "create namespace shop");
    lab.until(
        "cp1",
        "the account",
        60,
        "kubectl --kubeconfig /etc/kubernetes/admin.conf -n shop get serviceaccount default",
    );
    kubectl(lab, &format!("-n shop apply -f - <<'EOF'{OBJECTS}EOF"));
    let old = tokens(lab);
    let inventory = lab.inventory();
    let command = ["certs", "rotate-service-account-key", "-i", &inventory, "--confirm", "secrets"];
    let watcher = Watcher::start(lab);
    let begun = std::time::Instant::now();
    lab.done(&[&command[..], &["--until", "trust"]].concat());
    let dir = "/etc/kubernetes/pki/rotation-service-account-key";
    lab.killed_at(&command, "cp1", "the switch of the first control plane", &format!("grep switch {dir}/reached"));
    old.iter().for_each(|token| is_accepted(lab, token, true));
    let out = lab.provision(&["plan", "-i", &inventory, "-b", &lab.bundle()]);
    assert!(out.status.code() == Some(5) && stderr(&out).contains("rotate-service-account-key"), "{}", stderr(&out));

    let out = lab.provision(&command);
    let said = stderr(&out);
    assert_eq!(out.status.code(), Some(5), "{}{said}", stdout(&out));
    assert!(said.contains("shop/deployment/app") && said.contains("shop/secret/ci"), "{said}");
    assert!(!said.contains("kube-system/"), "{said}");
    old.iter().for_each(|token| is_accepted(lab, token, true));

    lab.done(&[&command[..], &["--workloads", "restart"]].concat());
    watcher.end();
    println!("   rotated in {} s", begun.elapsed().as_secs());
    let new = tokens(lab);
    old.iter().for_each(|token| is_accepted(lab, token, false));
    new.iter().for_each(|token| is_accepted(lab, token, true));
    // The controllers have tokens of the new key.
    kubectl(lab, "-n shop rollout restart deploy/app");
    kubectl(lab, "-n shop rollout status deploy/app --timeout=300s");
    assert!(lab.applied().ends_with("no changes\n"));
    lab.lacks("cp1", dir);
    let key = lab.exec("cp1", "sed -n 3p /etc/kubernetes/pki/sa.key");
    assert!(key.0, "{}", key.1);
    old.into_iter().chain(new).chain([key.1.trim().to_owned()]).collect()
}
