//! Validates `[security.firewall]`.

use ipnet::IpNet;

use crate::inventory::EndpointMode;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let Some(firewall) = &inventory.security.firewall else { return };
    let table = at(["security", "firewall"]);
    for (key, networks) in [
        ("ssh_sources", &firewall.ssh_sources),
        ("api_sources", &firewall.api_sources),
        ("node_port_sources", &firewall.node_port_sources),
    ] {
        if let Some(networks) = networks {
            whole(&under(&table, key), networks, found);
            needs_own_rules(inventory, under(&table, key), found);
        }
    }
    if !firewall.allow.is_empty() {
        needs_own_rules(inventory, under(&table, "allow"), found);
    }
    for (index, allow) in firewall.allow.iter().enumerate() {
        let place = under(&under(&table, "allow"), index);
        whole(&under(&place, "sources"), allow.sources.as_deref().unwrap_or_default(), found);
        if allow.sources.is_none() && allow.tcp.is_empty() && allow.udp.is_empty() {
            found.push(Finding::error(
                place.clone(),
                "this entry accepts every connection from everywhere",
                "add `sources`, `tcp` or `udp`; to have no rules, set `mode = \"off\"`",
            ));
        }
        for (key, ports) in [("tcp", &allow.tcp), ("udp", &allow.udp)] {
            if let Some(nth) = ports.iter().position(|port| *port == 0) {
                let place = under(&under(&place, key), nth);
                found.push(Finding::error(place, "0 is not a port", "use 1 to 65535"));
            }
        }
    }
    services(inventory, found);
}

/// Reports a key that would seem to limit or allow connections, and has no effect in the firewall of the site.
fn needs_own_rules(inventory: &Inventory, place: Path, found: &mut Vec<Finding>) {
    if inventory.opens_host_firewall() {
        found.push(Finding::error(
            place,
            "this key has no effect with `mode = \"host\"`",
            "remove it and write the rule in firewalld or ufw, or set `mode = \"nftables\"`",
        ));
    }
}

/// Reports networks with bits after their prefix.
fn whole(place: &Path, networks: &[IpNet], found: &mut Vec<Finding>) {
    for (index, net) in networks.iter().enumerate().filter(|(_, net)| net.network() != net.addr()) {
        found.push(Finding::error(
            under(place, index),
            format!("{net} has bits set after its prefix"),
            format!("write \"{}\" for the network, or \"{}\" for the host", net.trunc(), IpNet::from(net.addr())),
        ));
    }
}

/// Reports settings with which the rules would drop connections to Services, or could not filter them.
fn services(inventory: &Inventory, found: &mut Vec<Finding>) {
    let Some(firewall) = inventory.own_firewall() else { return };
    let table = at(["security", "firewall"]);
    if inventory.kube_proxy.config.get("mode").and_then(|mode| mode.as_str()) == Some("ipvs") {
        found.push(Finding::error(
            under(&table, "mode"),
            "with IPVS, the rules would drop connections to Services of the type LoadBalancer",
            "set `mode` of [kube_proxy.config] to \"iptables\", or write the rules of the hosts yourself",
        ));
    }
    if firewall.api_sources.is_some() && inventory.endpoint.mode == EndpointMode::External {
        found.push(Finding::error(
            under(&table, "api_sources"),
            "all requests to the API come from the load balancer, whose addresses the inventory does not have",
            "remove this key, and limit the clients on the load balancer",
        ));
    }
    if inventory.node_ports().is_none() {
        found.push(Finding::error(
            at(["apiserver", "extra_args", "service-node-port-range"]),
            "the firewall needs the first and the last port for NodePorts",
            "write the range like \"30000-32767\"",
        ));
    }
    let skipped = inventory.kubeadm.skips_kube_proxy();
    if skipped && firewall.node_port_sources.is_some() {
        found.push(Finding::error(
            under(&table, "node_port_sources"),
            "the program that replaces kube-proxy may receive NodePorts before the rules",
            "remove this key, and limit the clients with the policies of that program",
        ));
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    fn problems(endpoint: &str, more: &str) -> Vec<String> {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\n{endpoint}\n{more}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
        );
        parse(&text).err().into_iter().flatten().map(|d| d.message).collect()
    }

    #[test]
    fn firewall_rules_that_block_services_or_allow_everything_are_refused() {
        let own = "[security.firewall]\nmode = \"nftables\"\n";
        let refused = |endpoint: &str, more: &str, part: &str| {
            let found = problems(endpoint, more);
            assert!(found.len() == 1 && found[0].contains(part), "{more}: {found:?}");
        };
        let first = "mode = \"first-node\"";
        let all = "ssh_sources = [\"10.0.0.0/8\"]\napi_sources = [\"2001:db8::/32\"]\nnode_port_sources = [\"10.0.0.0/8\"]\n\
                   [[security.firewall.allow]]\nsources = [\"10.9.0.0/16\"]\n[[security.firewall.allow]]\ntcp = [9100]";
        assert_eq!(problems(first, &format!("{own}{all}")), Vec::<String>::new());
        refused(first, &format!("{own}ssh_sources = [\"10.0.0.7/8\"]"), "bits set after its prefix");
        refused(first, &format!("{own}[[security.firewall.allow]]"), "from everywhere");
        refused(first, &format!("{own}[[security.firewall.allow]]\nudp = [0]"), "0 is not a port");
        refused(first, &format!("{own}[kube_proxy.config]\nmode = \"ipvs\""), "IPVS");
        let external = "mode = \"external\"\nhost = \"api.example\"";
        refused(external, &format!("{own}api_sources = [\"10.0.0.0/8\"]"), "load balancer");
        let ports = format!("{own}node_port_sources = [\"10.0.0.0/8\"]\n");
        refused(first, &format!("{ports}[kubeadm]\nskip_phases = [\"addon/kube-proxy\"]"), "replaces kube-proxy");
        let range = "[apiserver.extra_args]\nservice-node-port-range = \"30000+100\"";
        refused(first, &format!("{own}{range}"), "the first and the last port");
        refused(first, "[security.firewall]\nmode = \"host\"\nssh_sources = [\"10.0.0.0/8\"]", "no effect");
        // Without rules of provision, these settings have no effect on Services.
        let off = "[security.firewall]\nmode = \"off\"\n[kube_proxy.config]\nmode = \"ipvs\"";
        assert_eq!(problems(first, off), Vec::<String>::new());
        assert_eq!(problems(first, "[security.firewall]\nssh_sources = []").len(), 1, "the mode is required");
    }
}
