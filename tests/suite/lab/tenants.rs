//! The applications and extensions that other teams put into a cluster.

pub mod fates;
mod harm;
pub mod ordinary;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::harness::Lab;
use super::load::kubectl;
use super::release;
use super::shape::Shape;

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf";
/// The first minor version with ValidatingAdmissionPolicy.
const POLICIES_SINCE: u32 = 30;

fn create(lab: &Lab, objects: &str) {
    kubectl(lab, &format!("create --validate=false -f - <<'EOF'\n{objects}\nEOF"));
}

/// Gives the test pods the label that the policy requires, in the inventories of both versions.
pub fn add_label(lab: &Lab) {
    let [_, next] = release::upgrade();
    for path in [lab.inventory(), lab.file(&format!("{next}/inventory.toml"))] {
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(path, text + "\n[verify.labels]\nowner = \"platform\"\n").unwrap();
    }
}

/// Creates a webhook, a policy, a dead API service, 1,000 idle pods, and the applications of `shop.yaml`. The members of the
/// quorum have local volumes on these nodes.
pub fn arrive(lab: &Lab, quorum: [&str; 3]) {
    println!("-- tenants");
    if release::minor(lab) >= POLICIES_SINCE {
        create(lab, include_str!("tenants/required-label.yaml"));
    }
    create(lab, include_str!("tenants/dead-api-service.yaml"));
    kubectl(lab, "create namespace idle");
    kubectl(lab, "create namespace shop");
    start_webhook(lab);

    create(lab, &quorum.map(local_volume).concat());
    // A pod that the scheduler has seen with an unbound claim may wait five minutes for its next attempt.
    create(lab, &[0, 1, 2].map(claim_of_quorum).concat());
    lab.until("cp1", "the claims", 90, &format!("[ $({KUBECTL} -n shop get pvc | grep -c ' Bound ') = 3 ]"));
    let shop = include_str!("tenants/shop.yaml").replace("@node@", Shape::of(lab).workload_hosts()[0]);
    create(lab, &release::objects(&shop, release::minor(lab)));

    let idle = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "namespace": "idle", "generateName": "idle-" },
        "spec": { "schedulerName": "none", "automountServiceAccountToken": false, "containers": [{ "name": "a", "image": "a" }] },
    });
    lab.must("cp1", &format!("yes '{idle}' | head -n 1000 | {KUBECTL} create --validate=false -f - >/dev/null"));
    serve(lab);
}

fn start_webhook(lab: &Lab) {
    let made = rcgen::generate_simple_self_signed(["webhook.default.svc".to_owned()]).unwrap();
    let inventory: toml::Table = std::fs::read_to_string(lab.inventory()).unwrap().parse().unwrap();
    let objects = release::objects(include_str!("tenants/webhook.yaml"), release::minor(lab))
        .replace("@server@", &STANDARD.encode(made.cert.pem() + &made.signing_key.serialize_pem()))
        .replace("@ca@", &STANDARD.encode(made.cert.pem()))
        .replace("@image@", inventory["endpoint"]["image"].as_str().unwrap());

    create(lab, &objects);
    kubectl(lab, "rollout status deployment/webhook --timeout=200s");
}

fn local_volume(node: &str) -> String {
    let term = json!({ "matchExpressions": [{ "key": "kubernetes.io/hostname", "operator": "In", "values": [node] }] });
    let spec = json!({
        "capacity": { "storage": "1Mi" }, "accessModes": ["ReadWriteOnce"], "local": { "path": "/srv" },
        "nodeAffinity": { "required": { "nodeSelectorTerms": [term] } },
    });
    json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": node }, "spec": spec }).to_string()
}

fn claim_of_quorum(ordinal: u8) -> String {
    let metadata =
        json!({ "name": format!("data-quorum-{ordinal}"), "namespace": "shop", "labels": { "app": "quorum" } });
    let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Mi" } } });
    json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec }).to_string()
}

/// Waits until the applications that can work have all their pods.
pub fn serve(lab: &Lab) {
    let ready = "-n shop get statefulset/quorum deployment/operator -o 'jsonpath={.items[*].status.readyReplicas}'";
    lab.until("cp1", "the applications of the tenant", 90, &format!("{KUBECTL} {ready} | grep -x '3 1'"));
}
