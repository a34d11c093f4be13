//! Validates `[dns]`.

use super::syntax::{is_dns_name, is_host_name};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::network::dns::{MOST_NAME_SERVERS, is_in_zone, name_server};

const NAME_HELP: &str = "use lower case, without a wildcard and without a dot at the end, like \"corp.example\"";

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let dns = &inventory.dns;
    if dns.sets_corefile() && inventory.kubeadm.skips_coredns() {
        found.push(Finding::error(
            at(["dns"]),
            "these keys configure CoreDNS, but kubeadm.skip_phases skips its installation",
            "remove the phase from kubeadm.skip_phases, or remove all keys of [dns] except `search`",
        ));
    }
    servers(inventory, &at(["dns", "forwarders"]), dns.forwarders.as_deref().unwrap_or_default(), found);
    for (zone, of_zone) in &dns.stub_zones {
        let place = at(["dns", "stub_zones", zone]);
        servers(inventory, &place, of_zone, found);
        if !is_host_name(zone) {
            found.push(not_a_name(place, zone));
        } else if is_in_zone(zone, &inventory.network.domain) {
            let message = format!("{zone} is in the cluster's own domain");
            found.push(Finding::error(place, message, "use a zone outside network.domain"));
        } else if of_zone.is_empty() {
            found.push(Finding::error(place, "this zone has no name server", "add an address, or remove the zone"));
        }
    }
    for (name, addresses) in &dns.hosts {
        let place = at(["dns", "hosts", name]);
        if !is_host_name(name) {
            found.push(not_a_name(place, name));
        } else if addresses.is_empty() {
            found.push(Finding::error(place, "this name has no address", "add an address, or remove the name"));
        }
    }
    search(inventory, found);
}

fn not_a_name(place: Path, text: &str) -> Finding {
    Finding::error(place, format!("\"{}\" is not a DNS name", shown(text)), NAME_HELP)
}

fn servers(inventory: &Inventory, place: &Path, all: &[String], found: &mut Vec<Finding>) {
    if all.len() > MOST_NAME_SERVERS {
        let message = format!("CoreDNS accepts {MOST_NAME_SERVERS} name servers at most");
        found.push(Finding::error(place.clone(), message, "remove the others"));
    }
    for (index, text) in all.iter().enumerate() {
        let Some(server) = name_server(text).filter(|server| server.port() != 0 && !text.contains('%')) else {
            found.push(Finding::error(
                under(place, index),
                format!("\"{}\" is not the address of a name server", shown(text)),
                "write an IP address, with a port if it is not 53: \"192.0.2.53\" or \"[2001:db8::53]:5353\"",
            ));
            continue;
        };
        if let Some(why) = inventory.unusable_name_server(server.ip()) {
            let help = "use an address that the name server has in the network of the site";
            found.push(Finding::error(under(place, index), format!("{} {why}", server.ip()), help));
        }
    }
}

fn search(inventory: &Inventory, found: &mut Vec<Finding>) {
    /// From this minor version on a pod may have 32 search domains and not 6. Three of them are the cluster's.
    const MORE_DOMAINS: u32 = 26;
    let Some(domains) = &inventory.dns.search else { return };
    let place = at(["dns", "search"]);
    for (index, domain) in domains.iter().enumerate().filter(|(_, domain)| !is_dns_name(domain)) {
        found.push(not_a_name(under(&place, index), domain));
    }
    let old = inventory.cluster.version.parsed().is_ok_and(|v| v.minor < MORE_DOMAINS);
    let most = if old { 3 } else { 29 };
    if domains.len() > most {
        let message = format!("the kubelet passes {most} search domains at most to a pod");
        found.push(Finding::error(place.clone(), message, "remove the others"));
    }
    if inventory.kubelet_resolv_conf().is_some() {
        found.push(Finding::error(
            place,
            "[kubelet] names its own resolv.conf, so this key would have no effect",
            "remove this key, or remove `resolvConf` and `resolv-conf` from [kubelet]",
        ));
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    fn errors(table: &str) -> String {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"1.25.3\"\n[network]\nservices = [\"10.96.0.0/16\"]\n\
             [endpoint]\nmode = \"external\"\nhost = \"api.example\"\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n[dns]\n{table}\n"
        );
        parse(&text).err().map(|e| format!("{e:?}")).unwrap_or_default()
    }

    #[test]
    fn settings_with_which_coredns_would_fail_or_loop_are_refused() {
        let good = "forwarders = [\"192.0.2.53\", \"[2001:db8::53]:5353\"]\nsearch = [\"corp.example\"]\n\
                    stub_zones = { consul = [\"10.96.0.11:8600\"], local = [\"192.0.2.54\"] }\n\
                    hosts = { \"token.corp.example\" = [\"192.0.2.9\"], secret = [\"2001:db8::9\"] }";
        assert_eq!(errors(good), "");
        let many = format!("forwarders = [{}]", "\"192.0.2.53\",".repeat(16));
        for (table, said) in [
            ("forwarders = [\"ns.example\"]", "not the address"),
            ("forwarders = [\"192.0.2.53:0\"]", "not the address"),
            ("forwarders = [\"127.0.0.53\"]", "CoreDNS itself"),
            ("forwarders = [\"::ffff:127.0.0.1\"]", "CoreDNS itself"),
            ("forwarders = [\"10.96.0.10\"]", "the Service of CoreDNS"),
            ("forwarders = [\"fe80::1\"]", "not reachable"),
            (&many, "15 name servers"),
            ("stub_zones = { corp = [] }", "no name server"),
            ("stub_zones = { \"a { b\" = [\"192.0.2.53\"] }", "not a DNS name"),
            ("stub_zones = { \"svc.cluster.local\" = [\"192.0.2.53\"] }", "own domain"),
            ("hosts = { \"*.corp\" = [\"192.0.2.9\"] }", "not a DNS name"),
            ("hosts = { \"192.0.2.9\" = [\"192.0.2.9\"] }", "not a DNS name"),
            ("hosts = { a = [] }", "no address"),
            ("search = [\"corp.\"]", "not a DNS name"),
            ("search = [\"a\", \"b\", \"c\", \"d\"]", "3 search domains"),
            ("search = []\n[kubelet.config]\nresolvConf = \"/etc/own\"", "no effect"),
            ("forwarders = []\n[kubeadm]\nskip_phases = [\"addon/coredns\"]", "skips its installation"),
        ] {
            assert!(errors(table).contains(said), "{table}: {}", errors(table));
        }
    }
}
