//! Warns of addresses that were copied from a sample or from the manual, when the hosts have real ones.

use std::net::IpAddr;

use serde_json::Value;

use crate::inventory::Inventory;
use crate::inventory::file::tree::{Finding, at, each};

pub(super) fn check(inventory: &Inventory, json: &Value, found: &mut Vec<Finding>) {
    if inventory.hosts.iter().any(|host| is_for_documentation(host.address)) {
        return;
    }

    let announced = [at(["platform", "load_balancer"]), at(["endpoint", "host"])];
    each(json, &mut |path, value| {
        let first = value.as_str().and_then(|text| text.split(['/', '-']).next()?.trim().parse().ok());
        if let Some(address) = first.filter(|address| is_for_documentation(*address))
            && announced.iter().any(|key| path.starts_with(key))
        {
            found.push(Finding::warning(
                path.clone(),
                format!("{address} is reserved for examples, and the hosts have other addresses"),
                "replace it with addresses of your site that clients can reach",
            ));
        }
        true
    });
}

/// Whether RFC 5737 or RFC 3849 reserves the address.
fn is_for_documentation(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_documentation(),
        IpAddr::V6(address) => address.segments().starts_with(&[0x2001, 0xdb8]),
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    /// The lines of the warnings about examples.
    fn lines(host: &str, settings: &str) -> Vec<usize> {
        let text = format!(
            "cluster = {{ name = 't', version = '1.36.2' }}\n\
             hosts = [{{ name = 'a', address = '{host}', role = 'both' }}]\n{settings}"
        );
        let warnings = parse(&text).unwrap_or_else(|problems| panic!("{problems:?}")).warnings;
        warnings.iter().filter(|warning| warning.message.contains("for examples")).map(|warning| warning.line).collect()
    }

    #[test]
    fn example_address_is_a_warning_only_beside_real_hosts() {
        for settings in [
            "platform.load_balancer = { name = 'metallb', pools = ['10.0.0.64/27', '192.0.2.64/27'] }\nendpoint.mode = 'haproxy'",
            "platform.load_balancer = { name = 'kube-vip', range = '203.0.113.5-203.0.113.9' }\nendpoint.mode = 'haproxy'",
            "endpoint = { mode = 'external', host = '198.51.100.10' }",
        ] {
            assert_eq!(lines("10.0.0.1", settings), [3], "{settings}");
            assert!(lines("192.0.2.1", settings).is_empty(), "{settings}");
        }
    }
}
