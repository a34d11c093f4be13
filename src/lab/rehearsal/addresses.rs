//! Finds the addresses of a site in values that provision passes on to other programs, and replaces them.
//!
//! No schema describes these values, so this cannot be complete. The nodes of a lab have no route to what remains.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use regex::{Captures, Regex};
use serde_json::Value;

use crate::core::Digest;
use crate::core::error::{Context as _, Result};
use crate::inventory::{Network, is_in_zone};

/// An IPv4 address or network, a routed IPv6 one, or a name of three or more labels. A name of two labels is more often
/// a Service with its namespace.
const ADDRESS: &str = r"(?x)
    \b[0-9]{1,3}(?:\.[0-9]{1,3}){3}(?:/[0-9]{1,2})?\b
    | \b[23fF][0-9a-fA-F]{3}:[0-9a-fA-F:]+(?:/[0-9]{1,3})?
    | (?<name>\b(?:[0-9A-Za-z-]+\.){2,}[A-Za-z][0-9A-Za-z-]*)";

/// The ends of keys whose values are host names, also without a URL.
const HOST_KEYS: &str = "addr address addresses brokers database dnsnames domain endpoint endpoints fqdn host hostname \
    hostnames hosts server servers";
/// The ends of keys that select images, which must remain those of the bundle.
const IMAGE_KEYS: &str = "image images registry repository tag version";
/// A larger network, like 10.0.0.0/8, identifies no site.
const SHORTEST_PREFIX: u8 = 16;

pub(super) struct Addresses {
    pattern: Regex,
    /// The networks and the domain of the lab's cluster.
    cluster: Network,
}

impl Addresses {
    pub(super) fn outside(cluster: Network) -> Result<Self> {
        let pattern = Regex::new(ADDRESS).context(|| "failed to compile the pattern of addresses".into())?;
        Ok(Self { pattern, cluster })
    }

    /// Whether the value of the key `name` has an address outside the cluster.
    pub(super) fn are_in(&self, name: &str, value: &Value) -> bool {
        self.replaced(name, value) != *value
    }

    /// The value of the key `name`, with addresses that no host has. An address always gets the same replacement.
    pub(super) fn replaced(&self, name: &str, value: &Value) -> Value {
        match value {
            Value::String(text) if !ends_with_any(name, IMAGE_KEYS) => self.in_text(name, text).into(),
            Value::Array(items) => items.iter().map(|item| self.replaced(name, item)).collect(),
            Value::Object(table) => {
                table.iter().map(|(name, value)| (name.clone(), self.replaced(name, value))).collect()
            }
            other => other.clone(),
        }
    }

    fn in_text(&self, name: &str, text: &str) -> String {
        // In a template, `.Values.global.host` is no host name.
        let has_hosts = ends_with_any(name, HOST_KEYS) && !text.contains("{{");
        let replacement = |captures: &Captures<'_>| {
            let other = match captures.name("name") {
                Some(host) => {
                    let before = &text[..host.start()];
                    let is_host = before.ends_with("://") || has_hosts && !before.contains('/');
                    self.other_name(host.as_str()).filter(|_| is_host)
                }
                None => self.other_address(&captures[0]),
            };
            other.unwrap_or_else(|| captures[0].to_owned())
        };
        self.pattern.replace_all(text, replacement).into_owned()
    }

    /// A name that never resolves (RFC 6761). `None` for a name in the cluster.
    fn other_name(&self, name: &str) -> Option<String> {
        let is_in_cluster = name.split('.').any(|label| label == "svc") || is_in_zone(name, &self.cluster.domain);
        (!is_in_cluster).then(|| format!("site-{}.invalid", Digest::of(name.as_bytes()).short()))
    }

    /// An address or network for benchmarks (RFC 2544, RFC 5180). `None` for one that does not belong to the site.
    fn other_address(&self, text: &str) -> Option<String> {
        let Ok(network) = text.parse::<IpNet>() else {
            let address = text.parse().ok().filter(|address| self.is_of_site(*address))?;
            return Some(for_benchmarks(address).to_string());
        };
        if network.prefix_len() < SHORTEST_PREFIX || !self.is_of_site(network.addr()) {
            return None;
        }
        Some(IpNet::new(for_benchmarks(network.addr()), network.prefix_len()).ok()?.trunc().to_string())
    }

    fn is_of_site(&self, address: IpAddr) -> bool {
        let is_special = match address {
            IpAddr::V4(v4) => v4.is_loopback() || v4.is_link_local() || !(1..224).contains(&v4.octets()[0]),
            IpAddr::V6(v6) => v6.is_multicast() || v6.is_unicast_link_local(),
        };
        let mut networks = self.cluster.pods.iter().chain(&self.cluster.services);
        !is_special && !networks.any(|network| network.contains(&address))
    }
}

/// The end of the address stays, so that a range remains one.
fn for_benchmarks(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(v4) => {
            let [first, second, third, last] = v4.octets();
            Ipv4Addr::new(198, 18, first ^ second ^ third, last).into()
        }
        IpAddr::V6(v6) => Ipv6Addr::from_bits(0x2001_0002 << 96 | v6.to_bits() & u128::from(u64::MAX)).into(),
    }
}

fn ends_with_any(name: &str, ends: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ends.split_whitespace().any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn addresses_of_the_site_are_replaced_and_those_of_the_cluster_and_of_images_stay() -> Result<()> {
        let addresses = Addresses::outside(Network::default())?;
        let host = format!("site-{}.invalid", Digest::of(b"db.corp.example").short());
        for (name, before, after) in [
            ("url", "postgres://db.corp.example:5432/a.b.c", format!("postgres://{host}:5432/a.b.c")),
            ("dbHost", "db.corp.example", host.clone()),
            ("hosts", "*.db.corp.example", format!("*.{host}")),
            ("text", "Host 192.0.2.7:514", "Host 198.18.194.7:514".into()),
            ("range", "192.0.2.64-192.0.2.95", "198.18.194.64-198.18.194.95".into()),
            ("allowed", "192.0.2.64/27", "198.18.194.64/27".into()),
            ("url", "https://[2001:db8::5]:443", "https://[2001:2::5]:443".into()),
        ] {
            assert_eq!(addresses.replaced(name, &json!([before])), json!([after]));
        }

        let kept = json!({
            "url": ["http://loki.loki:3100", "https://kubernetes.default.svc", "http://127.0.0.1:80"],
            "host": ["{{ .Values.global.host }}", "web.shop.cluster.local", "0.0.0.0"],
            "networks": ["10.0.0.0/8", "10.244.0.0/16", "10.96.0.10", "169.254.20.10", "2027:12"],
            "image": { "repository": "registry.corp.example/web", "tag": "1.2.3.4" },
            "class": "driver.longhorn.io",
        });
        assert_eq!(addresses.replaced("values", &kept), kept);
        Ok(())
    }
}
