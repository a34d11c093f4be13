//! The network of a node: the programs that manage it, and the files with which the settings of provision survive them.
//! Pure.

pub(crate) mod dns;
pub mod effects;
pub(crate) mod firewall;
pub mod site_firewall;

use std::fmt::Write as _;
use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::files::render::render;
use crate::core::error::Result;
use crate::core::escape::plain_word;
use crate::core::node_paths::{NETWORK_PROGRAM, SYSCTL_FILE};
use crate::host::{Answer, Probe, Query};
use site_firewall::SiteFirewall;

/// The program that keeps what [`Network`] lists.
pub const KEEP_NETWORK: &str = concat!("#!/bin/sh\n# Written by provision\n", include_str!("network/keep_network.sh"));
/// The drop-in with which NetworkManager ignores the interfaces of pod networks.
pub const NETWORK_MANAGER_CONF: &str = include_str!("../../../templates/network-manager.conf");
/// The drop-in with which systemd-networkd keeps the routes of other programs.
pub const NETWORKD_CONF: &str = include_str!("../../../templates/networkd.conf");

/// The programs of the site that manage the network of a host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NetworkPrograms {
    /// Whether NetworkManager runs.
    pub network_manager: bool,
    /// Whether systemd-networkd runs.
    pub networkd: bool,
    /// The firewall that is active.
    pub firewall: Option<SiteFirewall>,
    /// Whether that firewall passes the packets of pods.
    pub passes_pods: bool,
    /// Whether provision has added rules to a firewall of the site.
    pub own_rules: bool,
}

impl NetworkPrograms {
    /// The probe for a cluster with these pod networks.
    #[must_use]
    pub fn probe(pods: &[IpNet]) -> Probe {
        Probe::Shell(Query::NetworkPrograms, pods.iter().map(IpNet::to_string).collect())
    }

    /// Reads the answer to [`probe`](Self::probe).
    pub fn read(answer: &Answer) -> Result<Self> {
        let fields = answer.fields()?;
        let firewall = fields.text("firewall")?;
        Ok(Self {
            network_manager: fields.flag("NetworkManager")?,
            networkd: fields.flag("systemd-networkd")?,
            firewall: [SiteFirewall::Firewalld, SiteFirewall::Ufw].into_iter().find(|f| f.name() == firewall),
            passes_pods: fields.flag("passes_pods")?,
            own_rules: fields.flag("own_rules")?,
        })
    }
}

/// The network settings that a node keeps.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Network {
    /// The kernel settings that must be 1.
    pub forwarding: Vec<&'static str>,
    /// The pod subnets of the other nodes, each with the address of its node.
    pub pods: Vec<(IpNet, IpAddr)>,
    /// The networks of Services, each with the address of this node in its family.
    pub services: Vec<(IpNet, IpAddr)>,
    /// The gateway of the pods that needs a route, with the address of this node.
    pub gateway: Option<(IpAddr, IpAddr)>,
    /// The pod subnets of this node, whose packets leave the cluster with the address of the node.
    pub masquerade: Vec<IpNet>,
    /// The destinations that are part of the cluster.
    pub inside: Vec<IpNet>,
    /// The name of the API endpoint, when it resolves to this node.
    pub endpoint: Option<String>,
}

impl Network {
    /// The file that [`KEEP_NETWORK`] reads.
    ///
    /// # Errors
    /// The name of the endpoint is not a plain word.
    pub fn conf(&self) -> Result<String> {
        let mut text = "# Written by provision\n".to_owned();
        let mut line = |line: String| _ = writeln!(text, "{line}");
        self.forwarding.iter().for_each(|key| line(format!("forward {key}")));
        if let Some(name) = &self.endpoint {
            line(format!("endpoint {}", plain_word(name)?));
        }
        self.services.iter().for_each(|(to, from)| line(format!("route {to} from {from}")));
        // Without a prefix length, as `ip route` prints it. Otherwise the program would delete it as a route of the past.
        if let Some((to, from)) = self.gateway {
            line(format!("route {to} from {from}"));
        }
        self.pods.iter().for_each(|(to, via)| line(format!("route {to} via {via}")));
        self.masquerade.iter().for_each(|pods| line(format!("masquerade {pods}")));
        let masquerades = |to: &&IpNet| self.masquerade.iter().any(|own| own.addr().is_ipv4() == to.addr().is_ipv4());
        self.inside.iter().filter(masquerades).for_each(|to| line(format!("except {to}")));
        Ok(text)
    }
}

/// The routes to pods in the answer with the content of [`Network::conf`].
#[must_use]
pub fn pod_routes(answer: &Answer) -> Vec<(IpNet, IpAddr)> {
    let read = |line: &str| {
        let (to, via) = line.strip_prefix("route ")?.split_once(" via ")?;
        to.parse().ok().zip(via.parse().ok())
    };
    super::files::file::text(answer).unwrap_or_default().lines().filter_map(read).collect()
}

/// The unit that runs [`KEEP_NETWORK`].
pub fn routes_unit() -> Result<String> {
    render("pod-routes.service", json!({ "program": NETWORK_PROGRAM }))
}

/// The drop-in that restores the settings of the host before each start of the kubelet, and names its node.
pub fn before_kubelet(node: &str, swap_off: bool) -> Result<String> {
    render(
        "20-provision.conf",
        json!({ "program": NETWORK_PROGRAM, "sysctls": SYSCTL_FILE, "swap_off": swap_off, "node": node }),
    )
}
