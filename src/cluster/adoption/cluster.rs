//! The parts of the inventory that the API has: kubeadm's configuration, the addons and the nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::answers::FoundCluster;
use super::draft::Draft;
use super::tree::{Settings, added, differences, keys, release, text};
use crate::cluster::kubeadm::{ImmutableSettings, NodeObject};
use crate::cluster::state::network::dns::CoreDns;
use crate::cluster::state::plain_version;

const REGISTRY: &str = "registry.k8s.io";
/// The keys of a ClusterConfiguration that the inventory has, that the static pods show, or that have a check here.
const COVERED: [&str; 23] = [
    "apiServer.",
    "apiVersion",
    "caCertificateValidityPeriod",
    "certificateValidityPeriod",
    "certificatesDir",
    "clusterName",
    "controlPlaneEndpoint",
    "controllerManager.",
    "dns.",
    "encryptionAlgorithm",
    "etcd.external.caFile",
    "etcd.external.certFile",
    "etcd.external.endpoints",
    "etcd.external.keyFile",
    "etcd.local.dataDir",
    "etcd.local.extra",
    "etcd.local.image",
    "featureGates.",
    "imageRepository",
    "kind",
    "kubernetesVersion",
    "networking.",
    "scheduler.",
];

/// Adds all that [`FoundCluster`] shows. `name` replaces the name in kubeadm's configuration.
pub fn describe_cluster(draft: &mut Draft, found: &FoundCluster, name: Option<&str>) {
    let config = &found.config;
    let version = text(&config["kubernetesVersion"]);
    let name = name.map_or_else(|| text(&config["clusterName"]).to_lowercase().replace(['.', '_'], "-"), str::to_owned);
    let arch: BTreeSet<&str> =
        found.nodes.iter().map(|(_, item)| text(&item["status"]["nodeInfo"]["architecture"])).collect();
    if name != text(&config["clusterName"]) {
        let what = format!("kubeadm's clusterName {} becomes {name}", text(&config["clusterName"]));
        draft.changed("", what, "none; it is the name of the context in new kubeconfigs");
    }
    if ["kubernetes", "cluster-local"].contains(&name.as_str()) {
        let detail = "clusters with one name share their journals and their lock on this machine: pass --name";
        draft.kept("", format!("the name {name}, which is the default of its installer"), detail);
    }
    draft.set(&["cluster"], json!({ "name": name, "version": release(version), "arch": arch }));
    (draft.report.cluster, draft.report.version) = (name, release(version).into());
    draft.report.installer = "kubeadm".into();
    let settings = ImmutableSettings::read(&config.to_string()).unwrap_or_default();
    draft.set(&["network"], json!({ "pods": settings.pods, "services": settings.services, "domain": settings.domain }));
    if settings.pods.is_none() {
        let remedy = "add the network of the pods as networking.podSubnet to the ConfigMap kubeadm-config, and as \
                      --cluster-cidr with --allocate-node-cidrs=false to each kube-controller-manager";
        draft.refuse("", "kubeadm's configuration has no pod network", remedy);
    }
    draft.set(&["cni", "plugin"], "none");
    hosts(draft, found, settings.pods.as_ref().is_some_and(|pods| pods.len() > 1));
    draft.set(&["endpoint", "mode"], "first-node");
    kubeadm(draft, config);
    addons(draft, found);
    for (object, item) in &found.nodes {
        node(draft, object, item, version);
    }
    services(draft, found);
    let what = "the profile is \"baseline\": no setting of \"hardened\" is added";
    draft.kept("", what, "`provision audit` lists the gaps; set security.profile after the adoption");
}

