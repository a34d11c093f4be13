//! Settings that depend on several tables of the inventory.

use crate::inventory::CniPlugin;
use std::path::PathBuf;

use super::EndpointMode;
use super::etcd::EtcdMode;
use super::model::Inventory;
use super::network::firewall::{Firewall, FirewallMode};
use super::nodes::host::Host;
use super::security::ENCRYPTION;
use super::settings::control_plane::{Component, ComponentFile};
use crate::core::secret::SecretText;

/// The first and the last port for NodePorts when the API server has no argument for them.
const NODE_PORTS: (u16, u16) = (30_000, 32_767);

impl Inventory {
    /// The components of the control plane: the table of the inventory, the name in messages, and the settings.
    #[must_use]
    pub fn components(&self) -> [(&'static str, &'static str, &Component); 3] {
        [
            ("apiserver", "the API server", &self.apiserver),
            ("controller_manager", "the controller manager", &self.controller_manager),
            ("scheduler", "the scheduler", &self.scheduler),
        ]
    }

    /// A sentence with the settings that a running cluster cannot change.
    #[must_use]
    pub fn permanent_choices(&self) -> String {
        let list =
            |networks: &[ipnet::IpNet]| networks.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
        let etcd = if self.etcd.mode == EtcdMode::Stacked { "on the control planes" } else { "external" };
        let own_network = if self.cni.plugin == CniPlugin::Bridge { "bridge" } else { "none" };
        let pod_network = self.platform.pod_network().map_or(own_network, |entry| entry.name.as_str());

        format!(
            "these choices cannot be changed after the installation: pods in {}, Services in {}, the domain {}, the API at {}, etcd {etcd}, and the pod network {pod_network}",
            list(&self.network.pods),
            list(&self.network.services),
            self.network.domain,
            self.api_endpoint().authority()
        )
    }

    /// A line of `init` and `validate` when no host accepts the pods of applications, or nothing.
    #[must_use]
    pub fn note_on_workloads(&self) -> &'static str {
        if self.hosts.iter().any(|host| host.role.runs_workloads()) {
            return "";
        }
        "Note: no node accepts the pods of applications; add workers, or give the control planes role = \"both\"\n"
    }

    /// The file with the keys with which the API servers encrypt objects in etcd. `None` when `apply` copies no such file.
    #[must_use]
    pub fn encryption_file(&self) -> Option<&ComponentFile> {
        let path = self.apiserver.extra_args.get(ENCRYPTION)?;
        self.apiserver.files.iter().find(|file| file.path == *path)
    }

    /// Whether a member of etcd runs on this host, as a static pod or as a unit.
    #[must_use]
    pub fn has_member_on(&self, host: &Host) -> bool {
        self.etcd.mode == EtcdMode::Stacked && host.role.is_control_plane() || self.etcd.runs_on(&host.name)
    }

    /// The address of the API that keepalived or kube-vip moves between the control planes.
    #[must_use]
    pub fn virtual_address(&self) -> Option<std::net::IpAddr> {
        let is_virtual = matches!(self.endpoint.mode, EndpointMode::KeepalivedHaproxy | EndpointMode::KubeVip);
        self.endpoint.host.as_ref().filter(|_| is_virtual)?.parse().ok()
    }

    /// The interface for the virtual address that the inventory names for this host.
    #[must_use]
    pub fn endpoint_interface(&self, name: &str) -> Option<&String> {
        let host = self.hosts.iter().find(|host| host.name == name);
        host.and_then(|host| host.endpoint_interface.as_ref()).or(self.endpoint.interface.as_ref())
    }

    /// The same inventory with other content of [`encryption_file`](Self::encryption_file).
    #[must_use]
    pub fn with_encryption(&self, content: &SecretText) -> Self {
        let mut inv = self.clone();
        let path = inv.apiserver.extra_args.get(ENCRYPTION).cloned();
        for file in inv.apiserver.files.iter_mut().filter(|file| Some(&file.path) == path.as_ref()) {
            file.content = Some(content.clone());
        }
        inv
    }

    /// The path on the operator's machine of a file of a component.
    #[must_use]
    pub fn source_of(&self, file: &ComponentFile) -> PathBuf {
        self.locate(&file.source)
    }

    pub(super) fn components_mut(&mut self) -> [&mut Component; 3] {
        [&mut self.apiserver, &mut self.controller_manager, &mut self.scheduler]
    }

    /// The firewall, if provision writes its rules.
    #[must_use]
    pub fn own_firewall(&self) -> Option<&Firewall> {
        self.security.firewall.as_ref().filter(|firewall| firewall.mode == FirewallMode::Nftables)
    }

    /// Whether provision adds rules to firewalld and ufw.
    #[must_use]
    pub fn opens_host_firewall(&self) -> bool {
        self.security.firewall.as_ref().is_some_and(|firewall| firewall.mode == FirewallMode::Host)
    }

    /// The first and the last port for NodePorts. `None` when `service-node-port-range` has another form than
    /// `FIRST-LAST`.
    #[must_use]
    pub fn node_ports(&self) -> Option<(u16, u16)> {
        let Some(range) = self.apiserver.extra_args.get("service-node-port-range") else { return Some(NODE_PORTS) };
        let (first, last) = range.split_once('-')?;
        let ports = (first.trim().parse().ok()?, last.trim().parse().ok()?);
        (0 < ports.0 && ports.0 <= ports.1).then_some(ports)
    }

    /// Whether control planes write metrics for Prometheus.
    #[must_use]
    pub fn has_node_metrics(&self) -> bool {
        self.monitoring.node_metrics.unwrap_or(self.platform.monitoring.is_some())
    }
}
