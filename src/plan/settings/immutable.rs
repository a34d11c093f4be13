//! Refuses settings that no rolling change can apply to a running cluster. Pure.

use std::net::SocketAddr;

use ipnet::IpNet;

use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::{API_PORT, ImmutableSettings};
use crate::core::error::{Error, Result};
use crate::inventory::{EndpointMode, EtcdMode, Inventory, Node};

/// Refuses a change of the networks, the DNS domain, the endpoint or the place of etcd, and lists every difference.
/// Does nothing when no control plane reports the current settings. The name of the cluster is not compared here, but
/// with the file on each host that names its cluster.
pub(in crate::plan) fn refuse_immutable(inv: &Inventory, facts: &Facts) -> Result<()> {
    let api_host = facts.api_host.as_ref().and_then(|v| facts.hosts.get(v));
    let Some(has) = api_host.and_then(|h| h.upgrade.immutable.as_ref()) else {
        return Ok(());
    };
    let wanted = ImmutableSettings::wanted(inv);
    let mut lines = String::new();
    let mut ways: Vec<&str> = Vec::new();
    let mut say = |what: &str, key: &str, pair: Option<(String, String)>, way: &'static str| {
        let Some((has, wanted)) = pair.filter(|(has, wanted)| has != wanted) else { return };
        lines += &format!("\n  the cluster's {what} is {has}, the inventory says {wanted} ({key})");
        if !ways.contains(&way) {
            ways.push(way);
        }
    };
    let remedy = "restore the previous value; other networks or another DNS domain need a new cluster: build a second \
                one, or end this one with `provision reset --all` and run `provision apply`";
    say("pod network", "network.pods", both(&has.pods, &wanted.pods, networks), remedy);
    say("service network", "network.services", both(&has.services, &wanted.services, networks), remedy);
    say("DNS domain", "network.domain", both(&has.domain, &wanted.domain, String::clone), remedy);
    let endpoint = if inv.endpoint.mode == EndpointMode::FirstNode {
        "list the same control plane first as before: with endpoint.mode \"first-node\" it is the endpoint, which is \
         part of every kubeconfig and certificate"
    } else {
        "restore the previous endpoint, which is part of every kubeconfig and certificate; its name or address can \
         lead to another host"
    };
    // Kubespray names its first control plane, although every node has a balancer. The adoption corrects that.
    let is_of_plane = |node: &Node| has.endpoint == Some(SocketAddr::new(node.address, API_PORT).to_string());
    let is_adopted = api_host.is_some_and(|host| host.adoption.is_pending());
    if !(is_adopted && inv.endpoint.mode == EndpointMode::Local && inv.control_planes().iter().any(is_of_plane)) {
        say("API endpoint", "endpoint", both(&has.endpoint, &wanted.endpoint, |e| e.to_lowercase()), endpoint);
    }
    let place = |mode: &EtcdMode| match mode {
        EtcdMode::Stacked => "stacked on the control planes".to_owned(),
        EtcdMode::External => "external".to_owned(),
    };
    let etcd = "restore the previous etcd.mode, because the data of etcd cannot move while the cluster serves; or \
                build another cluster and move the workloads to it";
    say("etcd", "etcd.mode", both(&has.etcd, &wanted.etcd, place), etcd);
    if lines.is_empty() {
        return Ok(());
    }
    let error =
        Error::refused(format!("these settings of a running cluster cannot be changed; nothing was changed:{lines}"));
    Err(ways.into_iter().fold(error, Error::hint))
}

fn both<T>(has: &Option<T>, wanted: &Option<T>, text: impl Fn(&T) -> String) -> Option<(String, String)> {
    has.as_ref().zip(wanted.as_ref()).map(|(has, wanted)| (text(has), text(wanted)))
}