fn hosts(draft: &mut Draft, found: &FoundCluster, is_dual: bool) {
    let host = |(object, item): &(NodeObject, Value)| {
        let of_role = |taint: &&String| {
            ["control-plane", "master"].iter().any(|r| **taint == format!("node-role.kubernetes.io/{r}:NoSchedule"))
        };
        let role = match (object.is_control_plane(), object.taints.iter().any(|t| of_role(&t))) {
            (false, _) => "worker",
            (_, true) => "control-plane",
            _ => "both",
        };
        let is_system =
            |taint: &&String| taint.starts_with("node.kubernetes.io/") || taint.starts_with("node.cloudprovider.");
        let taints: Vec<&String> = object.taints.iter().filter(|t| !of_role(t) && !is_system(t)).collect();
        // Labels with a prefix belong to controllers.
        let is_site = |key: &str| match key.split_once('/') {
            Some(("node-role.kubernetes.io", name)) => !["control-plane", "master"].contains(&name),
            Some(("node.kubernetes.io", "exclude-from-external-load-balancers")) => role == "both",
            other => other.is_none(),
        };
        let labels: BTreeMap<_, _> = object.labels.iter().filter(|(key, _)| is_site(key)).collect();
        let internal =
            item["status"]["addresses"].as_array().into_iter().flatten().filter(|a| a["type"] == "InternalIP");
        json!({
            "name": object.name,
            "address": object.address,
            "second_address": internal.map(|a| &a["address"]).nth(1).filter(|_| is_dual),
            "role": role,
            "zone": object.labels.get(crate::inventory::ZONE_LABEL),
            "labels": Some(labels).filter(|all| !all.is_empty()),
            "taints": Some(taints).filter(|all| !all.is_empty()),
        })
    };
    let mut all: Vec<Value> = found.nodes.iter().map(host).collect();
    all.sort_by_key(|host| host["role"] == "worker");
    draft.set(&["hosts"], all);
}

fn kubeadm(draft: &mut Draft, config: &Value) {
    draft.set(&["kubeadm", "feature_gates"], config["featureGates"].clone());
    draft.set(&["kubeadm", "image_repository"], config["imageRepository"].as_str().filter(|own| *own != REGISTRY));
    if let Some(etcd) = config["etcd"].get("external") {
        let keys =
            [("endpoints", "endpoints"), ("ca_file", "caFile"), ("cert_file", "certFile"), ("key_file", "keyFile")];
        keys.into_iter().for_each(|(ours, theirs)| draft.set(&["etcd", ours], etcd[theirs].clone()));
        draft.set(&["etcd", "mode"], "external");
    }
    if config["featureGates"]["RootlessControlPlane"] == true {
        draft.refuse(
            "",
            "the control plane runs without root (RootlessControlPlane)",
            "disable this feature gate of kubeadm",
        );
    }
    certificates(draft, config);
    for (path, ..) in differences("", &Value::Object(added(&json!({}), config)), &Value::Null) {
        if path != "proxy.disabled" && !COVERED.iter().any(|start| path.starts_with(start)) {
            let what = format!("{path} is removed from kubeadm's configuration, because the inventory has no such key");
            draft.changed("", what, "none now; later changes get kubeadm's default");
        }
    }
    let what = "the ConfigMaps kubeadm-config and kubelet-config get the settings with which the nodes run";
    draft.changed("", what, "none");
}

/// kubeadm writes a lifetime like `8760h0m0s`.
fn certificates(draft: &mut Draft, config: &Value) {
    for (ours, theirs, default) in
        [("validity_days", "certificateValidityPeriod", 365), ("ca_validity_days", "caCertificateValidityPeriod", 3650)]
    {
        let hours = config[theirs].as_str().and_then(|text| text.split_once('h')?.0.parse::<u32>().ok());
        draft.set_later(&["certificates", ours], hours.map(|hours| hours.div_ceil(24)).filter(|days| *days != default));
    }
    draft.set(
        &["certificates", "key_algorithm"],
        config["encryptionAlgorithm"].as_str().filter(|name| *name != "RSA-2048"),
    );
}

