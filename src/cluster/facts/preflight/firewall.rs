//! Checks the ports of a host, and that the firewall of the site passes the packets of pods. Pure.

use super::Subject;
use crate::cluster::facts::finding::{Report, Severity};
use crate::inventory::{EndpointMode, EtcdMode, Role};

/// Ports of Kubernetes and etcd that only the host itself, other hosts of the cluster, or users of the API need.
const KUBERNETES: [u16; 10] = [2379, 2380, 2381, 6443, 10248, 10249, 10250, 10256, 10257, 10259];
/// NodePorts, which the rules accept, and after them the ports that the kernel chooses.
const FIRST_DYNAMIC: u16 = 30_000;

/// Reports the ports with a listener that the first rules of a host will close to other machines. An ingress controller
/// that uses the network of its host listens on such ports.
pub(super) fn closed_ports(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let Some(firewall) = inv.own_firewall().filter(|_| !host.own_firewall) else { return };
    let own = [22, node.ssh.port, inv.api_endpoint().port, inv.registry.port];
    let allowed = |port: &u16| firewall.allow.iter().any(|allow| allow.tcp.contains(port));
    let closed = host
        .ports
        .iter()
        .filter(|port| **port < FIRST_DYNAMIC && !KUBERNETES.contains(port) && !own.contains(port) && !allowed(port));
    let closed: Vec<String> = closed.map(u16::to_string).collect();
    if !closed.is_empty() {
        report.warning(
            format!("[security.firewall] closes TCP port {} to machines outside the cluster", closed.join(", ")),
            "add those that are used from outside to [[security.firewall.allow]]; `ss -tlnp` names their programs",
        );
    }
}

pub(super) fn ports_in_use(subject: &Subject<'_>, report: &mut Report) {
    let in_use = needed_ports(subject).into_iter().filter(|port| subject.host.ports.contains(port));
    let in_use: Vec<String> = in_use.map(|port| port.to_string()).collect();
    if !in_use.is_empty() {
        let message = format!("something listens on port {}", in_use.join(", "));
        report.error(message, "`ss -tlnp` on the host names the process; stop it");
    }
}

/// Ports that must be free before a host joins.
fn needed_ports(subject: &Subject<'_>) -> Vec<u16> {
    let &Subject { inv, node, host, .. } = subject;
    let mut ports = Vec::new();
    // When the unit exists, the member that provision created uses these ports.
    if host.etcd.as_ref().is_some_and(|etcd| !etcd.unit) {
        ports.extend([2379, 2380, 2381]);
    }
    if node.role == Role::Etcd {
        return ports;
    }

    ports.push(10250);
    if node.role.is_control_plane() {
        ports.extend([6443, 10257, 10259]);
        if inv.etcd.mode == EtcdMode::Stacked {
            ports.extend([2379, 2380]);
        }
    }
    if matches!(inv.endpoint.mode, EndpointMode::Haproxy | EndpointMode::KeepalivedHaproxy)
        || inv.endpoint.mode == EndpointMode::Local && !node.role.is_control_plane()
    {
        ports.push(inv.api_endpoint().port);
    }
    if inv.registry.is_served_by(&node.name) {
        ports.push(inv.registry.port);
    }
    ports
}

/// Reports a firewall of the site that drops the packets of pods. A test of ports does not show this.
pub(super) fn dropped_pods(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let drops = !host.network.passes_pods && !inv.opens_host_firewall();
    if let Some(firewall) = host.network.firewall.filter(|_| drops) {
        let severity = if host.state.joined { Severity::Warning } else { Severity::Error };
        let message = format!("{} is active and has no rule that passes the packets of pods", firewall.name());
        report.add(severity, message, firewall.remedy(inv, node));
    }
}

#[cfg(test)]
mod tests {
    use crate::cluster::facts::{Facts, HostFacts, preflight};
    use crate::inventory::parse;

    #[test]
    fn open_ports_that_new_firewall_rules_close_are_reported() {
        let found = |table: &str, own_firewall: bool| {
            let text = format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n{table}\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            );
            let inv = parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
            let ports = vec![22, 80, 443, 6443, 8443, 9100, 10250, 30080, 41000];
            let host = HostFacts { ports, own_firewall, ..HostFacts::default() };
            let findings = preflight(&inv, &Facts::without_cluster([("cp1".into(), host)].into())).into_iter();
            findings.map(|finding| finding.message).filter(|message| message.contains("closes")).collect::<Vec<_>>()
        };
        let rules = "[security.firewall]\nmode = \"nftables\"\n[[security.firewall.allow]]\ntcp = [443]";
        let message = "[security.firewall] closes TCP port 80, 9100 to machines outside the cluster";
        assert_eq!(found(rules, false), [message]);
        assert_eq!(found(rules, true), [""; 0], "the host has rules already");
        assert_eq!(found("", false), [""; 0]);
    }
}
