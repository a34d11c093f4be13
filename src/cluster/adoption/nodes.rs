//! The parts of the inventory that only the nodes have.

use std::collections::{BTreeMap, BTreeSet};

use super::answers::{FoundCluster, FoundNode};
use super::containerd::describe_containerd;
use super::draft::Draft;
use super::endpoint::describe_endpoint;
use super::etcd::describe_etcd;
use super::files::describe_files;
use super::kubelets::describe_kubelets;
use super::tree::{minor, text};
use crate::cluster::kubeadm::sans;
use crate::core::image::ImageName;
use crate::inventory::{Inventory, Node};

/// Adds all that the nodes show, except the settings of the static pods. `inv` is the draft so far.
pub fn describe_nodes(draft: &mut Draft, inv: &Inventory, cluster: &FoundCluster, nodes: &BTreeMap<String, FoundNode>) {
    if let Some(tool) = nodes
        .values()
        .filter_map(|node| node.tool.as_deref())
        .find(|t| ["Kubespray", "KubeKey", "KubeMarine"].contains(t))
    {
        draft.report.installer = tool.into();
        draft.kept(
            "",
            format!("the other files and timers of {tool}"),
            format!("do not run {tool} on the cluster again"),
        );
    }
    let endpoint = describe_endpoint(draft, inv, cluster, nodes);
    describe_etcd(draft, inv, nodes);
    let mut names: BTreeSet<String> = BTreeSet::new();
    for (node, found) in inv.nodes().iter().filter_map(|node| Some((node, nodes.get(&node.name)?))) {
        draft.set(&["adopt", &node.name], found.fingerprint.clone());
        refusals(draft, inv, node, found);
        others(draft, &node.name, found);
        if node.role.is_control_plane() {
            names.extend(further_names(inv, found));
            if !found.has_ca_key {
                let remedy =
                    "copy ca.key from a control plane that has it; a cluster with an external CA cannot be adopted";
                draft.refuse(&node.name, "/etc/kubernetes/pki has no key of the cluster's CA", remedy);
            }
        }
    }
    names.retain(|name| Some(name) != endpoint.as_ref());
    draft.set(&["apiserver", "cert_sans"], Vec::from_iter(names));
    let etcd = nodes
        .values()
        .find_map(|node| ImageName::of(text(&node.pods.get("etcd")?["spec"]["containers"][0]["image"])).tag);
    draft.set(&["etcd", "image_tag"], etcd.filter(|tag| cluster.default_tag("etcd") != Some(tag)));
    describe_kubelets(draft, inv, cluster, nodes);
    describe_containerd(draft, cluster, nodes);
    describe_files(draft, inv, nodes);
    let what = "all nodes get the files of provision: records, programs, images, kernel modules, sysctls, and the unit \
                provision-pod-routes, which keeps forwarding on and adds a route to the Services where none exists";
    draft.changed("", what, "none; `provision plan` lists them");
    let what = "containerd and the kubelet restart with the units and programs of provision, one node after the other";
    draft.changed(
        "",
        what,
        "containers continue to run; pods with a readiness probe are not ready until their next probe",
    );
}

fn refusals(draft: &mut Draft, inv: &Inventory, node: &Node, found: &FoundNode) {
    let name = &node.name;
    if let Some(cluster) = &found.claim {
        draft.refuse(
            name,
            format!("the node belongs to cluster {cluster} of provision"),
            "run `provision apply` with its inventory",
        );
    }
    if minor(&found.kubeadm) != minor(&inv.cluster.version) {
        let what = format!("kubeadm is `{}`, and the cluster {}", found.kubeadm, inv.cluster.version);
        draft.refuse(name, what, "install the kubeadm of the cluster's version");
    }
    for path in &found.overrides {
        let what = format!("{path} sets ExecStart or KillMode, which would override the unit of provision");
        draft.refuse(name, what, "remove these keys; pass arguments of the kubelet in /etc/default/kubelet");
    }
    for unit in &found.loses_proxy {
        let what = format!("{unit} has an HTTP proxy from a file that the unit of provision does not read");
        draft.refuse(name, what, format!("set the variables in a drop-in in /etc/systemd/system/{unit}.service.d"));
    }
}

/// What provision finds on a node and does not manage.
fn others(draft: &mut Draft, name: &str, found: &FoundNode) {
    let what = format!("the pod network ({}) and its plugins", found.networks.join(", "));
    draft.kept(name, what, "provision does not install, upgrade or test it");
    for program in found.programs.iter().filter(|path| !path.starts_with("/usr/local/bin/")) {
        let detail = "it is not used any more; hold its package, whose removal stops the unit of the same name";
        draft.kept(name, format!("{program} stays installed"), detail);
    }
    let is_local = draft.get(&["endpoint", "mode"]) == "local";
    let balancer = found
        .balancer
        .as_ref()
        .filter(|_| is_local && found.pods.is_empty())
        .and_then(|own| own.manifest.rsplit('/').next());
    let is_known = |file: &str| found.pods.contains_key(file.trim_end_matches(".yaml")) || Some(file) == balancer;
    for file in found.manifests.iter().filter(|file| !is_known(file)) {
        draft.kept(
            name,
            format!("the static pod {file}"),
            "`provision plan` reports it as drift, and new nodes do not get it",
        );
    }
}

/// The names in the certificate of an API server that kubeadm and provision do not add themselves.
fn further_names(inv: &Inventory, found: &FoundNode) -> BTreeSet<String> {
    let mut all = sans(found.certificate.as_bytes()).unwrap_or_default();
    let service = format!("kubernetes.default.svc.{}", inv.network.domain);
    let fixed = ["kubernetes", "kubernetes.default", "kubernetes.default.svc", &service, "localhost", "127.0.0.1"];
    let planes = inv.control_planes().into_iter().flat_map(|node| [node.address.to_string(), node.name]);
    let first =
        inv.network.services.iter().filter_map(|net| net.hosts().find(|a| *a != net.network())).map(|a| a.to_string());
    for name in fixed.map(str::to_owned).into_iter().chain(planes).chain(first) {
        all.remove(&name);
    }
    all
}
