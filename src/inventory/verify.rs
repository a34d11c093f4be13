//! `[verify]`: the checks that show that nodes and pods work.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[verify]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Verify {
    /// The image of the test pods: it must have /bin/busybox or `busybox` on PATH.
    pub image: String,
    /// How long nodes and pods may take to become ready, in seconds.
    pub timeout_s: u64,
    /// Servers outside the cluster to which a test pod on every node must connect over TCP, like "ldap.example:636".
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outside: Vec<String>,
    /// The checks that `status`, `plan` and `apply` omit, because the network of the site forbids them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skip: Vec<NodeCheck>,
    /// The components of `[platform]` whose checks `apply` and `verify` omit, because they cannot pass at the site.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skip_components: Vec<String>,
    /// Labels that a policy of the site requires. The test pods and their namespace get them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

impl Default for Verify {
    fn default() -> Self {
        Self {
            image: "docker.io/library/busybox:1.36".into(),
            timeout_s: 180,
            outside: Vec::new(),
            skip: Vec::new(),
            skip_components: Vec::new(),
            labels: BTreeMap::new(),
        }
    }
}

/// A check of every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeCheck {
    /// The node has routes to the pods of the other nodes and to Services.
    Routes,
    /// The kernel forwards and filters the packets of pods.
    Forwarding,
    /// Packets of pods leave the cluster with the address of the node.
    Masquerade,
    /// The name of the API endpoint resolves to the load balancer on the node.
    Endpoint,
    /// The node connects to the Service of the API.
    Services,
    /// With "bridge": the plugin is complete, and a pod connects to the Service of the API.
    Pods,
    /// containerd answers, and its disk and that of the kubelet accept writes.
    Runtime,
    /// A test pod resolves the name of a Service.
    Dns,
}

/// The name or address and the port of an entry of `verify.outside`. `None` for text of another form.
#[must_use]
pub fn host_and_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(inside) => inside.strip_suffix(']').filter(|address| address.parse::<std::net::Ipv6Addr>().is_ok())?,
        None => Some(host).filter(|name| !name.contains(':'))?,
    };
    Some((host, port.parse().ok().filter(|port| *port != 0)?))
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    #[test]
    fn server_outside_the_cluster_needs_a_host_and_a_port() {
        let is_valid = |server: &str| {
            parse(&format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"haproxy\"\n[verify]\noutside = [\"{server}\"]\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            ))
            .is_ok()
        };
        for server in ["ldap.example:636", "192.0.2.5:443", "[2001:db8::5]:443"] {
            assert!(is_valid(server), "{server}");
        }
        for server in
            ["ldap.example", "a:0", "a:65536", ":443", "2001:db8::5:443", "[a]:1", "-e:1", "a b:1", "https://a:1"]
        {
            assert!(!is_valid(server), "{server}");
        }
    }
}
