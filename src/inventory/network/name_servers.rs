//! What the other tables of the inventory say about name servers.

use std::net::IpAddr;

use crate::inventory::model::Inventory;

impl Inventory {
    /// Why CoreDNS cannot forward queries to this address. `None` when it can.
    #[must_use]
    pub fn unusable_name_server(&self, address: IpAddr) -> Option<&'static str> {
        let address = address.to_canonical();
        // kubeadm gives the Service of CoreDNS the tenth address.
        let own = |net: &ipnet::IpNet| net.hosts().nth(if net.addr().is_ipv4() { 9 } else { 10 });
        if address.is_loopback() || address.is_unspecified() {
            Some("is CoreDNS itself in its pod")
        } else if self.network.services.iter().any(|net| own(net) == Some(address)) {
            Some("is the Service of CoreDNS itself")
        } else if address.is_multicast() || matches!(address, IpAddr::V6(a) if a.is_unicast_link_local()) {
            Some("is not reachable from a pod")
        } else {
            None
        }
    }

    /// The file with name servers that `[kubelet]` sets.
    #[must_use]
    pub fn kubelet_resolv_conf(&self) -> Option<&str> {
        let argument = self.kubelet.extra_args.get("resolv-conf").map(String::as_str);
        argument.or_else(|| self.kubelet.config.get("resolvConf")?.as_str())
    }
}
