//! The placeholders `@NAME@` in the file of a component: the facts of the site, and how they are replaced.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::catalog::CatalogEntry;
use super::objects_chart::KUBE_SYSTEM;
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::inventory::model::Inventory;
use crate::inventory::security::KubeletCertificates;

/// More nodes than these change no fact.
pub(super) const MOST_REPLICAS: usize = 3;

/// The placeholders that every component can use: see [`site`].
pub(in crate::inventory) const FACTS: [&str; 28] = [
    "cluster",
    "domain",
    "dual-stack",
    "pods-v4",
    "pods-v6",
    "services-v4",
    "node-address-v4",
    "node-address-v6",
    "api-host",
    "api-port",
    "api-service",
    "no-kube-proxy",
    "port-plugin",
    "snapshots",
    "local-volume-type",
    "no-mesh",
    "containerd-root",
    "replicas",
    "votes",
    "copies",
    "kubelet-insecure",
    "service-type",
    "platform-namespaces",
    "platform-pattern",
    "network-namespaces",
    "monitored",
    "default",
    "default-text",
];

/// The values of [`FACTS`]. `default`: whether the class of the component is the default one. `nodes` run workloads.
pub(in crate::inventory) fn site(inv: &Inventory, default: bool, nodes: usize) -> BTreeMap<&'static str, Value> {
    let pods = |ipv4: bool| inv.network.pods.iter().find(|network| network.addr().is_ipv4() == ipv4);
    // The operator of Calico stores its default, `firstFound`, and refuses a second method beside it.
    let node_address = json!({ "kubernetes": "NodeInternalIP", "firstFound": false });
    let service = if inv.platform.load_balancer.is_some() { "LoadBalancer" } else { "NodePort" };
    let mut namespaces = namespaces_of(inv.platform.entries());
    namespaces.insert(VERIFY_NAMESPACE);
    BTreeMap::from([
        ("cluster", json!(inv.cluster.name)),
        ("domain", json!(inv.network.domain)),
        ("dual-stack", json!(inv.network.pods.len() > 1)),
        ("pods-v4", json!(pods(true))),
        ("pods-v6", json!(pods(false))),
        ("services-v4", json!(inv.network.services.iter().find(|network| network.addr().is_ipv4()))),
        ("node-address-v4", json!(pods(true).map(|_| &node_address))),
        ("node-address-v6", json!(pods(false).map(|_| &node_address))),
        ("api-host", json!(inv.api_endpoint().host)),
        ("api-port", json!(inv.api_endpoint().port)),
        ("api-service", json!(inv.api_service())),
        ("no-kube-proxy", json!(inv.kubeadm.skips_kube_proxy())),
        ("port-plugin", json!((!inv.kubeadm.skips_kube_proxy()).then_some("portmap"))),
        ("snapshots", json!(inv.platform.snapshots.is_some())),
        // Velero skips a volume of the other type, `hostPath`, and still reports the backup as completed.
        ("local-volume-type", json!(inv.platform.backup.as_ref().map(|_| "local"))),
        ("no-mesh", json!(inv.platform.mesh.is_none())),
        ("containerd-root", json!(inv.runtime.containerd_root())),
        // Replicas of a component that tolerates the loss of a node, and of one that votes.
        ("replicas", json!(nodes.clamp(1, 2))),
        ("votes", json!(if nodes < 3 { 1 } else { 3 })),
        ("copies", json!(nodes.clamp(1, MOST_REPLICAS))),
        ("kubelet-insecure", json!(inv.security.kubelet_certificates != KubeletCertificates::Cluster)),
        ("service-type", json!(service)),
        ("platform-namespaces", json!(namespaces)),
        ("platform-pattern", json!(Vec::from_iter(namespaces).join("|"))),
        ("network-namespaces", json!(namespaces_of(inv.platform.pod_network()))),
        ("monitored", json!(inv.platform.monitoring.is_some())),
        ("default", json!(default)),
        // The values of annotations are texts.
        ("default-text", json!(default.to_string())),
    ])
}

/// The namespaces of these components, and kube-system.
fn namespaces_of<'a>(entries: impl IntoIterator<Item = &'a CatalogEntry>) -> BTreeSet<&'a str> {
    let own = entries.into_iter().flat_map(|entry| entry.other_namespaces.iter().chain([&entry.namespace]));
    own.map(String::as_str).chain([KUBE_SYSTEM]).collect()
}

/// Replaces `@NAME@` in the texts of a value by the known values. A text that consists only of `@NAME@` becomes the
/// value itself. What has no value (`Null`) is omitted, and so are a table that only consists of omitted parts, and an
/// item of a list that has any. What a value inserts is never searched for placeholders.
#[must_use]
pub(in crate::inventory) fn fill(value: &Value, known: &BTreeMap<&str, Value>) -> Option<Value> {
    match value {
        Value::String(text) => {
            if let Some(whole) = text.strip_prefix('@').and_then(|t| t.strip_suffix('@')).and_then(|n| known.get(n)) {
                return (!whole.is_null()).then(|| whole.clone());
            }
            let (mut filled, mut rest) = (String::new(), text.as_str());
            while let Some((before, value, after)) = next_placeholder(rest, known) {
                filled.extend([before, &plain(value)?]);
                rest = after;
            }
            Some(Value::String(filled + rest))
        }
        Value::Array(items) => {
            Some(items.iter().filter(|item| !lacks(item, known)).filter_map(|item| fill(item, known)).collect())
        }
        Value::Object(table) if !table.is_empty() => {
            let filled: serde_json::Map<String, Value> =
                table.iter().filter_map(|(key, value)| Some((key.clone(), fill(value, known)?))).collect();
            (!filled.is_empty()).then_some(Value::Object(filled))
        }
        _ => Some(value.clone()),
    }
}

/// The value of the first known `@NAME@`, with the text before and after it.
fn next_placeholder<'a>(text: &'a str, known: &'a BTreeMap<&str, Value>) -> Option<(&'a str, &'a Value, &'a str)> {
    text.match_indices('@').find_map(|(at, _)| {
        let (name, after) = text[at + 1..].split_once('@')?;
        Some((&text[..at], known.get(name)?, after))
    })
}

/// Whether a value uses a setting that has no value.
pub(in crate::inventory) fn lacks(value: &Value, known: &BTreeMap<&str, Value>) -> bool {
    match value {
        Value::String(_) => fill(value, known).is_none(),
        Value::Array(items) => items.iter().any(|item| lacks(item, known)),
        Value::Object(table) => table.values().any(|value| lacks(value, known)),
        _ => false,
    }
}

fn plain(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_replaced_by_settings_and_omitted_without_a_value() {
        let known = BTreeMap::from([("n", json!(3)), ("list", json!(["a"])), ("none", Value::Null)]);
        let value = json!({
            "number": "@n@", "text": "n is @n@", "list": "@list@", "other": "a@n.example @unknown@",
            "gone": "@none@", "empty": { "deep": { "gone": "x@none@" } }, "kept": {},
            "items": ["@none@", 1, { "a": 1, "b": "@none@" }],
        });
        let filled = json!({
            "number": 3, "text": "n is 3", "list": ["a"], "other": "a@n.example @unknown@", "kept": {}, "items": [1],
        });
        assert_eq!(fill(&value, &known), Some(filled));
        assert!(lacks(&value, &known) && !lacks(&json!(["@n@"]), &known));
    }
}
