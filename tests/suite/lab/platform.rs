//! A platform of charts on a cluster: monitoring, an ingress and an admission webhook. One component is upgraded, the
//! broken upgrade of another one is rolled back, and the third one is removed.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use provision::core::Digest;
use provision::inventory::RULES;
use serde_json::{Value, json};

use super::chart::{Files, Upstream};
use super::harness::{Lab, stderr, stdout, wait_for};
use super::{firewall, gateway};
use crate::support::site::platform_inventory;

/// The images that `platform/images.sh` makes: project, repository, tag and program.
const IMAGES: [(&str, &str, &str, &str); 5] = [
    ("traefik", "traefik", "v3.7", "traefik"),
    ("prometheus", "prometheus", "v3", "prometheus"),
    ("prometheus", "alertmanager", "v0.25.0", "alertmanager"),
    ("prometheus", "node-exporter", "v1.5.0", "node_exporter"),
    ("prometheus", "node-exporter", "v1.9.0", "node_exporter"),
];
/// What Prometheus scrapes on a control plane and a worker, besides Traefik.
const TARGETS: [&str; 8] =
    ["alertmanager", "apiserver", "ingress", "kubelet", "kubelet", "node-exporter", "node-exporter", "prometheus"];
const POD: &str = "run pod --image=docker.io/library/busybox:1.36 --dry-run=server";

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn charts_install_upgrade_and_roll_back() {
    let charts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/lab/platform");
    let upstream = Upstream::with(images(&charts));
    let (mut more, _rules) = platform_inventory();
    // Traefik reads EndpointSlices, which Debian's Kubernetes lacks.
    let has_gateway = std::env::var_os("PROVISION_LAB_DIST").is_some();
    if has_gateway {
        more += &format!("[platform]\ncatalog = \"{}/catalog\"\ningress = \"gateway\"\n", charts.display());
    }
    let lab = Lab::prepare_with("platform", 1, 1, Some(&upstream.inventory_and(&more)));
    drop(upstream);
    lab.is_cut_off();
    lab.applied();
    lab.settled();
    node_metrics(&lab);
    monitoring(&lab);
    rules_are_evaluated(&lab);
    routes(&lab, "shop.example", "good morning");
    routes(&lab, "other.example", "no route for this host name");
    policy(&lab);
    firewall::closes_what_is_not_listed(&lab, || {
        monitoring(&lab);
        routes(&lab, "shop.example", "good morning");
        let (ok, text) = kubectl(&lab, &format!("-n team {POD}"));
        assert!(!ok && text.contains("needs the label owner"), "{text}");
    });
    if has_gateway {
        gateway::is_upgraded_and_checked(&lab);
    }
    one_component_is_upgraded(&lab);
    a_broken_upgrade_is_rolled_back(&lab);
    one_component_is_removed(&lab);
}

/// The files of a registry with the images of the platform.
fn images(scripts: &Path) -> Files {
    let out = Command::new(scripts.join("images.sh")).output().unwrap();
    assert!(out.status.success(), "{}", stderr(&out));
    let dir = stdout(&out);
    let dir = Path::new(dir.trim());
    let mut files = Files::new();
    for (project, name, tag, program) in IMAGES {
        let base = format!("/v2/{project}/{name}");
        let mut blob = |body: Vec<u8>| {
            let (digest, size) = (Digest::of(&body).to_string(), body.len());
            files.insert(format!("{base}/blobs/{digest}"), ("application/octet-stream", body));
            (digest, size)
        };
        let layer = blob(std::fs::read(dir.join(format!("{name}-{tag}.tar.gz"))).unwrap());
        let diff = std::fs::read_to_string(dir.join(format!("{name}-{tag}.diff"))).unwrap();
        let config = json!({
            "architecture": "amd64", "os": "linux", "config": { "Entrypoint": [format!("/bin/{program}")] },
            "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{diff}")] },
        });
        let config = blob(config.to_string().into_bytes());
        let manifest_type = "application/vnd.oci.image.manifest.v1+json";
        let part = |kind: &str, (digest, size): &(String, usize)| {
            let media_type = format!("application/vnd.oci.image.{kind}");
            json!({ "mediaType": media_type, "digest": digest, "size": size })
        };
        let manifest = json!({
            "schemaVersion": 2, "mediaType": manifest_type,
            "config": part("config.v1+json", &config), "layers": [part("layer.v1.tar+gzip", &layer)],
        });
        let manifest = manifest.to_string().into_bytes();
        for reference in [tag.to_owned(), Digest::of(&manifest).to_string()] {
            files.insert(format!("{base}/manifests/{reference}"), (manifest_type, manifest.clone()));
        }
    }
    files
}

