//! The structure of the answers of real programs, without the names, addresses and times of a cluster, and the fields
//! that the product reads. The cluster in memory and the lab are both compared with the recordings in this way.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use provision::cluster::kubeadm::{self, ClusterSettings, Members};
use provision::cluster::state::{cluster_status, control_plane_health, node_state, upgrade_state};
use provision::host::Answer;
use serde_json::{Value, json};

/// The fields that private parsers read: src/cluster/state/control_plane/static_pods.rs, src/cluster/state/network/dns.rs, src/ops/etcd/backup/snapshot.rs.
const NAMED: [&str; 19] = [
    "now",
    "healthz",
    "manifest.kube-apiserver",
    "pods.items[].metadata.name: text",
    "pods.items[].metadata.annotations",
    "pods.items[].spec.containers[].name: text",
    "pods.items[].status.containerStatuses[].name: text",
    "pods.items[].status.containerStatuses[].ready: bool",
    "pods.items[].status.containerStatuses[].state.running.startedAt: text",
    ".items[].kind: text",
    ".items[].metadata.name: text",
    ".items[].metadata.creationTimestamp: text",
    ".items[].spec.nodeName: text",
    ".items[].spec.template.spec.nodeSelector",
    ".items[].spec.template.spec.tolerations[].key: text",
    ".items[].spec.template.spec.tolerations[].operator: text",
    ".items[].spec.template.spec.tolerations[].effect: text",
    ".revision: number",
    ".totalKey: number",
];

/// Fields that some clusters lack: those that were never upgraded, and those without CoreDNS.
const OF_SOME_CLUSTERS: [&str; 2] = [".mark: text", ".coredns: text"];

/// The version and the directory of every recording, the oldest first.
pub fn recordings() -> Vec<(String, PathBuf)> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/recorded");
    let entries = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).filter(|p| p.is_dir());
    let mut all: Vec<_> = entries.map(|p| (p.file_name().unwrap().to_str().unwrap().to_owned(), p)).collect();
    all.sort();
    all
}

/// The recording of this version, or of the nearest one.
pub fn nearest(version: &str) -> (String, PathBuf) {
    let numbers = |version: &str| -> Vec<u32> {
        version.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok()).collect()
    };
    let distance = |(recorded, _): &(String, PathBuf)| -> Vec<u32> {
        numbers(recorded).into_iter().zip(numbers(version)).map(|(a, b)| a.abs_diff(b)).collect()
    };
    recordings().into_iter().min_by_key(distance).unwrap()
}

/// The fields of a value by path, with their types. Fields below labels and annotations are omitted, because they
/// differ between clusters.
fn fields(at: &str, value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(_)
            if ["labels", "annotations", "matchLabels", "nodeSelector"].iter().any(|k| at.ends_with(k)) =>
        {
            found.insert(at.to_owned());
        }
        Value::Object(map) => map.iter().for_each(|(key, value)| fields(&format!("{at}.{key}"), value, found)),
        Value::Array(all) => all.iter().for_each(|value| fields(&format!("{at}[]"), value, found)),
        Value::Null => {}
        Value::Bool(_) => drop(found.insert(format!("{at}: bool"))),
        Value::Number(_) => drop(found.insert(format!("{at}: number"))),
        Value::String(_) => drop(found.insert(format!("{at}: text"))),
    }
}

/// The structure of an answer: JSON as a whole, or for each line JSON, `key=value` or words.
pub fn shape_of(text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    if let Ok(value) = serde_json::from_str::<Value>(text) {
        fields("", &value, &mut found);
        return found;
    }
    for line in text.lines().filter(|l| !l.is_empty()) {
        let (key, value) = line.split_once('=').filter(|(k, _)| !k.contains(['{', ' '])).unwrap_or(("", line));
        match serde_json::from_str::<Value>(value) {
            Ok(value @ (Value::Object(_) | Value::Array(_))) => fields(key, &value, &mut found),
            _ => drop(found.insert(key.to_owned())),
        }
    }
    found
}

/// Removes fields for which a parser found no value: `None`, and defaults.
fn without_defaults(value: Value) -> Value {
    let defaults = [json!(null), json!(false), json!(0), json!(""), json!([]), json!({})];
    match value {
        Value::Object(map) => {
            let found = map.into_iter().filter(|(_, value)| !defaults.contains(value));
            found.map(|(key, value)| (key, without_defaults(value))).collect()
        }
        Value::Array(all) => all.into_iter().map(without_defaults).collect(),
        other => other,
    }
}

/// The structure of what the product's own parsers read from an answer.
fn reading(name: &str, text: &str) -> BTreeSet<String> {
    let answer = Answer::Shell { code: 0, stdout: text.to_owned(), stderr: String::new() };
    let read: Value = match name {
        "cluster-settings" => {
            let ClusterSettings { cluster, kubelet, proxy } = ClusterSettings::read(text);
            json!({ "cluster": cluster.is_some(), "kubelet": kubelet.is_some(), "proxy": proxy.is_some() })
        }
        "cluster-status" => {
            let (endpoint, etcd) = cluster_status(&answer);
            json!({ "endpoint": endpoint, "etcd": etcd })
        }
        "control-plane" => control_plane_health(&answer).into_iter().flatten().collect(),
        "ctr-images" => {
            let has_digest = |line: &str| line.split_whitespace().skip(1).any(|word| word.starts_with("sha256:"));
            json!({ "digests": text.lines().any(has_digest) })
        }
        "etcd" => {
            let member = |m: &kubeadm::Member| {
                let (name, host) = (&m.name, &m.host);
                json!({ "id": m.id, "name": name, "host": host, "voter": m.voter, "healthy": m.healthy })
            };
            Members::read(text).unwrap_or_default().0.iter().map(member).collect()
        }
        "images-list" => json!(provision::core::image::images_list(text)),
        "node-state" => json!(node_state(&answer).ok()),
        "nodes" => json!(kubeadm::nodes(text).unwrap_or_default()),
        "token" => json!({ "token": kubeadm::token(text).is_ok() }),
        "upgrade" => json!(upgrade_state(&answer).ok()),
        _ => return shape_of(text).into_iter().filter(|field| NAMED.contains(&field.as_str())).collect(),
    };
    let mut found = BTreeSet::new();
    fields("", &without_defaults(read), &mut found);
    found
}

/// The fields that the product reads from a recorded answer but not from this one. Other fields may differ.
pub fn lost(name: &str, recorded: &str, answer: &str) -> Vec<String> {
    if name == "dns" && answer.contains("\"items\": []") {
        return Vec::new();
    }
    let here = reading(name, answer);
    let is_lost = |field: &String| !here.contains(field) && !OF_SOME_CLUSTERS.contains(&field.as_str());
    reading(name, recorded).into_iter().filter(is_lost).collect()
}
