//! The preflight checks of the name servers that pods get from a host. Pure.

use super::Subject;
use crate::cluster::facts::finding::{Report, Severity};
use crate::cluster::state::network::dns::{Author, CoreDns};
use crate::core::refusal::listed;

pub(super) fn silent_name_server(subject: &Subject<'_>, report: &mut Report) {
    if subject.host.name_server_silent {
        report.warning(
            "a name server of the host does not answer within 5 s, which delays kubeadm, the kubelet and pods",
            "correct the name servers in /etc/resolv.conf of the host, or remove those that do not exist",
        );
    }
}

/// Checks the file that the kubelet uses.
pub(super) fn name_servers(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, facts, host, .. } = subject;
    let joins = subject.joins();
    let Some(resolver) = &host.resolver else { return };
    let file = &resolver.file;
    let gets_own_file = inv.kubelet_resolv_conf().is_none() && (joins || resolver.own || inv.dns.search.is_some());
    if !resolver.exists && !gets_own_file {
        let severity = if joins { Severity::Error } else { Severity::Warning };
        let message = format!("the kubelet starts no pod, because its resolv.conf {file} does not exist");
        return report.add(severity, message, format!("create {file} on the host; it may be empty"));
    }
    if resolver.suits_coredns(inv) || inv.dns.forwarders.is_some() || inv.kubeadm.skips_coredns() {
        return;
    }
    let usable = resolver.usable(inv);
    let unusable = resolver.servers.iter().filter(|server| !server.parse().is_ok_and(|a| usable.contains(&a)));
    let state = match (resolver.exists, resolver.servers.is_empty()) {
        (false, _) => "does not exist, so the host has no name server".to_owned(),
        (_, true) => "has no name server".to_owned(),
        _ => format!("has a name server that pods cannot use ({})", listed(unusable.map(String::as_str))),
    };
    let author = match &facts.coredns {
        CoreDns::Installed(now) => now.author(&inv.network.domain),
        _ => Author::Kubeadm,
    };
    let effect = if author == Author::Provision || inv.dns.sets_corefile() || joins && author == Author::Kubeadm {
        "CoreDNS uses the usable name servers of all nodes, and without any it resolves no name outside the cluster"
    } else {
        "CoreDNS exits on this node if its Corefile forwards to /etc/resolv.conf"
    };
    report.warning(
        format!("{file} {state}: {effect}"),
        "set `forwarders` in [dns] to the name servers of the site, or to [] if it has none",
    );
}
