//! Tests whether hosts reach each other at the ports that the cluster needs, before anything is changed. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, Report, SLOW_HOST, Severity};
use super::model::Facts;
use crate::cluster::kubeadm::API_PORT;
use crate::cluster::ports::ports;
use crate::cluster::state::Membership;
use crate::cluster::state::network::site_firewall::SiteFirewall;
use crate::core::refusal::listed_up_to;
use crate::host::{Answer, Probe, Query};
use crate::inventory::{Check, EndpointMode, Inventory, Node, RegistryMode, Role};

/// The maximum number of connections that one host tests. In a larger cluster it tests an evenly distributed part of
/// them.
const MAX_TARGETS: usize = 192;
/// The maximum number of hosts that a finding names.
const MAX_NAMES: usize = 6;

/// Which pairs of hosts are tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Between {
    /// All pairs.
    All,
    /// Pairs of which at least one host is not in the cluster yet.
    Joining,
}

/// The firewall that decides about connections to a host, as the host reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Firewall {
    /// firewalld or ufw.
    Site(SiteFirewall),
    /// Rules of nftables: family, table and chain.
    Nftables(String, String, String),
    /// Rules of iptables.
    Iptables,
}

impl Firewall {
    /// Parses the output of the probe `firewall`. `None` when no firewall is active.
    #[must_use]
    pub fn read(stdout: &str) -> Option<Self> {
        let plain = |w: &&str| {
            (1..=32).contains(&w.len()) && w.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b))
        };
        let words: Vec<&str> = stdout.lines().next()?.split(' ').collect();
        match words.as_slice() {
            ["firewalld"] => Some(Self::Site(SiteFirewall::Firewalld)),
            ["ufw"] => Some(Self::Site(SiteFirewall::Ufw)),
            ["iptables"] => Some(Self::Iptables),
            ["nftables", rest @ ..] if rest.len() == 3 && rest.iter().all(plain) => {
                Some(Self::Nftables(rest[0].to_owned(), rest[1].to_owned(), rest[2].to_owned()))
            }
            _ => None,
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Site(firewall) => firewall.name(),
            Self::Nftables(..) => "nftables",
            Self::Iptables => "iptables",
        }
    }

    /// Returns the commands that open these TCP ports of a host, and VRRP where the host needs it.
    #[must_use]
    pub fn opens(&self, inv: &Inventory, host: &Node, ports: &BTreeSet<u16>) -> String {
        let list = |separator: &str| ports.iter().map(u16::to_string).collect::<Vec<_>>().join(separator);
        let vrrp = |command: &str| if needs_vrrp(inv, host) { format!(" && {command}") } else { String::new() };
        match self {
            Self::Site(firewall) => firewall.remedy(inv, host),
            Self::Nftables(family, table, chain) => {
                let rule = format!("nft insert rule {family} {table} {chain}");
                let vrrp = vrrp(&format!("{rule} ip protocol vrrp accept"));
                format!("{rule} tcp dport '{{ {} }}' accept{vrrp} (and the same in /etc/nftables.conf)", list(", "))
            }
            Self::Iptables => {
                let vrrp = vrrp("iptables -I INPUT -p vrrp -j ACCEPT");
                format!(
                    "iptables -I INPUT -p tcp -m multiport --dports {} -j ACCEPT{vrrp} (and keep it over a reboot)",
                    list(",")
                )
            }
        }
    }
}

/// An address and port to which a host connects: another host, or a service outside the inventory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    address: String,
    port: u16,
}

/// Returns the ports at which `from` connects to `to`.
#[must_use]
pub fn needed(inv: &Inventory, from: &Node, to: &Node) -> BTreeSet<u16> {
    ports(inv, to).into_iter().filter(|port| port.peers.include(inv, from)).map(|port| port.number).collect()
}

/// Returns the services outside the inventory to which this host connects: etcd, registry and load balancer.
fn outside(inv: &Inventory, from: &Node) -> BTreeSet<Target> {
    let mut all = BTreeSet::new();
    let mut add = |url: &str| {
        if let Ok(url) = reqwest::Url::parse(url)
            && let (Some(host), Some(port)) = (url.host_str(), url.port_or_known_default())
        {
            all.insert(Target { address: host.trim_matches(['[', ']']).to_owned(), port });
        }
    };
    if from.role.is_control_plane() {
        inv.etcd.endpoints.iter().for_each(|url| add(url));
    }
    if from.role != Role::Etcd {
        if inv.registry.mode == RegistryMode::External {
            inv.registry.urls.iter().for_each(|url| add(url));
        }
        if inv.endpoint.mode == EndpointMode::External {
            add(&format!("https://{}", inv.api_endpoint().authority()));
        }
    }
    all
}

/// The probe that connects to these ports of an address. [`filtered_ports`] reads the answer.
#[must_use]
pub(crate) fn reach_probe(address: &str, ports: &BTreeSet<u16>) -> Probe {
    probe(&ports.iter().map(|port| Target { address: address.to_owned(), port: *port }).collect())
}

