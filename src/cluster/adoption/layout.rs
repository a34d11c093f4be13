//! Rewrites what the nodes report into the layout of provision, where that has the same effect: directories behind a link,
//! and values that differ only by the address or the name of their node.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde_json::Value;

use super::answers::{FoundCluster, FoundNode, Nodes};
use super::draft::Draft;
use super::tree::{command_of, text};
use crate::cluster::kubeadm::etcd_arguments;
use crate::inventory::{Inventory, Node};

/// The arguments of the static pods that name an address on which to listen.
const LISTENERS: [&str; 2] = ["bind-address", "listen-metrics-urls"];
/// The same for the kubelet, as keys of its configuration and as arguments.
const OF_KUBELET: [(&str, &str); 2] = [("address", "address"), ("healthzBindAddress", "healthz-bind-address")];
const LISTENS: &str = "none; the port may then be open on other networks of the host, unless a firewall closes it";

/// Rewrites `nodes`. Returns whether their static pods can be compared with those of kubeadm.
pub fn normalize(draft: &mut Draft, inv: &Inventory, cluster: &FoundCluster, nodes: &mut Nodes) -> bool {
    let refusals = draft.report.refusals();
    for node in inv.nodes() {
        let Some(found) = nodes.get_mut(&node.name) else { continue };
        directories(draft, cluster, &node.name, found);
        kubelet_listeners(draft, &node, found);
        for (component, pod) in &mut found.pods {
            listeners(draft, (&node, found.api_listeners), component, pod);
        }
        etcd_client(draft, inv, cluster, &node.name, found);
    }
    draft.report.refusals() == refusals
}

/// Calls `edit` for every string of a value.
fn each_text(value: &mut Value, edit: &mut impl FnMut(&mut String)) {
    match value {
        Value::String(text) => edit(text),
        Value::Array(all) => all.iter_mut().for_each(|item| each_text(item, edit)),
        Value::Object(all) => all.values_mut().for_each(|item| each_text(item, edit)),
        _ => {}
    }
}

fn directories(draft: &mut Draft, cluster: &FoundCluster, name: &str, found: &mut FoundNode) {
    let is_used = [true, found.pods.contains_key("etcd")];
    for (at, (theirs, ours)) in cluster.directories().into_iter().enumerate().filter(|(at, _)| is_used[*at]) {
        if theirs == ours {
            continue;
        }
        if !found.has_directories[at] {
            let hint = format!("move {ours} away if it exists, then run `ln -s {theirs} {ours}` on these hosts");
            draft.refuse(
                name,
                format!("kubeadm uses {theirs}, and provision renews, saves and restores only {ours}"),
                hint,
            );
            continue;
        }
        draft.kept(name, format!("{ours} leads to {theirs}"), format!("the settings name {ours} from now on"));
        let mut edit = |value: &mut String| {
            let start = value.strip_prefix("--").and_then(|_| value.find('=')).map_or(0, |at| at + 1);
            if value[start..].strip_prefix(theirs).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
                value.replace_range(start..start + theirs.len(), ours);
            }
        };
        found.pods.values_mut().chain([&mut found.kubelet_config]).for_each(|value| each_text(value, &mut edit));
        found.kubelet_command.iter_mut().for_each(edit);
    }
    if let Some(path) = &found.lost_ca {
        let hint = format!("copy /etc/kubernetes/pki/ca.crt to {path}");
        draft.refuse(name, format!("the kubelet would not start again, because its CA {path} does not exist"), hint);
    }
}

fn kubelet_listeners(draft: &mut Draft, node: &Node, found: &mut FoundNode) {
    let own = node.address.to_string();
    for (key, argument) in OF_KUBELET {
        let before = found.kubelet_command.len();
        found.kubelet_command.retain(|word| *word != format!("--{argument}={own}"));
        let config =
            found.kubelet_config.as_object_mut().filter(|config| config.get(key).is_some_and(|has| *has == own));
        if config.and_then(|config| config.remove(key)).is_some() || before != found.kubelet_command.len() {
            draft.changed(
                &node.name,
                format!("`{key}` of the kubelet, the address of its node, gets its default"),
                LISTENS,
            );
        }
    }
}

/// Lets a component listen on all addresses in place of that of its node. `sockets` listen on the port of the API server.
fn listeners(draft: &mut Draft, (node, sockets): (&Node, usize), component: &str, pod: &mut Value) {
    let any: IpAddr = if node.address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let in_url = |ip: IpAddr| if ip.is_ipv4() { format!("//{ip}:") } else { format!("//[{ip}]:") };
    let mut is_changed = false;
    for word in command_of(pod) {
        let Some((name, value)) = text(word).trim_start_matches('-').split_once('=') else { continue };
        let url = value.split(',').find(|url| url.contains(&in_url(node.address)));
        let new = url.map(|url| url.replace(&in_url(node.address), &in_url(any)));
        let new = new.or_else(|| (value.parse() == Ok(node.address)).then(|| any.to_string()));
        let Some(new) = new.filter(|_| LISTENERS.contains(&name)) else { continue };
        if component == "kube-apiserver" && sockets > 1 {
            let what = "another program listens on port 6443, so the API server cannot listen on all addresses";
            draft.refuse(
                &node.name,
                what,
                "move that program, which `ss -ltnp sport = :6443` names, to another port or host",
            );
        }
        draft.changed(
            &node.name,
            format!("{component} listens on all addresses: --{name} was that of its node"),
            LISTENS,
        );
        (*word, is_changed) = (format!("--{name}={new}").into(), true);
    }
    // kubeadm derives the probes of these components from that address.
    for probe in ["livenessProbe", "readinessProbe", "startupProbe"]
        .iter()
        .filter(|_| is_changed && component != "kube-apiserver")
    {
        if let Some(Value::Object(request)) = pod.pointer_mut(&format!("/spec/containers/0/{probe}/httpGet")) {
            request.retain(|key, host| key != "host" || *host != node.address.to_string());
        }
    }
}

/// Each API server may have the client certificate with the name of its node, where kubeadm's configuration has one for all.
fn etcd_client(draft: &mut Draft, inv: &Inventory, cluster: &FoundCluster, name: &str, found: &mut FoundNode) {
    let shared = etcd_arguments(&cluster.config["etcd"]["external"]);
    let planes = inv.control_planes();
    for word in found.pods.get_mut("kube-apiserver").into_iter().flat_map(command_of) {
        let others = shared.iter().map(|(key, value)| format!("--{key}={value}"));
        let is_own = |shared: &String| {
            planes.iter().any(|other| *word == shared.replace(&format!("-{}", other.name), &format!("-{name}")))
        };
        let same = others.filter(|shared| *word != *shared).find(is_own);
        if let Some(shared) = same {
            draft.changed(name, "the API server no longer uses the etcd certificate with the name of its node", "none");
            *word = shared.into();
        }
    }
}