#[allow(clippy::ptr_arg, reason = "what `both` gives")]
fn networks(all: &Vec<IpNet>) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::facts::HostFacts;
    use crate::core::error::Kind;
    use crate::inventory;

    const INVENTORY: &str = "[cluster]\nname = \"lab\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n\
        [defaults]\nuser = \"root\"\nkey_file = \"/k\"\n[[hosts]]\nname = \"cp1\"\nrole = \"control-plane\"\n\
        address = \"192.168.10.11\"\n[[hosts]]\nname = \"cp2\"\nrole = \"control-plane\"\naddress = \"192.168.10.12\"\n\
        [[hosts]]\nname = \"cp3\"\nrole = \"control-plane\"\naddress = \"192.168.10.13\"\n";

    fn read(text: &str) -> Inventory {
        inventory::parse(text).unwrap_or_else(|d| panic!("{}", inventory::render("test", text, &d))).inventory
    }

    /// The facts of a cluster that was created with the inventory `made`.
    fn facts(made: &Inventory) -> Facts {
        let mut host = HostFacts::default();
        host.upgrade.immutable = Some(ImmutableSettings::wanted(made));
        Facts { api_host: Some("cp1".into()), ..Facts::without_cluster([("cp1".into(), host)].into()) }
    }

    fn refused(made: &str, now: &str) -> String {
        let Err(error) = refuse_immutable(&read(now), &facts(&read(made))) else { panic!("nothing is refused") };
        assert_eq!(error.kind(), Kind::Refused);
        error.report()
    }

    #[test]
    fn explicit_default_networks_and_endpoint_are_not_a_change() {
        let made = facts(&read(INVENTORY));
        let said = format!(
            "{INVENTORY}[network]\npods = [\"10.244.0.0/16\"]\nservices = [\"10.96.0.0/16\"]\ndomain = \"cluster.local\"\n"
        )
        .replace("\"haproxy\"\n", "\"haproxy\"\nhost = \"api.lab.internal\"\nport = 8443\n");
        assert!(refuse_immutable(&read(&said), &made).is_ok());
    }

    #[test]
    fn changed_networks_domain_and_endpoint_are_refused_with_old_value_and_hint() {
        let now = format!(
            "{INVENTORY}[network]\npods = [\"10.99.0.0/16\"]\nservices = [\"10.98.0.0/16\"]\ndomain = \"site.local\"\n"
        );
        let report = refused(INVENTORY, &now.replace("\"haproxy\"\n", "\"haproxy\"\nport = 9443\n"));
        for part in [
            "pod network is 10.244.0.0/16, the inventory says 10.99.0.0/16 (network.pods)",
            "service network is 10.96.0.0/16, the inventory says 10.98.0.0/16 (network.services)",
            "DNS domain is cluster.local, the inventory says site.local (network.domain)",
            "API endpoint is api.lab.internal:8443, the inventory says api.lab.internal:9443 (endpoint)",
            "`provision reset --all`",
            "its name or address can lead to another host",
        ] {
            assert!(report.contains(part), "{part}: {report}");
        }
        assert_eq!(report.matches("Hint:").count(), 2, "each way out once: {report}");
    }

    #[test]
    fn adding_a_second_ip_family_is_refused() {
        let dual =
            "[network]\npods = [\"10.244.0.0/16\", \"fd00:1::/56\"]\nservices = [\"10.96.0.0/16\", \"fd00:2::/112\"]\n";
        let hosts = (11..14).fold(INVENTORY.to_owned(), |text, n| {
            let address = format!("address = \"192.168.10.{n}\"\n");
            text.replace(&address, &format!("{address}second_address = \"2001:db8::{n}\"\n"))
        });
        let report = refused(INVENTORY, &format!("{hosts}{dual}"));
        assert!(report.contains("10.244.0.0/16, the inventory says 10.244.0.0/16, fd00:1::/56"), "{report}");
    }

    #[test]
    fn change_between_stacked_and_external_etcd_is_refused() {
        let beside = "[etcd]\nmode = \"external\"\nendpoints = [\"https://10.0.0.9:2379\"]\nca_file = \"/e/ca.crt\"\n\
            cert_file = \"/e/c.crt\"\nkey_file = \"/e/c.key\"\n";
        let external = format!("{INVENTORY}{beside}");
        let report = refused(INVENTORY, &external);
        assert!(report.contains("etcd is stacked on the control planes, the inventory says external"), "{report}");
        let report = refused(&external, INVENTORY);
        assert!(report.contains("etcd is external, the inventory says stacked on the control planes"), "{report}");
    }

    #[test]
    fn change_of_first_control_plane_is_refused_when_it_is_the_endpoint() {
        let first = INVENTORY.replace("haproxy", "first-node");
        let turned = first.replace("192.168.10.11", "tmp").replace("192.168.10.12", "192.168.10.11");
        let report = refused(&first, &turned.replace("tmp", "192.168.10.12"));
        assert!(report.contains("192.168.10.11:6443, the inventory says 192.168.10.12:6443"), "{report}");
        assert!(report.contains("list the same control plane first as before"), "{report}");
    }

    #[test]
    fn changed_networks_are_accepted_when_cluster_configuration_is_unknown() {
        let other = read(&format!("{INVENTORY}[network]\npods = [\"10.99.0.0/16\"]\n"));
        let mut silent = facts(&read(INVENTORY));
        silent.api_host = None;
        assert!(refuse_immutable(&other, &silent).is_ok());
        assert!(refuse_immutable(&other, &Facts::without_cluster(Default::default())).is_ok());
        let mut unread = facts(&read(INVENTORY));
        unread.hosts.insert("cp1".into(), HostFacts::default());
        assert!(refuse_immutable(&other, &unread).is_ok());
    }
}