/// The ports of an address to which no packet got through. Ports where nothing listens are not among them.
#[must_use]
pub(crate) fn filtered_ports(answer: &Answer, address: &str) -> BTreeSet<u16> {
    let filtered = |how: &Failed| matches!(how, Failed::Silent | Failed::Rejected);
    let all = failures(answer).into_iter().filter(|(target, how)| target.address == address && filtered(how));
    all.map(|(target, _)| target.port).collect()
}

fn probe(targets: &BTreeSet<Target>) -> Probe {
    let words: Vec<String> = targets.iter().map(|t| format!("{} {}", t.address, t.port)).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    Query::Reach.probe(&words)
}

fn firewall_probe() -> Probe {
    Query::Firewall.probe(&[])
}

/// Returns the probes for each host.
#[must_use]
pub fn reach_questions(inv: &Inventory, facts: &Facts, between: Between) -> BTreeMap<String, Vec<Probe>> {
    let nodes: Vec<Node> = inv.machines().into_iter().filter(|n| facts.hosts.contains_key(&n.name)).collect();
    let joins = |n: &Node| matches!(facts.membership(inv, n), Membership::Absent | Membership::Partial(_));
    let counts = |n: &&Node| between == Between::All || joins(n);
    // Rules of provision accept a new host only when `apply` has changed them, which it does before the host joins.
    let later = |from: &Node, to: &Node| {
        let Some(host) = facts.hosts.get(&to.name) else { return false };
        let opened = inv.opens_host_firewall() && host.network.firewall.is_some();
        (host.own_firewall || opened) && joins(from) || opened && joins(to)
    };
    let counted: BTreeSet<&str> = nodes.iter().filter(counts).map(|n| n.name.as_str()).collect();
    if counted.is_empty() {
        return BTreeMap::new();
    }
    let mut asked = BTreeMap::new();
    for from in &nodes {
        let own = counted.contains(from.name.as_str());
        let mut all = BTreeSet::new();
        let counted_too = |to: &&Node| to.name != from.name && (own || counted.contains(to.name.as_str()));
        for to in nodes.iter().filter(counted_too).filter(|to| !later(from, to)) {
            let address = to.address.to_string();
            all.extend(needed(inv, from, to).into_iter().map(|port| Target { address: address.clone(), port }));
        }
        if own {
            all.extend(outside(inv, from));
        }
        let step = all.len().div_ceil(MAX_TARGETS).max(1);
        let some: BTreeSet<Target> = all.into_iter().step_by(step).collect();
        let mut probes = vec![firewall_probe()];
        if !some.is_empty() {
            probes.push(probe(&some));
        }
        asked.insert(from.name.clone(), probes);
    }
    asked
}

/// How a connection failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Failed {
    /// No answer: something drops the packets.
    Silent,
    /// A firewall or a router rejected the connection.
    Rejected,
    /// Nothing listens on the port. This counts only for services outside the inventory.
    Closed,
    /// The host does not resolve the name.
    Unresolved,
}

impl Failed {
    fn words(self) -> &'static str {
        match self {
            Self::Silent => "no answer",
            Self::Rejected => "rejected by a firewall or a router",
            Self::Closed => "nothing listens",
            Self::Unresolved => "the name does not resolve",
        }
    }
}

/// The ports of a host that were not reached, and the hosts that tried, by kind of failure.
type Blocked<'a> = BTreeMap<Failed, (BTreeSet<u16>, BTreeSet<&'a str>)>;

/// Reads the targets that a host could not reach.
fn failures(answer: &Answer) -> Vec<(Target, Failed)> {
    // A connection that failed counts also when the probe did not end.
    let stdout = answer.transcript().0;
    let read = |line: &str| {
        let mut words = line.split(' ');
        let failed = match words.next()? {
            "silent" => Failed::Silent,
            "rejected" => Failed::Rejected,
            "closed" => Failed::Closed,
            "unresolved" => Failed::Unresolved,
            _ => return None,
        };
        let target = Target { address: words.next()?.to_owned(), port: words.next()?.parse().ok()? };
        Some((target, failed))
    };
    stdout.lines().take(4 * MAX_TARGETS).filter_map(read).collect()
}

