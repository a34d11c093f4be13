//! The configuration of CoreDNS: the text that the inventory specifies, and who wrote the one in the cluster. Pure.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};
use std::net::{IpAddr, SocketAddr};

use serde_json::Value;

use crate::core::Digest;
use crate::host::{Answer, Probe, Query};
use crate::inventory::{Inventory, is_in_zone, name_server};

/// The first line of provision's Corefile, before a checksum of the other lines.
const HEADER: &str = "# Written by provision: change it with [dns] of the inventory. Checksum: ";
/// The annotation that the ConfigMap has until all pods run with its Corefile.
pub(crate) const ROLLOUT_MARK: &str = "provision.dev/dns-rollout";
/// The port in the pod of CoreDNS at which no name exists.
const NO_NAMES_PORT: u16 = 8053;

/// The plugins that kubeadm accepts: `plugins_1_11_0` in migration/versions.go of github.com/coredns/corefile-migration.
#[rustfmt::skip]
const MIGRATED_PLUGINS: [&str; 16] = [
    "autopath", "cache", "errors", "forward", "health", "hosts", "k8s_external", "kubernetes", "loadbalance", "log", "loop",
    "prometheus", "ready", "reload", "rewrite", "transfer",
];

/// The probe for the ConfigMap and the Deployment of CoreDNS, on a control plane.
#[must_use]
pub(crate) fn corefile_probe() -> Probe {
    Query::Corefile.probe(&[])
}

/// Who wrote a Corefile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Author {
    Provision,
    Kubeadm,
    /// A user edited the text of provision.
    UserAfterProvision,
    /// A user edited the text of kubeadm, or wrote another one.
    User,
}

/// CoreDNS as the cluster has it.
#[derive(Clone, PartialEq, Eq)]
pub struct Installed {
    /// The whole ConfigMap.
    pub(crate) map: Value,
    pub(crate) replicas: u64,
    pub(crate) ready: u64,
}

// The Corefile of a user may contain credentials.
impl fmt::Debug for Installed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CoreDNS with {} of {} pods ready", self.ready, self.replicas)
    }
}

/// The answer to [`corefile_probe`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum CoreDns {
    /// The answer cannot be read.
    #[default]
    Unknown,
    /// The cluster does not have the ConfigMap and the Deployment that kubeadm creates.
    Absent,
    Installed(Installed),
}

impl CoreDns {
    #[must_use]
    pub(crate) fn read(answer: &Answer) -> Self {
        answer.output().map_or(Self::Unknown, Self::parse)
    }

    /// Reads the ConfigMap and the Deployment as a JSON list.
    #[must_use]
    pub fn parse(stdout: &str) -> Self {
        let list: Value = serde_json::from_str(stdout).unwrap_or_default();
        let Some(items) = list["items"].as_array() else { return Self::Unknown };
        let of_kind = |kind: &str| items.iter().find(|item| item["kind"] == kind);
        let is_map = |map: &&Value| map["metadata"].is_object() && map["data"].is_object();
        let (Some(map), Some(deployment)) = (of_kind("ConfigMap").filter(is_map), of_kind("Deployment")) else {
            return Self::Absent;
        };
        Self::Installed(Installed {
            map: map.clone(),
            replicas: deployment["spec"]["replicas"].as_u64().unwrap_or(1),
            ready: deployment["status"]["readyReplicas"].as_u64().unwrap_or(0),
        })
    }
}

impl Installed {
    pub(crate) fn corefile(&self) -> &str {
        self.map["data"]["Corefile"].as_str().unwrap_or_default()
    }

    /// The servers of the root zone, where provision's Corefile names them.
    pub(crate) fn named_upstream(&self, domain: &str) -> Option<Upstream> {
        let forward =
            self.corefile().lines().find_map(|line| line.trim().strip_prefix("forward . ")?.strip_suffix(" {"));
        let servers: Vec<SocketAddr> = forward?.split(' ').map(name_server).collect::<Option<_>>()?;
        let outside = servers.into_iter().filter(|server| !server.ip().is_loopback()).collect();
        (self.author(domain) == Author::Provision).then_some(Upstream::Servers(outside))
    }

