//! The checks of the virtual address of the API, and of its interface. Pure.

use super::Subject;
use super::network::is_of_pods;
use crate::cluster::facts::finding::Report;
use crate::inventory::EndpointMode;

/// Reports an interface that a control plane lacks.
pub(super) fn interface(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, for_new_hosts, .. } = subject;
    let has_address = matches!(inv.endpoint.mode, EndpointMode::KeepalivedHaproxy | EndpointMode::KubeVip);
    if !has_address || !node.role.is_control_plane() {
        return;
    }
    let all: Vec<&str> = host.interfaces.iter().map(String::as_str).filter(|name| !is_of_pods(name)).collect();
    let (address, all) = (node.address, all.join(", "));
    let named = inv.endpoint_interface(&node.name);
    let set = "set endpoint_interface of this host to its interface in the network of the virtual address";
    match (named, host.interface_of.get(&address.to_string())) {
        (Some(name), own) if !host.interfaces.contains(name) && own != Some(name) => report.add(
            for_new_hosts,
            format!("it has no interface {name} for the virtual address (it has {all})"),
            "set endpoint_interface of this host, or remove it and endpoint.interface to use the interface of its address",
        ),
        (None, None) => report.add(for_new_hosts, format!("no interface has its address {address} (it has {all})"), set),
        (None, Some(own)) if own == "lo" => {
            report.warning(format!("{address} is on lo, where no host reaches the virtual address"), set);
        }
        _ => {}
    }
}

/// Reports the virtual address on a host that runs no pod for it. Clients of the API would reach that host.
pub(super) fn address_in_use(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, for_new_hosts, .. } = subject;
    let Some(address) = inv.virtual_address().map(|address| address.to_string()) else { return };
    let may_hold = node.role.is_control_plane() && !host.state.manifests.is_empty();
    if let Some(interface) = host.interface_of.get(&address).filter(|_| !may_hold) {
        let message = format!("it has the virtual address {address} of the API on {interface}, and serves no API");
        report.add(for_new_hosts, message, "delete the address with `ip address del`, or set another endpoint.host");
    }
}
