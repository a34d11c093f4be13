//! The firewall rules of a host. Pure.

use std::collections::BTreeSet;

use ipnet::IpNet;
use serde_json::{Value, json};

use crate::cluster::kubeadm::API_PORT;
use crate::cluster::ports::{Peers, ports};
use crate::cluster::state::files::render::render;
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};
use crate::inventory::{EndpointMode, Firewall, Inventory, Node, Role};

/// The port on which sshd listens by default.
const SSH: u16 = 22;
/// The port at which kube-proxy answers health checks of load balancers.
const PROXY_HEALTH: u16 = 10256;
/// The start of the name of the chain that shows which rules are loaded.
const VERSION: &str = "rules-";

/// One kind of traffic, and where it may come from.
struct Rule {
    why: &'static str,
    /// The traffic, in the syntax of nftables. `None`: everything.
    traffic: Option<String>,
    /// Where it may come from. `None`: everywhere.
    from: Option<Vec<IpNet>>,
    /// Whether the host drops this traffic when it comes from elsewhere, before later rules.
    only: bool,
}

impl Rule {
    fn new(why: &'static str, traffic: Option<String>, from: impl Into<Option<Vec<IpNet>>>) -> Self {
        Self { why, traffic, from: from.into(), only: false }
    }

    fn only(mut self) -> Self {
        self.only = true;
        self
    }

    fn json(&self) -> Value {
        let sources = self.from.as_deref().map(by_family).unwrap_or_default();
        let is_open = self.from.is_none();
        json!({ "why": self.why, "traffic": self.traffic, "sources": sources, "is_open": is_open, "only": self.only })
    }
}

/// The networks of each IP family, without those that others contain: nftables refuses sets with overlaps.
fn by_family(networks: &[IpNet]) -> Vec<Value> {
    let all: BTreeSet<IpNet> = networks.iter().map(IpNet::trunc).collect();
    let shown =
        |net: &IpNet| if net.prefix_len() == net.max_prefix_len() { net.addr().to_string() } else { net.to_string() };
    let of = |family: &str, v4: bool| {
        let whole = |net: &&IpNet| !all.iter().any(|other| other != *net && other.contains(*net));
        let own: Vec<String> = all.iter().filter(|net| net.addr().is_ipv4() == v4).filter(whole).map(shown).collect();
        (!own.is_empty()).then(|| json!({ "family": family, "networks": own }))
    };
    [of("ip", true), of("ip6", false)].into_iter().flatten().collect()
}

fn ports_of(protocol: &str, numbers: impl IntoIterator<Item = u16>) -> Option<String> {
    let numbers: BTreeSet<u16> = numbers.into_iter().collect();
    let numbers: Vec<String> = numbers.iter().map(u16::to_string).collect();
    (!numbers.is_empty()).then(|| format!("{protocol} dport {{ {} }}", numbers.join(", ")))
}

/// The addresses of the hosts that `takes` selects.
fn addresses(inv: &Inventory, takes: impl Fn(&Node) -> bool) -> Vec<IpNet> {
    inv.all_machines().iter().filter(|host| takes(host)).flat_map(Node::addresses).map(IpNet::from).collect()
}

