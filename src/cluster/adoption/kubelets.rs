//! The settings of the kubelets: those of all nodes, and pools for the others.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::answers::{FoundCluster, FoundNode};
use super::draft::Draft;
use super::tree::{Settings, added, arguments, differences, keys, text};
use crate::cluster::kubeadm::{KUBEADM_FLAGS, has_all, kubelet_flags};
use crate::inventory::Inventory;

/// The arguments that the unit or the inventory's hosts replace, or that count only when a node registers.
const REPLACED: [&str; 6] =
    ["bootstrap-kubeconfig", "config", "node-ip", "pod-infra-container-image", "provider-id", "register-with-taints"];

/// Arguments and configuration.
type Own = [Settings; 2];

pub(super) fn describe_kubelets(
    draft: &mut Draft,
    inv: &Inventory,
    cluster: &FoundCluster,
    nodes: &BTreeMap<String, FoundNode>,
) {
    let mut default = cluster.default_kubelet.clone();
    let dns = inv.network.services.first().and_then(|net| net.hosts().filter(|a| *a != net.network()).nth(9));
    (default["clusterDNS"], default["clusterDomain"]) = (json!([dns]), json!(inv.network.domain));
    let mut all: BTreeMap<&str, Own> = BTreeMap::new();
    for (name, node) in nodes {
        all.insert(name, [own_arguments(draft, name, node), own_config(draft, name, node, &default)]);
    }
    let mut common = all.values().next().cloned().unwrap_or_default();
    for (at, shared) in common.iter_mut().enumerate() {
        shared.retain(|key, value| all.values().all(|own| own[at].get(key) == Some(value)));
        all.values_mut().for_each(|own| own[at].retain(|key, _| !shared.contains_key(key)));
    }
    let driver = common[1].remove("cgroupDriver").filter(|driver| driver != "systemd");
    draft.set(&["runtime", "cgroup_driver"], driver);
    put(draft, &["kubelet"], "", &common);
    let (mut pools, mut hosts) = (Vec::<&Own>::new(), draft.get(&["hosts"]).clone());
    for host in hosts.as_array_mut().into_iter().flatten() {
        let Some((name, own)) =
            all.get_key_value(text(&host["name"])).filter(|(_, own)| own.iter().any(|s| !s.is_empty()))
        else {
            continue;
        };
        let number = pools.iter().position(|other| *other == own).unwrap_or_else(|| {
            pools.push(own);
            pools.len() - 1
        });
        let pool = format!("kubelet-{}", number + 1);
        put(draft, &["pools", &pool, "kubelet"], name, own);
        host["pool"] = pool.into();
    }
    draft.set(&["hosts"], hosts);
}

fn put(draft: &mut Draft, table: &[&str], host: &str, own: &Own) {
    for (key, settings) in ["extra_args", "config"].into_iter().zip(own).filter(|(_, settings)| !settings.is_empty()) {
        let path = [table, &[key]].concat();
        let of = table.get(1).map_or("the kubelets".to_owned(), |pool| format!("the kubelets of pool {pool}"));
        draft.kept(host, format!("settings of {of}: {}", keys(settings)), format!("in [{}]", path.join(".")));
        draft.set(&path, settings.clone());
    }
}

/// The arguments of the running process, wherever they are from, that its next start would lack.
fn own_arguments(draft: &mut Draft, name: &str, node: &FoundNode) -> Settings {
    let mut all = arguments(node.kubelet_command.iter().skip(1).map(String::as_str));
    let written = arguments(kubelet_flags(&node.kubelet_flags).iter().map(String::as_str));
    for (key, ours) in [("kubeconfig", "/etc/kubernetes/kubelet.conf"), ("root-dir", "/var/lib/kubelet")] {
        if let Some(path) = all.remove(key).filter(|path| path != ours) {
            draft.refuse(name, format!("the kubelet runs with --{key}={}", text(&path)), format!("move it to {ours}"));
        }
    }
    for value in all.values_mut() {
        // kubeadm and an administrator may both have passed it.
        if let Some(first) =
            value.as_array().and_then(|all| all.first().filter(|first| all.iter().all(|v| v == *first)))
        {
            *value = first.clone();
        }
    }
    all.retain(|key, value| {
        let stays = KUBEADM_FLAGS.contains(&key.as_str()) && written.get(key) == Some(value);
        let is_default = key == "hostname-override" && node.hostname.eq_ignore_ascii_case(text(value));
        !stays && !is_default && !REPLACED.contains(&key.as_str())
    });
    all
}

fn own_config(draft: &mut Draft, name: &str, node: &FoundNode, default: &Value) -> Settings {
    let mut all = added(default, &node.kubelet_config);
    // kubeadm sets these two for each node.
    all.remove("containerRuntimeEndpoint");
    // The node object has it.
    all.remove("providerID");
    all.retain(|key, value| key != "resolvConf" || value != "/run/systemd/resolve/resolv.conf");
    all.insert("cgroupDriver".into(), node.kubelet_config["cgroupDriver"].as_str().unwrap_or("cgroupfs").into());
    for (path, value, has) in differences("", default, &node.kubelet_config) {
        if has.is_null()
            && !has_all(value, has)
            && !["cgroupDriver", "resolvConf", "containerRuntimeEndpoint"].contains(&path.as_str())
        {
            draft.changed(
                name,
                format!("the kubelet gets kubeadm's default {path} = {value}"),
                "none besides its restart",
            );
        }
    }
    all
}
