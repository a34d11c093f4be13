//! `[security.firewall]`: which connections the hosts accept.

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[security.firewall]`: rules for the connections that the hosts accept. They do not filter the traffic of pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Firewall {
    /// Who writes the rules of the hosts.
    pub mode: FirewallMode,
    /// The networks from which people and provision log in over SSH. Without this key: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<crate::inventory::formats::CidrText>>")]
    pub ssh_sources: Option<Vec<IpNet>>,
    /// The networks outside the cluster that use the Kubernetes API. Without this key: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<crate::inventory::formats::CidrText>>")]
    pub api_sources: Option<Vec<IpNet>>,
    /// The networks outside the cluster that use NodePorts. Without this key: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<crate::inventory::formats::CidrText>>")]
    pub node_port_sources: Option<Vec<IpNet>>,
    /// Other connections that all hosts accept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<Allow>,
}

/// Who writes the firewall rules of the hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FirewallMode {
    /// The site. provision removes its own rules.
    Off,
    /// provision, in a table of nftables.
    Nftables,
    /// The site, in firewalld or ufw. provision adds what the hosts and pods of the cluster need.
    Host,
}

/// `[[security.firewall.allow]]`: connections that all hosts accept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Allow {
    /// Where the connections come from. An empty list accepts none. Without this key: everywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<crate::inventory::formats::CidrText>>")]
    pub sources: Option<Vec<IpNet>>,
    /// TCP ports. Without `tcp` and `udp`: everything that comes from `sources`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tcp: Vec<u16>,
    /// UDP ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub udp: Vec<u16>,
}
