//! The file from which the kubelet of a host takes the name servers and search domains of pods. Pure.

use std::net::IpAddr;

use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};
use crate::inventory::Inventory;

/// The probe for that file. [`Resolver::read`] reads the answer.
#[must_use]
pub(crate) fn resolver_probe(inv: &Inventory) -> Probe {
    Query::Resolver.probe(&[match inv.kubelet_resolv_conf() {
        // The kubelet then reads no file.
        Some("") => "/dev/null",
        Some(path) => path,
        None if inv.dns.search.is_some() => "host",
        None => "",
    }])
}

/// The resolv.conf that the kubelet of a host uses, or from which provision creates the one that it uses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Resolver {
    /// The path.
    pub file: String,
    /// Whether the file exists. Without it the kubelet starts no pod.
    pub exists: bool,
    /// Whether systemd-resolved runs.
    pub resolved: bool,
    /// Whether the kubelet already uses the file that provision creates.
    pub own: bool,
    /// The name servers as they are written.
    pub servers: Vec<String>,
    search: Vec<String>,
    options: Vec<String>,
}

impl Resolver {
    /// Reads the answer to [`resolver_probe`]. Words with other characters than those of names and options are dropped.
    pub fn read(answer: &Answer) -> Result<Self> {
        let file = answer.fields()?.text("file")?.escape_debug().take(256).collect();
        let plain =
            |word: &&str| word.len() <= 254 && word.bytes().all(|b| b.is_ascii_alphanumeric() || b".:%_-".contains(&b));
        let mut found = Self { file, ..Self::default() };
        for (key, value) in answer.output()?.lines().filter_map(|line| line.split_once('=')) {
            let mut words = value.split_whitespace().take_while(|word| !word.starts_with(['#', ';'])).filter(plain);
            match (key, words.next()) {
                ("exists", _) => found.exists = true,
                ("resolved", _) => found.resolved = true,
                ("own", _) => found.own = true,
                ("line", Some("nameserver")) => found.servers.extend(words.next().map(str::to_owned)),
                ("line", Some("search")) => found.search = words.map(str::to_owned).collect(),
                ("line", Some("options")) => found.options.extend(words.map(str::to_owned)),
                _ => {}
            }
        }
        Ok(found)
    }

    /// The name servers to which CoreDNS can forward queries.
    #[must_use]
    pub(crate) fn usable(&self, inv: &Inventory) -> Vec<IpAddr> {
        let addresses = self.servers.iter().filter_map(|server| server.parse().ok());
        addresses.filter(|address| inv.unusable_name_server(*address).is_none()).collect()
    }

    /// Whether CoreDNS can use the file as it is. It exits without a name server, and when one of them is itself.
    #[must_use]
    pub(crate) fn suits_coredns(&self, inv: &Inventory) -> bool {
        !self.servers.is_empty() && self.usable(inv).len() == self.servers.len()
    }

    /// The text of provision's file: that of the host, with `search` in place of its search domains.
    #[must_use]
    pub fn text(&self, search: Option<&[String]>) -> String {
        let mut lines =
            vec!["# Written by provision for the kubelet, which creates the resolv.conf of pods from it.".to_owned()];
        lines.extend(self.servers.iter().map(|server| format!("nameserver {server}")));
        let search = search.unwrap_or(&self.search);
        lines.extend((!search.is_empty()).then(|| format!("search {}", search.join(" "))));
        // This option is the default of every resolver. Without any setting, containerd 1.x would copy the file of the
        // host, which may not exist.
        let options = if self.options.is_empty() { "ndots:1".into() } else { self.options.join(" ") };
        lines.push(format!("options {options}\n"));
        lines.join("\n")
    }
}
