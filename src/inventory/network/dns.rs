//! `[dns]`: how the cluster's DNS resolves names outside the cluster.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most servers that the plugin `forward` of CoreDNS accepts.
pub const MOST_NAME_SERVERS: usize = 15;

/// `[dns]`: how pods resolve names outside the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Dns {
    /// The name servers for all names outside the cluster, like "192.0.2.53" or "192.0.2.53:5353". With an empty list,
    /// such names do not exist. Without this key: the name servers of the nodes, if they have any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forwarders: Option<Vec<String>>,
    /// Zones with their own name servers, like `{ "corp.example" = ["192.0.2.53"] }`.
    pub stub_zones: BTreeMap<String, Vec<String>>,
    /// Names with fixed addresses, like `{ "registry.corp.example" = ["192.0.2.10"] }`.
    #[schemars(with = "BTreeMap<String, Vec<crate::inventory::formats::IpText>>")]
    pub hosts: BTreeMap<String, Vec<IpAddr>>,
    /// The domains that new pods search after those of the cluster. Without this key: the search domains of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search: Option<Vec<String>>,
    /// Replace a Corefile that was edited before provision managed it. The ConfigMap keeps a copy.
    pub overwrite: bool,
    /// Run a cache of DNS on every node (NodeLocal DNSCache).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub node_local: bool,
    /// The image of that cache, when it is not the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_local_image: Option<String>,
}

impl Dns {
    pub(in crate::inventory) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a key is set that only the configuration of CoreDNS can implement.
    #[must_use]
    pub fn sets_corefile(&self) -> bool {
        self.forwarders.is_some() || !self.stub_zones.is_empty() || !self.hosts.is_empty() || self.overwrite
    }
}

/// Reads `ADDRESS` or `ADDRESS:PORT`.
#[must_use]
pub fn name_server(text: &str) -> Option<SocketAddr> {
    text.parse().map(|address| SocketAddr::new(address, 53)).or_else(|_| text.parse()).ok()
}

/// Whether `name` is `zone` or a name below it.
#[must_use]
pub fn is_in_zone(name: &str, zone: &str) -> bool {
    name.strip_suffix(zone).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}
