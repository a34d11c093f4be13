//! The settings that a cluster keeps from its installation on. kubeadm reads them once. Afterwards they are in
//! certificates, kubeconfigs and objects that no tool can replace while the cluster serves. Pure.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::config::API_PORT;
use crate::core::limits::yaml;
use crate::inventory::{EtcdMode, Inventory};

/// The settings that no rolling change can replace. `None`: the configuration of the cluster does not specify the
/// setting.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ImmutableSettings {
    /// `controlPlaneEndpoint`, host and port.
    pub endpoint: Option<String>,
    /// `networking.podSubnet`, the primary IP family first.
    pub pods: Option<Vec<IpNet>>,
    /// `networking.serviceSubnet`, the primary IP family first.
    pub services: Option<Vec<IpNet>>,
    /// `networking.dnsDomain`
    pub domain: Option<String>,
    /// Whether etcd runs as static pods of the control planes, or is external.
    pub etcd: Option<EtcdMode>,
}

/// kubeadm uses the port of the API servers for an endpoint without one.
fn with_port(endpoint: String) -> String {
    match endpoint.parse::<std::net::IpAddr>() {
        Ok(address) => std::net::SocketAddr::new(address, API_PORT).to_string(),
        Err(_) if endpoint.contains(':') => endpoint,
        Err(_) => format!("{endpoint}:{API_PORT}"),
    }
}

impl ImmutableSettings {
    /// Returns the settings of the inventory.
    #[must_use]
    pub fn wanted(inv: &Inventory) -> Self {
        let plain = |nets: &[IpNet]| Some(nets.iter().map(IpNet::trunc).collect());
        Self {
            endpoint: Some(inv.api_endpoint().authority()),
            pods: plain(&inv.network.pods),
            services: plain(&inv.network.services),
            domain: Some(inv.network.domain.clone()),
            etcd: Some(inv.etcd.mode),
        }
    }

    /// Reads a ClusterConfiguration. `None` when the text is not one.
    #[must_use]
    pub fn read(configuration: &str) -> Option<Self> {
        let all: Value = yaml::from_str(configuration).ok()?;
        let text = |value: &Value| value.as_str().filter(|t| !t.is_empty()).map(str::to_owned);
        // When one network cannot be read, the whole list is unknown. It must not count as empty.
        let networks = |value: &Value| -> Option<Vec<IpNet>> {
            text(value)?.split(',').map(|n| n.trim().parse::<IpNet>().map(|n| n.trunc()).ok()).collect()
        };
        let etcd = match &all["etcd"] {
            Value::Object(etcd) if etcd.contains_key("external") => Some(EtcdMode::External),
            Value::Object(etcd) if etcd.contains_key("local") => Some(EtcdMode::Stacked),
            _ => None,
        };
        let networking = &all["networking"];
        all.is_object().then(|| Self {
            endpoint: text(&all["controlPlaneEndpoint"]).map(with_port),
            pods: networks(&networking["podSubnet"]),
            services: networks(&networking["serviceSubnet"]),
            domain: text(&networking["dnsDomain"]),
            etcd,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ClusterConfiguration as kubeadm stores it, with its defaults and in its order.
    const KEPT: &str = "apiServer:\n  timeoutForControlPlane: 4m0s\napiVersion: kubeadm.k8s.io/v1beta3\n\
        clusterName: lab\ncontrolPlaneEndpoint: api.lab.internal:8443\netcd:\n  local:\n    dataDir: /var/lib/etcd\n\
        kind: ClusterConfiguration\nnetworking:\n  dnsDomain: cluster.local\n  podSubnet: 10.244.0.0/16,fd00:1::/56\n\
        serviceSubnet: 10.96.0.0/16\n";

    #[test]
    fn networks_endpoint_and_etcd_mode_are_read_from_cluster_configuration() {
        let text = KEPT.replace("serviceSubnet", "  serviceSubnet");
        let nets = |all: &[&str]| Some(all.iter().filter_map(|n| n.parse::<IpNet>().ok()).collect::<Vec<_>>());
        let found = ImmutableSettings {
            endpoint: Some("api.lab.internal:8443".into()),
            pods: nets(&["10.244.0.0/16", "fd00:1::/56"]),
            services: nets(&["10.96.0.0/16"]),
            domain: Some("cluster.local".into()),
            etcd: Some(EtcdMode::Stacked),
        };
        assert_eq!(ImmutableSettings::read(&text), Some(found.clone()));
        let beside =
            text.replace("  local:\n    dataDir: /var/lib/etcd", "  external:\n    endpoints: [https://e1:2379]");
        assert_eq!(
            ImmutableSettings::read(&beside),
            Some(ImmutableSettings { etcd: Some(EtcdMode::External), ..found })
        );
    }

    #[test]
    fn missing_or_invalid_values_of_cluster_configuration_are_unknown() {
        assert_eq!(ImmutableSettings::read("kubernetesVersion: v1.36.2\n"), Some(ImmutableSettings::default()));
        let odd = "networking:\n  podSubnet: ten\n  serviceSubnet: ''\netcd: {}\n";
        assert_eq!(ImmutableSettings::read(odd), Some(ImmutableSettings::default()));
        for nothing in ["", "- a\n", ":", "word"] {
            assert_eq!(ImmutableSettings::read(nothing), None, "{nothing}");
        }
    }
}