    /// The plugins of the Corefile at which the check `CoreDNSUnsupportedPlugins` of `kubeadm upgrade` fails.
    pub(crate) fn unsupported_plugins(&self) -> BTreeSet<&str> {
        let (mut depth, mut found) = (0_usize, BTreeSet::new());
        for words in self.lines() {
            found.extend(words.first().filter(|name| depth == 1 && **name != "}" && !MIGRATED_PLUGINS.contains(name)));
            let count = |brace: &str| words.iter().filter(|word| **word == brace).count();
            depth = (depth + count("{")).saturating_sub(count("}"));
        }
        found
    }

    /// The files that the Corefile names, and that the pods do not have when kubeadm has written their Deployment.
    pub(crate) fn own_files(&self) -> BTreeSet<&str> {
        let is_own = |word: &&str| word.starts_with('/') && !["/etc/resolv.conf", "/etc/hosts"].contains(word);
        self.lines().flatten().filter(is_own).collect()
    }

    /// The words of each line of the Corefile, without comments.
    fn lines(&self) -> impl Iterator<Item = Vec<&str>> {
        self.corefile().lines().map(|line| line.split_whitespace().take_while(|word| !word.starts_with('#')).collect())
    }

    /// Whether pods may still run with an earlier Corefile.
    pub(crate) fn is_rolling(&self) -> bool {
        self.map["metadata"]["annotations"][ROLLOUT_MARK].is_string()
    }

    /// `domain` is that of the cluster.
    pub(crate) fn author(&self, domain: &str) -> Author {
        let text = self.corefile();
        if let Some((checksum, body)) = text.strip_prefix(HEADER).and_then(|rest| rest.split_once('\n')) {
            let same = checksum == Digest::of(body.as_bytes()).short();
            return if same { Author::Provision } else { Author::UserAfterProvision };
        }
        let is_default = |uncached| text.split_whitespace().eq(of_kubeadm(domain, uncached).split_whitespace());
        if is_default(false) || is_default(true) { Author::Kubeadm } else { Author::User }
    }
}

/// The Corefile that kubeadm installs, apart from white space. Newer versions have `uncached`: see [`corefile`].
fn of_kubeadm(domain: &str, uncached: bool) -> String {
    let (cluster, forward) = (kubernetes(domain), forward("/etc/resolv.conf"));
    let cache = cache(domain, uncached);
    format!(
        ".:53 {{\n    errors\n{HEALTH}{cluster}    prometheus :9153\n{forward}{cache}    loop\n    reload\n    loadbalance\n}}\n"
    )
}

const HEALTH: &str = "    health {\n       lameduck 5s\n    }\n";

fn kubernetes(domain: &str) -> String {
    format!(
        "    ready\n    kubernetes {domain} in-addr.arpa ip6.arpa {{\n       pods insecure\n       \
         fallthrough in-addr.arpa ip6.arpa\n       ttl 30\n    }}\n"
    )
}

fn forward(to: &str) -> String {
    format!("    forward . {to} {{\n       max_concurrent 1000\n    }}\n")
}

fn cache(domain: &str, uncached: bool) -> String {
    if !uncached {
        return "    cache 30\n".into();
    }
    format!("    cache 30 {{\n       disable success {domain}\n       disable denial {domain}\n    }}\n")
}

/// Where CoreDNS sends queries for names outside the cluster and the stub zones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Upstream {
    /// To the name servers of the node on which it runs.
    OfNode,
    /// To these servers. Without any, such names do not exist.
    Servers(Vec<SocketAddr>),
}

