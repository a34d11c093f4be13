//! A component with the faults of real operators: a container that never starts, a hook that refuses the rollback, a
//! webhook that answers late, and a custom resource that becomes ready after helm has ended.

use serde_json::json;

use super::harness::{Lab, stderr, stdout};
use super::network::{changed, must, table};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf";

/// An inventory with the component, whose pod runs this program.
fn with_store(lab: &Lab, shell: &str) -> String {
    let line = table(&format!("other = {{ name = \"store\", shell = \"{shell}\" }}"));
    changed(lab, "store.toml", |all| all["platform"].as_table_mut().unwrap().extend(line.clone()))
}

fn status(lab: &Lab, inventory: &str, code: i32, wanted: &str) {
    let out = lab.provision(&["status", "-v", "-i", inventory]);
    let said = stdout(&out);
    assert!(out.status.code() == Some(code) && said.contains(wanted), "{said}{}", stderr(&out));
}

pub(super) fn component_recovers_from_its_faults(lab: &Lab) {
    println!("-- a container that never starts, and a hook that refuses the rollback");
    let inventory = with_store(lab, "/bin/missing");
    let out = lab.provision(&["apply", "-y", "-i", &inventory, "-b", &lab.bundle()]);
    let said = stderr(&out);
    assert_eq!(out.status.code(), Some(1), "{}{said}", stdout(&out));
    for wanted in ["waiting: Deployment store has 0 of 1 pods ready", "the wait was ended early", "/bin/missing"] {
        assert!(said.contains(wanted), "{wanted}: {said}");
    }
    status(lab, &inventory, 1, "x store/store: release store is uninstalling");
    let labels = must(lab, "get namespace store --show-labels");
    assert!(labels.contains("pod-security.kubernetes.io/warn=baseline"), "{labels}");

    println!("-- a late webhook and a late custom resource");
    let webhook = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": { "name": "late" },
        "webhooks": [{
            "name": "late.store.example", "admissionReviewVersions": ["v1"], "sideEffects": "None", "timeoutSeconds": 2,
            "rules": [{ "apiGroups": ["store.example"], "apiVersions": ["*"], "resources": ["*"], "operations": ["CREATE"] }],
            "clientConfig": { "service": { "name": "late", "namespace": "store" } },
        }],
    });
    lab.must("cp1", &format!("echo '{webhook}' | {KUBECTL} create -f -"));
    let inventory = with_store(lab, "/bin/sh");
    let apply = ["apply", "-y", "-i", &inventory, "-b", &lab.bundle()];
    std::thread::scope(|scope| {
        let applying = scope.spawn(|| lab.done(&apply));
        let refused = format!("{KUBECTL} get --raw /metrics | grep 'webhook_rejection_count.*late.store.example'");
        lab.until("cp1", "a refusal by the webhook", 120, &refused);
        must(lab, "delete validatingwebhookconfiguration late");
        let deployed = format!("{KUBECTL} -n store get secret -l name=store-objects,status=deployed -o name | grep .");
        lab.until("cp1", "the release of the objects", 60, &deployed);
        status(lab, &inventory, 1, "x store/store: stores.store.example/main is not ready: no status");
        assert!(!applying.is_finished());
        must(lab, r#"-n store patch store main --type=merge -p '{"status":{"phase":"Ready"}}'"#);
        assert!(applying.join().unwrap().contains("wait until store is ready"));
    });
    status(lab, &inventory, 0, "  store/store: healthy");
    assert!(lab.done(&apply).ends_with("no changes\n"));
}

pub(super) fn reset_removes_what_the_pod_network_left(lab: &Lab) {
    println!("-- reset");
    let file = "/etc/cni/net.d/10-network.conflist";
    lab.must("w1", &format!("test -e {file} && ip route show proto 77 | grep via"));
    lab.done(&["reset", "--no-drain", "--host", "w1", "--confirm", "w1", "-i", &lab.inventory()]);
    lab.must("w1", &format!("test ! -e {file} && routes=$(ip route show proto 77) && test -z \"$routes\""));
}