/// Returns the findings for the answers.
#[must_use]
pub fn reach_findings(inv: &Inventory, answers: &BTreeMap<String, BTreeMap<Probe, Answer>>) -> Vec<Finding> {
    let nodes = inv.machines();
    let by_address: BTreeMap<String, &Node> = nodes.iter().map(|n| (n.address.to_string(), n)).collect();
    let mut inside: BTreeMap<&str, Blocked<'_>> = BTreeMap::new();
    let mut beyond: BTreeMap<(Target, Failed), BTreeSet<&str>> = BTreeMap::new();
    let (mut firewalls, mut without) = (BTreeMap::new(), Vec::new());
    for node in &nodes {
        for (probe, answer) in answers.get(&node.name).into_iter().flatten() {
            if *probe == firewall_probe() {
                firewalls.extend(answer.output().ok().and_then(Firewall::read).map(|f| (node.name.as_str(), f)));
                continue;
            }
            match answer.output() {
                Ok(said) if said.starts_with("tools none") => {
                    without.push((node.name.as_str(), "there is no bash, perl or python3", "install bash"));
                }
                Ok(_) => {}
                Err(_) => without.push((node.name.as_str(), "the probe failed", SLOW_HOST)),
            }
            let expected = outside(inv, node);
            for (target, failed) in failures(answer) {
                match by_address.get(&target.address) {
                    // A port is reached even if nothing listens there yet.
                    Some(to) if failed != Failed::Closed && needed(inv, node, to).contains(&target.port) => {
                        let (ports, from) = inside.entry(&to.name).or_default().entry(failed).or_default();
                        ports.insert(target.port);
                        from.insert(&node.name);
                    }
                    _ if expected.contains(&target) => {
                        beyond.entry((target, failed)).or_default().insert(&node.name);
                    }
                    _ => {}
                }
            }
        }
    }

    let mut report = Report::new(inv, Check::Reach);
    for to in &nodes {
        let Some(failed) = inside.get(to.name.as_str()) else { continue };
        blocked(inv, &nodes, to, failed, firewalls.get(to.name.as_str()), &mut report);
    }
    for ((target, failed), from) in beyond {
        unreached(&target, failed, &from, &mut report);
    }
    for node in &nodes {
        let Some(firewall) = firewalls.get(node.name.as_str()) else { continue };
        vrrp(inv, node, firewall, &mut report);
    }
    for (host, why, remedy) in without {
        report.on(host).warning(format!("connections to other hosts were not tested: {why}"), remedy);
    }
    report.into_findings()
}

fn names(all: &BTreeSet<&str>) -> String {
    listed_up_to(MAX_NAMES, all.iter().copied())
}

/// Reports a host that others do not reach. Its remedy opens all ports that the role of the host needs.
fn blocked(
    inv: &Inventory,
    nodes: &[Node],
    to: &Node,
    failed: &Blocked<'_>,
    firewall: Option<&Firewall>,
    report: &mut Report,
) {
    let parts: Vec<String> = failed
        .iter()
        .map(|(how, (ports, from))| {
            let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
            format!("{} at TCP port {} from {}", how.words(), ports.join(", "), names(from))
        })
        .collect();
    let all: BTreeSet<u16> =
        nodes.iter().filter(|from| from.name != to.name).flat_map(|from| needed(inv, from, to)).collect();
    let list: Vec<String> = all.iter().map(u16::to_string).collect();
    let remedy = match firewall {
        Some(firewall) => format!(
            "{} is active on the host; open the ports that its role needs: {}",
            firewall.name(),
            firewall.opens(inv, to, &all)
        ),
        None => format!(
            "no firewall was found on the host: open TCP {} to it in the firewall or security group between the hosts",
            list.join(", ")
        ),
    };
    report.on(&to.name).error(parts.join("; "), remedy);
}

/// Reports a service outside the inventory that hosts do not reach. When only nothing listens there,
/// the finding is a warning, because the service may be started later.
fn unreached(target: &Target, failed: Failed, from: &BTreeSet<&str>, report: &mut Report) {
    let severity = if failed == Failed::Closed { Severity::Warning } else { Severity::Error };
    let message = format!("{} at {} port {} from {}", failed.words(), target.address, target.port, names(from));
    let remedy = match failed {
        Failed::Closed => "start it before `provision apply`".to_owned(),
        Failed::Unresolved => "add the name to the DNS server or to /etc/hosts of the hosts".to_owned(),
        Failed::Silent | Failed::Rejected => format!("open TCP {} from the hosts to it", target.port),
    };
    report.on(from.first().copied().unwrap_or_default()).add(severity, message, remedy);
}

fn needs_vrrp(inv: &Inventory, node: &Node) -> bool {
    inv.endpoint.mode == EndpointMode::KeepalivedHaproxy && node.role.is_control_plane()
}

/// Warns with the rule for VRRP when a firewall is active, because a shell cannot test VRRP.
fn vrrp(inv: &Inventory, node: &Node, firewall: &Firewall, report: &mut Report) {
    let opened = inv.opens_host_firewall() && matches!(firewall, Firewall::Site(_));
    if needs_vrrp(inv, node) && !opened {
        let message =
            format!("{} is active, and whether it passes VRRP (IP protocol 112) cannot be tested", firewall.name());
        let ports = BTreeSet::from([API_PORT, inv.api_endpoint().port]);
        let remedy =
            format!("the control planes need VRRP for the virtual address: {}", firewall.opens(inv, node, &ports));
        report.on(&node.name).warning(message, remedy);
    }
}

#[cfg(test)]
#[path = "reach_tests.rs"]
mod tests;