pub(super) fn kubectl(lab: &Lab, line: &str) -> (bool, String) {
    lab.exec("cp1", &format!("kubectl --kubeconfig /etc/kubernetes/admin.conf {line}"))
}

/// The answer of a Service of the monitoring, through the API server.
fn ask(lab: &Lab, service: &str, path: &str) -> Result<Value, String> {
    let url = format!("/api/v1/namespaces/monitoring/services/{service}/proxy/api/{path}");
    let (ok, text) = kubectl(lab, &format!("get --raw '{url}'"));
    if !ok {
        return Err(text);
    }
    serde_json::from_str(&text).map_err(|e| format!("{e}: {text}"))
}

/// Waits until a query of Prometheus has this value.
fn wait_for_value(lab: &Lab, query: &str, wanted: &str) {
    wait_for(&format!("the value {wanted} of {query}"), 60, || {
        let said = ask(lab, "prometheus:9090", &format!("v1/query?query={query}"))?;
        let value = said.pointer("/data/result/0/value/1").and_then(Value::as_str);
        if value == Some(wanted) { Ok(()) } else { Err(said.to_string()) }
    });
}

/// The control plane writes its own metrics, with the answers of a real etcd.
fn node_metrics(lab: &Lab) {
    println!("-- metrics of the control plane");
    let write = "systemctl start provision-node-metrics && cd /var/lib/provision/metrics && cat provision_node.prom";
    let text = lab.until("cp1", "its metrics", 30, write);
    for begins in ["provision_etcd_healthy{", "provision_etcd_voters_answering{", "provision_version_info{"] {
        assert!(text.lines().any(|line| line.starts_with(begins) && line.ends_with(" 1")), "{begins}: {text}");
    }
    assert!(
        text.contains("path=\"/etc/kubernetes/pki/apiserver.crt\"") && text.contains("provision_bundle_serial{"),
        "{text}"
    );
    lab.must("cp1", "systemctl is-active provision-node-metrics.timer");
}

/// Prometheus scrapes the cluster and the platform, and its alert arrives.
fn monitoring(lab: &Lab) {
    println!("-- monitoring");
    wait_for("all targets of Prometheus to be up", 60, || {
        let said = ask(lab, "prometheus:9090", "v1/targets?state=active")?;
        let all = said["data"]["activeTargets"].as_array().ok_or("no targets")?;
        // Of pods without this label, like those of CoreDNS, only the health counts.
        let name = |target: &Value| {
            let labels = &target["labels"];
            let name = labels["app"].as_str().or(labels["job"].as_str().filter(|job| *job != "pods"));
            name.map(str::to_owned)
        };
        let mut names: Vec<String> = all.iter().filter_map(name).filter(|name| name != "gateway").collect();
        names.sort_unstable();
        if names == TARGETS && all.iter().all(|t| t["health"] == "up") { Ok(()) } else { Err(format!("{all:#?}")) }
    });
    wait_for_value(lab, "count(node_memory_MemTotal_bytes)", "2");
    wait_for_value(lab, "count(prometheus_build_info%7Bversion=~%223.*%22%7D)", "1");
    wait_for("the alert in Alertmanager", 60, || {
        let alerts = ask(lab, "alertmanager:9093", "v2/alerts")?;
        let named = |alert: &Value| alert["labels"]["alertname"] == "Watchdog" && alert["status"]["state"] == "active";
        if alerts.as_array().is_some_and(|all| all.iter().any(named)) { Ok(()) } else { Err(alerts.to_string()) }
    });
}