fn addons(draft: &mut Draft, found: &FoundCluster) {
    let repository = text(&found.config["imageRepository"]);
    let (mut skipped, version) = (Vec::new(), text(&found.config["kubernetesVersion"]));
    let upgrades = "as with kubeadm, an upgrade of Kubernetes undoes edits of its pod template";
    let dns = ["coredns/coredns", "coredns"]
        .iter()
        .find_map(|name| found.coredns_image.strip_prefix(&format!("{repository}/{name}:")));
    let is_edited = matches!(&found.coredns, CoreDns::Installed(now) if !now.own_files().is_empty() || !now.unsupported_plugins().is_empty());
    match dns.filter(|_| found.config["dns"]["disabled"] != true && !is_edited) {
        Some(tag) => {
            draft.set(&["kubeadm", "coredns_tag"], Some(tag).filter(|tag| found.default_tag("coredns") != Some(tag)));
            draft.kept("", format!("CoreDNS {tag} with its Corefile"), upgrades);
            let what = "CoreDNS is spread over the nodes if all its pods are on one";
            draft.changed("", what, "pods of CoreDNS are then replaced");
        }
        None => {
            skipped.push("addon/coredns");
            let what = match is_edited {
                true => "the cluster's DNS has plugins or files that an upgrade by kubeadm would break",
                false => "the cluster's DNS is not the CoreDNS of kubeadm",
            };
            draft.kept("", what, "no command changes it, and upgrades skip it; update its image yourself");
        }
    }
    if found.proxy_image == format!("{repository}/kube-proxy:{version}") && found.proxy.is_object() {
        let mut own = added(&found.default_proxy, &found.proxy);
        own.retain(|key, value| key != "clusterCIDR" || *value != found.config["networking"]["podSubnet"]);
        // This is the name of the node that ran `kubeadm init`. Each pod has an argument with the name of its own node.
        own.retain(|key, value| key != "hostnameOverride" || found.nodes.iter().all(|(node, _)| *value != node.name));
        let settings = if own.is_empty() { "kubeadm's defaults".into() } else { keys(&own) };
        draft.kept("", format!("kube-proxy with {settings}"), upgrades);
        draft.set(&["kube_proxy", "config"], own);
    } else if found.proxy_image.is_empty() {
        skipped.push("addon/kube-proxy");
        draft.kept("", "the cluster has no kube-proxy", "provision does not install it");
    } else {
        let what = format!("kube-proxy runs {}, which is not the image of kubeadm's configuration", found.proxy_image);
        draft.refuse("", what, "run `kubeadm init phase addon kube-proxy` with that configuration");
    }
    draft.set(&["kubeadm", "skip_phases"], skipped);
    let others: Vec<&str> =
        found.workloads.iter().map(String::as_str).filter(|name| !["coredns", "kube-proxy"].contains(name)).collect();
    if !others.is_empty() {
        let detail = "no command changes them; a new node pulls their images, unless you list these in [images]";
        draft.kept("", format!("the workloads {} of kube-system", others.join(", ")), detail);
    }
}

fn node(draft: &mut Draft, object: &NodeObject, item: &Value, version: &str) {
    let name = &object.name;
    if !object.ready {
        draft.refuse(name, "the node is not Ready", "repair the node, or remove it from the cluster");
    }
    if plain_version(&object.kubelet_version) != version {
        let what = format!("the kubelet is {}, and the cluster {version}", object.kubelet_version);
        draft.refuse(name, what, "complete the upgrade with the tool that began it");
    }
    let system = text(&item["status"]["nodeInfo"]["operatingSystem"]);
    if !object.runtime.starts_with("containerd://") || system != "linux" {
        draft.refuse(
            name,
            format!("the node runs {} on {system}", object.runtime),
            "replace it by a node with containerd on Linux",
        );
    }
}

/// A kubelet reports pods with a readiness probe as not ready from its start until the first probe.
fn services(draft: &mut Draft, found: &FoundCluster) {
    let mut alone: BTreeMap<&str, Settings> = BTreeMap::new();
    for (service, nodes) in found.endpoints.iter().filter_map(|line| line.split_once(' ')) {
        let nodes: BTreeSet<&str> = nodes.split_whitespace().collect();
        if let Some(node) = nodes.first().filter(|_| nodes.len() == 1) {
            alone.entry(node).or_default().insert(service.into(), Value::Null);
        }
    }
    for (node, services) in alone {
        let what = format!("the kubelet restarts under all pods of the Services {}", keys(&services));
        draft.changed(
            node,
            what,
            "they have no endpoint until the next readiness probe; add replicas on other nodes first",
        );
    }
}