/// The rules of a host, in their order. `node_ports` is the range of the NodePorts.
fn rules(inv: &Inventory, firewall: &Firewall, host: &Node, node_ports: &str) -> Vec<Rule> {
    let mut all = Vec::new();
    for allow in &firewall.allow {
        let why = "[[security.firewall.allow]]";
        let (tcp, udp) = (ports_of("tcp", allow.tcp.clone()), ports_of("udp", allow.udp.clone()));
        if tcp.is_none() && udp.is_none() {
            all.push(Rule::new(why, None, allow.sources.clone()));
        }
        all.extend([tcp, udp].into_iter().flatten().map(|ports| Rule::new(why, Some(ports), allow.sources.clone())));
    }
    // Neither pods nor workers may reach the data of the cluster or take over its virtual address.
    for port in ports(inv, host) {
        if matches!(port.peers, Peers::EtcdClients | Peers::EtcdMembers) {
            let from = addresses(inv, |peer| port.peers.include(inv, peer));
            all.push(Rule::new("etcd", ports_of("tcp", [port.number]), from).only());
        }
    }
    if inv.endpoint.mode == EndpointMode::KeepalivedHaproxy && host.role.is_control_plane() {
        let planes = addresses(inv, |peer| peer.role.is_control_plane());
        all.push(Rule::new("VRRP of keepalived", Some("meta l4proto 112".into()), planes).only());
    }
    // The port of the inventory may be that of a port forwarding in front of the host.
    let ssh = ports_of("tcp", [SSH, host.ssh.port]);
    all.push(Rule::new("SSH", ssh, firewall.ssh_sources.clone()).only());
    all.push(Rule::new("The hosts of the cluster", None, addresses(inv, |_| true)));
    all.push(Rule::new("Pods", None, inv.network.pods.clone()));
    if host.role.is_control_plane() {
        let endpoint = (inv.endpoint.mode != EndpointMode::External).then_some(inv.api_endpoint().port);
        let ports = ports_of("tcp", [API_PORT].into_iter().chain(endpoint));
        all.push(Rule::new("The Kubernetes API", ports, firewall.api_sources.clone()).only());
    }
    if host.role != Role::Etcd {
        let checks = format!("tcp dport {{ {PROXY_HEALTH}, {node_ports} }}");
        let why = "Health checks of load balancers for Services";
        all.push(Rule::new(why, Some(checks), firewall.node_port_sources.clone()));
    }
    all
}

/// The rules of a host as a file for `nft -f`, which replaces the previous ones in one transaction.
///
/// # Errors
/// The range of the NodePorts cannot be read.
pub fn firewall_rules(inv: &Inventory, firewall: &Firewall, host: &Node) -> Result<String> {
    let (first, last) = inv.node_ports().ok_or_else(|| Error::invalid("failed to read `service-node-port-range`"))?;
    let range = format!("{first}-{last}");
    let node_ports = firewall.node_port_sources.clone().map(|mut from| {
        let all = firewall.allow.iter().filter(|allow| allow.tcp.is_empty() && allow.udp.is_empty());
        from.extend(all.flat_map(|allow| allow.sources.iter().flatten()));
        from.extend(addresses(inv, |_| true).into_iter().chain(inv.network.pods.clone()));
        json!({ "range": range, "sources": by_family(&from) })
    });
    let rules: Vec<Value> = rules(inv, firewall, host, &range).iter().map(Rule::json).collect();
    let text =
        |version: &str| render("firewall.nft", json!({ "version": version, "node_ports": node_ports, "rules": rules }));
    let digest = Digest::of(text(VERSION)?.as_bytes());
    text(&format!("{VERSION}{}", &digest.hex()[..16]))
}

/// `provision-firewall.service`
pub fn firewall_unit() -> Result<String> {
    render("provision-firewall.service", json!({}))
}

/// The name of the chain that exists while these rules are loaded.
pub(crate) fn version_of(rules: &str) -> &str {
    let mut chains = rules.lines().filter_map(|line| line.trim_start().strip_prefix("chain "));
    chains.find(|name| name.starts_with(VERSION)).and_then(|name| name.split(' ').next()).unwrap_or_default()
}

/// The probe for the rules that are loaded. An empty `version` only asks for the table.
pub(crate) fn loaded_probe(version: &str) -> Probe {
    Query::FirewallTable.probe(&[version])
}

/// The answer to [`loaded_probe`]: `None` without a table, else whether its rules have the version.
pub(crate) fn loaded(answer: &Answer) -> Result<Option<bool>> {
    let said = answer.output()?.trim_end();
    Ok((!said.is_empty()).then_some(said == "table same"))
}
