//! What a lab has in place of the site's networks, load balancer, etcd, registry and operating system.

use std::net::Ipv4Addr;

use ipnet::IpNet;
use serde_json::{Value, json};

use super::decisions::{OWN_HOSTS, OWN_NETWORK};
use super::draft::Draft;
use crate::inventory::{EndpointMode, EtcdMode, Network, RegistryMode};

/// Contains the networks of all labs.
const LABS: IpNet = IpNet::new_assert(std::net::IpAddr::V4(Ipv4Addr::new(10, 89, 0, 0)), 16);
/// The MTU of the lab's network.
const MTU: u64 = 1500;

/// The IPv4 networks of the site's cluster. Where the lab cannot use one of them, both are the default ones.
pub(super) fn lab_network(site: &Network) -> Network {
    let is_usable = |net: &&IpNet| net.addr().is_ipv4() && !net.contains(&LABS) && !LABS.contains(*net);
    match (site.pods.iter().find(is_usable), site.services.iter().find(is_usable)) {
        (Some(pods), Some(services)) => Network { pods: vec![*pods], services: vec![*services], ..site.clone() },
        _ => Network { domain: site.domain.clone(), ..Network::default() },
    }
}

pub(super) fn adapt_network(draft: &mut Draft<'_>) {
    let site = &draft.site.inventory.network;
    let lab = lab_network(site);
    if lab.pods != site.pods {
        draft.set("network.pods", json!(lab.pods), OWN_NETWORK);
    }
    if lab.services != site.services {
        draft.set("network.services", json!(lab.services), OWN_NETWORK);
    }
    if lab.node_prefix != site.node_prefix {
        draft.omit("network.node_prefix", OWN_NETWORK);
    }

    if draft.get("cni.mtu").as_u64().is_some_and(|mtu| mtu > MTU) {
        draft.omit("cni.mtu", &format!("the network of the lab has an MTU of {MTU}"));
    }
}

pub(super) fn adapt_endpoint(draft: &mut Draft<'_>) {
    match draft.site.inventory.endpoint.mode {
        EndpointMode::External => {
            let reason = "the load balancer belongs to the site, and the bundle has no other";
            draft.set("endpoint.mode", json!(EndpointMode::FirstNode), reason);
            draft.omit("endpoint.port", reason);
        }
        EndpointMode::KeepalivedHaproxy | EndpointMode::KubeVip => {
            if let Some(address) = draft.target.made.virtual_address() {
                draft.set("endpoint.host", address, OWN_NETWORK);
            }
        }
        EndpointMode::FirstNode | EndpointMode::Haproxy | EndpointMode::Local => {}
    }
}

/// The bundle for an external etcd has the program and no image, so the lab's etcd cannot be a stacked one.
pub(super) fn adapt_etcd(draft: &mut Draft<'_>) {
    if draft.site.inventory.etcd.mode == EtcdMode::External {
        let control_planes = draft.target.made.nodes.iter().filter(|node| node.role != "worker");
        let names: Vec<&str> = control_planes.map(|node| node.name.as_str()).collect();
        draft.set("etcd.hosts", names, "the external etcd of the lab runs on its control planes");
    }
}

pub(super) fn adapt_registry(draft: &mut Draft<'_>) {
    let mode = match draft.site.inventory.registry.mode {
        RegistryMode::External if draft.target.can_serve_images => RegistryMode::Builtin,
        RegistryMode::External => RegistryMode::Preload,
        other => other,
    };
    if mode != draft.site.inventory.registry.mode {
        draft.set("registry.mode", json!(mode), "the registry belongs to the site");
    }

    if mode == RegistryMode::Builtin {
        // The workers are the last nodes.
        let names: Vec<&str> = draft.target.made.nodes.iter().rev().take(2).map(|node| node.name.as_str()).collect();
        draft.set("registry.hosts", names, OWN_HOSTS);
    } else if *draft.get("security.always_pull_images") == true {
        draft.omit("security.always_pull_images", "the nodes of the lab have no registry");
    }
}

/// Keeps the packages if they are for the release of Debian that the nodes have. An image of the user is the site's Linux.
pub(super) fn adapt_packages(draft: &mut Draft<'_>) {
    let (key, options) = ("packages.repository", draft.target.options);
    let suite = options.os.suite();
    let is_of_nodes = |repository: &Value| repository["suite"].as_str().is_some_and(|own| own.starts_with(suite));
    let is_of_site = options.node_image.is_some() && !draft.items(key).is_empty();
    let fits = is_of_site || draft.items(key).iter().any(is_of_nodes);

    let reason = format!("the nodes have Debian {suite} (--os), and install only its packages");
    draft.retain(key, |repository| is_of_site || fits && repository["type"] == "deb", &reason);
    for repository in draft.tables_mut(key) {
        repository.insert("url".into(), json!("https://site.invalid"));
    }

    if fits && !options.vm {
        draft.set("packages.reboot", "never", "nodes in containers have no kernel to reboot; --vm keeps it");
    }
}

/// A condition on objects that the site installs in other ways would stop every drain.
pub(super) fn make_conditions_optional(draft: &mut Draft<'_>) {
    let key = "upgrade.conditions";
    for condition in draft.tables_mut(key) {
        condition.insert("optional".into(), json!(true));
    }
    draft.explain(key, "they are optional, because the lab may lack their objects");
}
