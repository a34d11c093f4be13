//! Files of others in directories where provision writes too. Pure.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::core::error::{Error, Result};
use crate::core::node_paths::MANIFEST_DIR;
use crate::host::{Answer, Probe, Query};
use crate::inventory::Node;

/// The static pods and drop-ins on a host, including those of provision.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Unmanaged {
    /// The file of each static pod, and the image of its first container. The image is empty when it cannot be read.
    pub pods: Vec<(String, String)>,
    /// The drop-ins of the units of containerd and the kubelet.
    pub drop_ins: Vec<String>,
    #[serde(skip)]
    pub balancer: Option<SiteBalancer>,
    /// Whether the manifest `haproxy.yaml` exists, and provision did not write it.
    #[serde(skip)]
    pub has_site_haproxy: bool,
}

/// The static pod with which Kubespray or KubeKey balance the API on a worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteBalancer {
    /// The path of its manifest.
    pub manifest: String,
    /// The addresses of the API servers in its configuration.
    pub backends: BTreeSet<IpAddr>,
}

impl SiteBalancer {
    /// Reads the value of the line `balancer=`. `None` for another manifest than those of these tools.
    #[must_use]
    pub fn read(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace();
        let manifest = words.next()?.to_owned();
        let name = manifest.strip_prefix(MANIFEST_DIR)?;
        let is_known = ["/nginx-proxy.yml", "/haproxy.yml", "/haproxy.yaml"].contains(&name);
        let backends = words.filter_map(|word| Some(word.parse::<SocketAddr>().ok()?.ip())).collect();
        is_known.then_some(Self { manifest, backends })
    }

    /// Whether it balances over exactly these control planes.
    #[must_use]
    pub fn serves(&self, planes: &[Node]) -> bool {
        self.backends == planes.iter().map(|node| node.address).collect()
    }
}

/// The probe for the static pods and drop-ins on a host.
#[must_use]
pub fn unmanaged_probe() -> Probe {
    Query::Unmanaged.probe(&[])
}

/// Reads the answer to [`unmanaged_probe`].
pub fn unmanaged(answer: &Answer) -> Result<Unmanaged> {
    let mut found = Unmanaged::default();
    for line in answer.output()?.lines() {
        if let Some((path, image)) = line.strip_prefix("pod ").and_then(|rest| rest.rsplit_once(' ')) {
            found.pods.push((path.to_owned(), image.to_owned()));
        } else if let Some(path) = line.strip_prefix("dropin ") {
            found.drop_ins.push(path.to_owned());
        } else if let Some(balancer) = line.strip_prefix("balancer=").and_then(SiteBalancer::read) {
            found.balancer = Some(balancer);
        } else if line == "site-haproxy" {
            found.has_site_haproxy = true;
        } else if !line.is_empty() {
            return Err(Error::failed("the answer has a line that is neither a static pod nor a drop-in"));
        }
    }
    Ok(found)
}
