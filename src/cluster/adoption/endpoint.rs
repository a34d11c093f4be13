//! The API endpoint of a cluster: the one of kubeadm's configuration, or the balancers of its nodes.

use std::net::{IpAddr, SocketAddr};

use serde_json::json;

use super::answers::{FoundCluster, FoundNode, Nodes};
use super::draft::Draft;
use crate::cluster::kubeadm::{API_PORT, ImmutableSettings};
use crate::inventory::{Inventory, Node};

/// The host and the port of `HOST:PORT`, which may begin with the scheme.
fn parts(endpoint: &str) -> Option<(&str, u16)> {
    let (host, port) = endpoint.trim_start_matches("https://").rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}

fn is_loopback(url: &str) -> bool {
    parts(url).is_some_and(|(host, _)| host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()))
}

/// Whether the kubelet reaches the API through the balancer on its own node.
fn uses_balancer(node: &FoundNode) -> bool {
    node.balancer.is_some() && node.pods.is_empty() && (node.server_is_local || is_loopback(&node.server))
}

/// Sets `[endpoint]`, and returns its host if that is not the default.
pub(super) fn describe_endpoint(
    draft: &mut Draft,
    inv: &Inventory,
    cluster: &FoundCluster,
    nodes: &Nodes,
) -> Option<String> {
    let planes = inv.control_planes();
    let of = |node: &Node| SocketAddr::new(node.address, API_PORT).to_string();
    let configured = ImmutableSettings::read(&cluster.config.to_string()).and_then(|settings| settings.endpoint);
    let endpoint = configured.or_else(|| planes.first().map(of))?;
    let (host, port) = parts(&endpoint)?;
    let is_of_plane = planes.iter().any(|node| of(node) == endpoint);
    let is_local = match is_of_plane {
        true => nodes.values().any(uses_balancer) || is_loopback(&cluster.proxy_server),
        false => {
            port == API_PORT
                && nodes.values().any(|node| uses_balancer(node) && parts(&node.server) == Some((host, port)))
        }
    };
    let named = (!is_of_plane).then_some(host);
    if is_local && named.is_none_or(|name| name.parse::<IpAddr>().is_err()) {
        draft.set(&["endpoint"], json!({ "mode": "local", "host": named }));
        local(draft, inv, is_of_plane.then_some(&endpoint), nodes);
        return named.map(str::to_owned);
    }
    if planes.first().map(of).as_ref() != Some(&endpoint) {
        draft.set(&["endpoint"], json!({ "mode": "external", "host": host, "port": port }));
        let detail = "provision does not manage it: add new control planes to it, and let new nodes reach it";
        draft.kept("", format!("the API endpoint {endpoint}"), detail);
    }
    for (node, found) in inv.nodes().iter().filter_map(|node| Some((node, nodes.get(&node.name)?))) {
        let server = found.server.trim_start_matches("https://");
        if !server.eq_ignore_ascii_case(&endpoint) && server != of(node) {
            let what = format!("the kubelet reaches the API at {server}, and the cluster's endpoint is {endpoint}");
            let detail = "new nodes and new kubeconfigs use the endpoint, and so does kube-proxy after an upgrade";
            draft.kept(&node.name, what, detail);
        }
    }
    Some(host.to_owned())
}

/// Reports the balancers of the workers. `moved` is the endpoint of kubeadm's configuration, if it changes.
fn local(draft: &mut Draft, inv: &Inventory, moved: Option<&String>, nodes: &Nodes) {
    if let Some(endpoint) = moved {
        let what = format!("kubeadm's endpoint {endpoint} becomes a name that each node resolves to itself");
        draft.changed("", what, "none; kubeconfigs with that address work as long as its control plane does");
    }
    let what =
        "/etc/hosts gets the name of the endpoint, and the kubeconfigs of a control plane name its own API server";
    draft.changed("", what, "none");
    for (name, node) in nodes.iter().filter(|(_, node)| node.pods.is_empty()) {
        match &node.balancer {
            Some(_) if parts(&node.server).is_none_or(|(_, port)| port != API_PORT) => draft.refuse(
                name,
                format!("the balancer of the API is at {}, and provision supports only port 6443", node.server),
                "remove the port from the settings of the tool that built the cluster, and run that tool again",
            ),
            Some(theirs) if theirs.serves(&inv.control_planes()) => draft.kept(
                name,
                format!("the balancer {}", theirs.manifest),
                "haproxy replaces it before an upgrade, when the control planes change, or with endpoint.replace_balancers; new workers get haproxy",
            ),
            Some(theirs) => draft.changed(
                name,
                format!("haproxy replaces the balancer {}, which lists other control planes", theirs.manifest),
                "the node lacks the API for some seconds; its pods continue to serve",
            ),
            None => draft.changed(name, "the worker gets haproxy as its balancer of the API", "none"),
        }
    }
}