/// Prometheus has loaded all rules of provision, and computes the objective of availability from the requests to the API server.
fn rules_are_evaluated(lab: &Lab) {
    wait_for_value(lab, "count(slo:apiserver_requests:rate5m%7Bslo=%22availability%22%7D)", "1");
    let said = ask(lab, "prometheus:9090", "v1/rules").unwrap();
    let groups = said["data"]["groups"].as_array().unwrap().iter().filter(|group| group["name"] != "platform");
    let rules: Vec<&Value> = groups.flat_map(|group| group["rules"].as_array().unwrap()).collect();
    assert_eq!(rules.len(), RULES.iter().map(|(_, text)| text.matches(" expr:").count()).sum::<usize>());
    assert!(rules.iter().all(|rule| rule["health"] != "err"), "{rules:#?}");
}

/// Waits until the ingress answers with this page for a host name, at the address of each node.
fn routes(lab: &Lab, host: &str, wanted: &str) {
    let ask = |node: SocketAddr| -> std::io::Result<String> {
        let limit = Duration::from_secs(5);
        let mut stream = TcpStream::connect_timeout(&node, limit)?;
        stream.set_read_timeout(Some(limit))?;
        stream.write_all(format!("GET / HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes())?;
        let mut said = String::new();
        stream.read_to_string(&mut said)?;
        Ok(said)
    };
    for node in lab.nodes() {
        let address = format!("{}:30080", lab.address(&node)).parse().unwrap();
        wait_for(&format!("the page of {host} at {address}"), 30, || {
            let said = ask(address).map_err(|e| e.to_string())?;
            if said.trim_end().ends_with(wanted) { Ok(()) } else { Err(said) }
        });
    }
}

/// The webhook refuses pods without an owner in the namespaces that require one, and nowhere else.
fn policy(lab: &Lab) {
    println!("-- policy");
    let (ok, text) = kubectl(lab, "create namespace team");
    assert!(ok, "{text}");
    let (ok, text) = kubectl(lab, "label namespace team policy.example/owner=required");
    assert!(ok, "{text}");
    // The namespace has no service account at first.
    wait_for("the refusal of a pod without an owner", 30, || match kubectl(lab, &format!("-n team {POD}")) {
        (false, text) if text.contains("needs the label owner") => Ok(()),
        (ok, text) => Err(format!("{ok}: {text}")),
    });
    for line in [format!("-n team {POD} --labels=owner=ann"), format!("-n kube-system {POD}")] {
        let (ok, text) = kubectl(lab, &line);
        assert!(ok, "{line}: {text}");
    }
}

fn upgraded(inventory: &str) -> String {
    inventory.replace("node-exporter:v1.5.0", "node-exporter:v1.9.0")
}

/// The running pods, without those that the upgrade replaces.
fn others(lab: &Lab) -> Vec<String> {
    let columns = "custom-columns=NAMESPACE:.metadata.namespace,NAME:.metadata.name";
    let (ok, text) =
        kubectl(lab, &format!("get pods -A --no-headers --field-selector status.phase=Running -o {columns}"));
    assert!(ok, "{text}");
    let replaced = ["node-exporter-", "provision-verify"];
    text.lines().filter(|line| !replaced.iter().any(|name| line.contains(name))).map(str::to_owned).collect()
}

fn one_component_is_upgraded(lab: &Lab) {
    println!("-- upgrade of one component");
    let inventory = lab.edited("upgraded.toml", upgraded);
    let both = ["-i", &inventory, "-b", &lab.bundle()];
    let plan = lab.done(&[&["plan", "--format", "json"][..], &both].concat());
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let changes = lab.changes(plan["steps"].as_array().unwrap());
    assert!(
        !changes.is_empty() && changes.iter().all(|id| id.ends_with("release-monitoring.monitoring")),
        "{changes:?}"
    );
    let before = others(lab);
    lab.done(&[&["apply", "-y"][..], &both].concat());
    wait_for_value(lab, "count(node_exporter_build_info%7Bversion=%221.9.0%22%7D)", "2");
    assert_eq!(before, others(lab));
}

/// The image of the new ingress ends at once. The old one serves until helm has rolled the release back, and after that.
fn a_broken_upgrade_is_rolled_back(lab: &Lab) {
    println!("-- broken upgrade");
    let wrong = "nodePort = 30080\nimage = \"docker.io/library/busybox:1.36\"";
    let inventory = lab.edited("broken.toml", |t| {
        upgraded(t).replace("nodePort = 30080", wrong).replace("timeout_s = 60", "timeout_s = 30")
    });
    let out = lab.provision(&["apply", "-y", "-i", &inventory, "-b", &lab.bundle()]);
    let said = stderr(&out);
    assert_eq!(out.status.code(), Some(1), "{}{said}", stdout(&out));
    assert!(said.contains("upgrade release ingress: helm rolled it back"), "{said}");
    assert!(said.lines().any(|line| line.contains("ingress-") && line.contains("BackOff")), "{said}");
    routes(lab, "shop.example", "good morning");
}

/// A component that is no longer in the inventory is reported and not changed. `chart remove` names its data and removes it.
fn one_component_is_removed(lab: &Lab) {
    println!("-- removal of one component");
    let inventory = lab.edited("removed.toml", |t| {
        let mut all: toml::Table = upgraded(t).parse().unwrap();
        all["charts"].as_array_mut().unwrap().retain(|chart| chart["name"].as_str() != Some("policy"));
        toml::to_string(&all).unwrap()
    });
    let both = ["-i", &inventory, "-b", &lab.bundle()];
    lab.done(&[&["apply", "-y"][..], &both].concat());
    let plan = || {
        let out = lab.provision(&[&["plan", "--detailed-exitcode"][..], &both].concat());
        assert_eq!(out.status.code(), Some(0), "{}{}", stdout(&out), stderr(&out));
        stdout(&out) + &stderr(&out)
    };
    let left = "release policy/policy of provision is not in the inventory any more";
    let said = plan();
    assert!(said.contains(left), "{said}");
    let remove = ["chart", "remove", "policy/policy", "-i", &inventory];
    let listed = ["chart", "remove", "policy/policy", "-i", &lab.inventory(), "--confirm", "policy/policy"];
    for refused in [&listed[..], &[&remove[..], &["--confirm", "policy"]].concat()] {
        assert_eq!(lab.provision(refused).status.code(), Some(5), "{refused:?}");
    }
    let saved = lab.file("removal.json");
    let said = lab.done(&[&remove[..], &["--save-plan", &saved]].concat());
    let named = ["DELETES: the definition rules.policy.example", "keeps: the Secret policy/decisions"];
    assert!(named.iter().all(|line| said.contains(line)), "{said}");
    let exists = || ["get crd rules.policy.example", "-n policy get secret decisions"].map(|line| kubectl(lab, line).0);
    assert_eq!(exists(), [true, true]);
    lab.done(&[&remove[..], &["--plan", &saved]].concat());
    assert_eq!(exists(), [false, true]);
    assert!(lab.done(&remove).starts_with("no changes"));
    let said = plan();
    assert!(!said.contains(left), "{said}");
    let (ok, text) = kubectl(lab, &format!("-n team {POD}"));
    assert!(ok, "the webhook still refuses pods: {text}");
    let said = lab.done(&[&["apply", "-y"][..], &both].concat());
    assert!(said.ends_with("no changes\n"), "{said}");
}
