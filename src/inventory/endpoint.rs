//! How clients and nodes reach the API: `[endpoint]`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[endpoint]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Endpoint {
    /// How clients and nodes reach the API.
    pub mode: EndpointMode,
    /// The name (or, for a VIP and `external`, the address) of the endpoint, as written into kubeconfigs and
    /// certificates. With `haproxy` and `local`, every node resolves this name to itself through /etc/hosts. Default
    /// with `first-node`: the address of the first control plane.
    #[serde(default)]
    pub host: Option<String>,
    /// The endpoint's port. Default: 6443, or 8443 with the haproxy modes (the API servers use 6443).
    #[serde(default)]
    pub port: Option<u16>,
    /// The network interface that carries a virtual address (keepalived-haproxy, kube-vip). Default: on each control
    /// plane, the interface that has its `address`.
    #[serde(default)]
    pub interface: Option<String>,
    /// The virtual router id of keepalived, 1 to 255.
    #[serde(default)]
    pub virtual_router_id: Option<u8>,
    /// The image of the balancer's static pod. The default depends on the mode.
    #[serde(default)]
    pub image: Option<String>,
    /// The image of keepalived in mode keepalived-haproxy, when it is not the default.
    #[serde(default)]
    pub keepalived_image: Option<String>,
    /// With `local`: replace the balancers of Kubespray or KubeKey by the haproxy of `provision`, in the waves of an upgrade.
    /// Without it, a worker keeps its balancer as long as that lists exactly the control planes, and until an upgrade.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace_balancers: bool,
}

/// How clients and nodes reach the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum EndpointMode {
    /// The address of the first control plane. The endpoint is lost with that host.
    FirstNode,
    /// A load balancer that other people operate.
    External,
    /// A local TCP balancer on every node, as a static pod.
    Haproxy,
    /// A virtual address held by keepalived in front of haproxy on the control planes.
    KeepalivedHaproxy,
    /// A virtual address held by kube-vip on the control planes.
    KubeVip,
    /// Port 6443 of every node: the API server on a control plane, and a TCP balancer on a worker, as with Kubespray.
    Local,
}

impl EndpointMode {
    /// Whether every node resolves the name of the endpoint to itself, so that only nodes can use it.
    #[must_use]
    pub fn is_on_every_node(self) -> bool {
        matches!(self, Self::Haproxy | Self::Local)
    }
}