/// The Corefile for the inventory. With `uncached`, answers for the cluster's domain are not cached.
///
/// It has no `reload`, so that a change reaches only the new pods of a rollout, and the old ones serve if those fail.
/// `kubeadm upgrade` replaces a Corefile that has the plugins of its default, whatever server it forwards to (`Default`
/// in github.com/coredns/corefile-migration). Without `reload` it keeps this one.
pub(crate) fn corefile(inv: &Inventory, upstream: &Upstream, uncached: bool) -> String {
    let domain = &inv.network.domain;
    let no_names = *upstream == Upstream::Servers(Vec::new());
    let to = match upstream {
        Upstream::OfNode => "/etc/resolv.conf".into(),
        Upstream::Servers(_) if no_names => format!("127.0.0.1:{NO_NAMES_PORT}"),
        Upstream::Servers(servers) => addresses(servers.iter().copied()),
    };
    let block = |zone: &str, cluster: &str, to: &str| {
        let (hosts, forward) = (hosts(inv, zone), forward(to));
        let cache = cache(domain, uncached);
        format!(
            "{zone}:53 {{\n    errors\n{cluster}{hosts}    prometheus :9153\n{forward}{cache}    loop\n    loadbalance\n}}\n"
        )
    };
    let mut body = block(".", &format!("{HEALTH}{}", kubernetes(domain)), &to);
    for (zone, servers) in &inv.dns.stub_zones {
        // Only the block with the longest zone gets a query, also one for a name or an address of the cluster.
        let has_cluster = is_in_zone(domain, zone) || is_in_zone(zone, "arpa");
        let cluster = if has_cluster { kubernetes(domain) } else { String::new() };
        body += &block(zone, &cluster, &addresses(servers.iter().filter_map(|server| name_server(server))));
    }
    if no_names {
        // Without a forwarder CoreDNS answers SERVFAIL, after which some resolvers wait for their timeout. `template`
        // needs its own block, because it runs before `hosts` and `kubernetes`.
        let _ = write!(
            body,
            ".:{NO_NAMES_PORT} {{\n    bind 127.0.0.1\n    template ANY ANY {{\n       rcode NXDOMAIN\n    }}\n}}\n"
        );
    }
    format!("{HEADER}{}\n{body}", Digest::of(body.as_bytes()).short())
}

fn addresses(servers: impl Iterator<Item = SocketAddr>) -> String {
    let word = |server: SocketAddr| if server.port() == 53 { server.ip().to_string() } else { server.to_string() };
    servers.map(word).collect::<Vec<_>>().join(" ")
}

/// The entries of `dns.hosts` that the block of `zone` needs: its names, or all for a zone of addresses.
fn hosts(inv: &Inventory, zone: &str) -> String {
    let all = zone == "." || is_in_zone(zone, "arpa");
    let entries = inv.dns.hosts.iter().filter(|(name, _)| all || is_in_zone(name, zone));
    let line = |name: &str, address: &IpAddr| format!("       {address} {name}\n");
    let lines: String = entries.flat_map(|(name, all)| all.iter().map(|address| line(name, address))).collect();
    if lines.is_empty() { lines } else { format!("    hosts {{\n{lines}       ttl 30\n       fallthrough\n    }}\n") }
}

/// The text without the arguments of the options with which plugins of CoreDNS take credentials.
pub(crate) fn without_credentials(corefile: &str) -> String {
    const OPTIONS: [&str; 6] = ["aws_access_key", "client", "credentials", "password", "secret", "token"];
    let masked = |line: &str| {
        let start = OPTIONS.iter().filter_map(|option| Some(line.find(&format!("{option} "))? + option.len())).min();
        let start = start.or_else(|| OPTIONS.iter().find_map(|o| Some(line.find(&format!("{o}\t"))? + o.len())));
        start.map_or_else(|| format!("{line}\n"), |at| format!("{} (masked)\n", &line[..at]))
    };
    corefile.lines().map(masked).collect()
}
