//! The networks of pods and services: `[network]`, `[cni]` and `[kube_proxy]`.

use std::collections::BTreeMap;

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[network]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    /// Pod networks: one, or one IPv4 and one IPv6 for dual stack.
    #[schemars(with = "Vec<crate::inventory::formats::CidrText>")]
    pub pods: Vec<IpNet>,
    /// Service networks: one, or one IPv4 and one IPv6 for dual stack.
    #[schemars(with = "Vec<crate::inventory::formats::CidrText>")]
    pub services: Vec<IpNet>,
    /// The prefix length of each node's share of the (IPv4) pod network.
    pub node_prefix: u8,
    /// The prefix length of each node's share of the IPv6 pod network.
    pub node_prefix_v6: u8,
    /// The cluster's DNS domain.
    pub domain: String,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            pods: vec![IpNet::V4(ipnet::Ipv4Net::new_assert([10, 244, 0, 0].into(), 16))],
            services: vec![IpNet::V4(ipnet::Ipv4Net::new_assert([10, 96, 0, 0].into(), 16))],
            node_prefix: 24,
            node_prefix_v6: 64,
            domain: "cluster.local".into(),
        }
    }
}

/// `[cni]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Cni {
    /// The pod network plugin.
    pub plugin: CniPlugin,
    /// With "bridge": the MTU of pod interfaces. Default: 1500, or the lower MTU of the node's own interface.
    pub mtu: Option<u32>,
    /// With "bridge": whether packets of pods leave the cluster with the address of their node. Default: true. Set it to
    /// false where the routers of the site have routes to the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub masquerade: Option<bool>,
}

impl Default for Cni {
    fn default() -> Self {
        Self { plugin: CniPlugin::Bridge, mtu: None, masquerade: None }
    }
}

/// A pod network plugin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CniPlugin {
    /// bridge + host-local with static routes between the nodes: for nodes on one flat L2 network.
    Bridge,
    /// No plugin: install one yourself. Until then nodes may stay NotReady, and `verify` does not wait for them.
    None,
}

/// `[kube_proxy]`
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct KubeProxy {
    /// Merged into the KubeProxyConfiguration.
    pub config: BTreeMap<String, serde_json::Value>,
}
