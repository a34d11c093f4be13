//! An etcd outside of the static pods: one that provision takes over into `[etcd] hosts`, or one that stays as it is.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::{Value, json};

use super::answers::{FoundMember, Nodes};
use super::draft::Draft;
use crate::core::node_paths::SITE_ETCD_CA;
use crate::inventory::{EtcdMode, Inventory, Node, is_secret_key};

/// The settings that the unit of provision derives from the host, and the one that etcd 3.6 has removed.
const DERIVED: [&str; 18] = [
    "advertise-client-urls",
    "cert-file",
    "client-cert-auth",
    "data-dir",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
    "key-file",
    "listen-client-urls",
    "listen-peer-urls",
    "name",
    "peer-cert-file",
    "peer-client-cert-auth",
    "peer-key-file",
    "peer-trusted-ca-file",
    "proxy",
    "trusted-ca-file",
];

const METRICS: &str = "listen-metrics-urls";

fn url(node: &Node, port: u16) -> String {
    format!("https://{}", SocketAddr::new(node.address, port))
}

/// Describes an external etcd. `inv` has its endpoints.
pub(super) fn describe_etcd(draft: &mut Draft, inv: &Inventory, nodes: &Nodes) {
    if inv.etcd.mode != EtcdMode::External {
        return;
    }
    match table(inv, nodes) {
        Ok(table) => {
            let what = "etcd moves to the unit provision-etcd with its data and its CA, after a snapshot";
            draft.changed(
                "",
                what,
                "one member at a time restarts, and gets the name of its host and new certificates",
            );
            if let Some(own) = table["extra_args"].as_object().filter(|own| !own.is_empty()) {
                draft.kept("", format!("settings of etcd: {}", super::tree::keys(own)), "in [etcd.extra_args]");
            }
            if let Some(urls) = table["extra_args"][METRICS].as_str() {
                let had = |member: &FoundMember| member.settings.get(METRICS).is_some_and(|old| old == urls);
                if !nodes.values().filter_map(|node| node.etcd.as_ref()).all(had) {
                    let disruption =
                        format!("all addresses of the hosts serve them; {METRICS} in [etcd.extra_args] sets that");
                    draft.changed("", format!("etcd serves its metrics at {urls}"), disruption);
                }
            }
            draft.set_later(&["etcd"], table);
        }
        Err(why) => draft.kept(
            "",
            format!("etcd runs outside of the static pods, and is not taken over because {why}"),
            "provision does not change, upgrade or back up this etcd",
        ),
    }
}

/// `[etcd]` for the takeover, or the reason against it.
fn table(inv: &Inventory, nodes: &Nodes) -> Result<Value, String> {
    let planes = inv.control_planes();
    let mut members: Vec<(&Node, &FoundMember)> = Vec::new();
    for endpoint in &inv.etcd.endpoints {
        let node = planes.iter().find(|node| url(node, 2379) == *endpoint);
        let node = node.ok_or_else(|| format!("its member {endpoint} is not on a control plane"))?;
        let member = nodes.get(&node.name).and_then(|found| found.etcd.as_ref());
        members.push((
            node,
            member.ok_or_else(|| format!("{} does not run it as the unit of Kubespray or KubeKey", node.name))?,
        ));
    }
    let has_second = |pod: &Value| pod.to_string().contains("--etcd-servers-overrides=");
    if nodes.values().filter_map(|node| node.pods.get("kube-apiserver")).any(has_second) {
        return Err("a second etcd for events shares its files".into());
    }
    if !members.iter().any(|(_, member)| member.has_ca_key) {
        return Err(format!("no member has {}", SITE_ETCD_CA[1]));
    }
    let all = members.iter().map(|(node, member)| Ok((own_settings(node, member)?, &member.version)));
    let mut all = all.collect::<Result<Vec<_>, String>>()?;
    all.dedup();
    let [(settings, version)] = all.as_slice() else { return Err("its members differ in settings or version".into()) };
    let hosts: Vec<&String> = members.iter().map(|(node, _)| &node.name).collect();
    Ok(json!({ "mode": "external", "hosts": hosts, "version": version, "extra_args": settings }))
}

/// The extra arguments of a member, or the reason why the unit of provision cannot run it.
fn own_settings(node: &Node, member: &FoundMember) -> Result<BTreeMap<String, String>, String> {
    let is = |key: &str, value: &str| member.settings.get(key).is_some_and(|has| has.eq_ignore_ascii_case(value));
    let needed = [
        ("initial-advertise-peer-urls", url(node, 2380)),
        ("trusted-ca-file", SITE_ETCD_CA[0].to_owned()),
        ("peer-trusted-ca-file", SITE_ETCD_CA[0].to_owned()),
        ("client-cert-auth", "true".to_owned()),
    ];
    if let Some((key, value)) = needed.iter().find(|(key, value)| !is(key, value)) {
        return Err(format!("{key} of {} is not {value}", node.name));
    }
    if !member.can_move {
        return Err(format!("its data on {} is on another mount than /var/lib/private", node.name));
    }
    let mut own = member.settings.clone();
    own.retain(|key, _| !DERIVED.contains(&key.as_str()));
    if let Some((key, _)) =
        own.iter().find(|(key, value)| value.contains("=/") || value.starts_with('/') || is_secret_key(key))
    {
        return Err(format!("its setting {key} names a path or a secret"));
    }
    // Each member has its own address in this list.
    if let Some(urls) = own.get_mut(METRICS).filter(|urls| urls.contains(&node.address.to_string())) {
        let port = urls.split(',').next().and_then(|url| url.rsplit(':').next()).unwrap_or_default();
        *urls = format!("http://{}:{port}", if node.address.is_ipv4() { "0.0.0.0" } else { "[::]" });
    }
    Ok(own)
}
