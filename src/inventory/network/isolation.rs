//! The network policy of `platform.isolated_namespaces`.

use serde_json::{Value, json};

use crate::inventory::addons::charts::Chart;
use crate::inventory::addons::objects_chart::objects_chart;
use crate::inventory::model::Inventory;

/// The name of the releases with the policy.
pub const ISOLATION: &str = "isolation";
/// The port of the API servers behind the Service `kubernetes`.
const API_PORT: u16 = 6443;

impl Inventory {
    /// The policy that denies all connections of the pods of a namespace except those to DNS and to the API servers.
    #[must_use]
    pub fn isolation_policy(&self, namespace: &str) -> Value {
        let planes: Vec<Value> = self
            .control_planes()
            .iter()
            .flat_map(|node| std::iter::once(node.address).chain(node.second_address))
            .map(|ip| json!({ "ipBlock": { "cidr": format!("{ip}/{}", if ip.is_ipv4() { 32 } else { 128 }) } }))
            .collect();
        let dns = json!({
            "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": "kube-system" } },
            "podSelector": { "matchLabels": { "k8s-app": "kube-dns" } },
        });
        json!({
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": { "name": "default-deny", "namespace": namespace },
            "spec": {
                "podSelector": {},
                "policyTypes": ["Ingress", "Egress"],
                "egress": [
                    { "to": [dns], "ports": [{ "protocol": "UDP", "port": 53 }, { "protocol": "TCP", "port": 53 }] },
                    { "to": planes, "ports": [{ "protocol": "TCP", "port": API_PORT }] },
                ],
            },
        })
    }
}

/// The release with the policy of a namespace.
pub(in crate::inventory) fn isolation(inv: &Inventory, namespace: &str) -> Chart {
    objects_chart(ISOLATION, namespace, vec![inv.isolation_policy(namespace)])
}
