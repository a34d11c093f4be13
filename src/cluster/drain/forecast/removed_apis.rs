//! The APIs that clients use, and that a later version of Kubernetes does not serve. Pure.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use crate::cluster::api::excerpt;
use crate::host::{Answer, Probe, Query};

/// The probe of a control plane with this address. Each API server knows only its own clients.
#[must_use]
pub fn removed_apis_probe(address: IpAddr) -> Probe {
    Query::RemovedApis.probe(&[&SocketAddr::new(address, 6443).to_string()])
}

/// A warning for each requested API that is gone in this minor version. `None` when the answer is incomplete.
#[must_use]
pub fn removed_apis(answer: &Answer, minor: u32) -> Option<Vec<String>> {
    let metrics = answer.output().ok()?.trim_end().strip_suffix("end")?;
    Some(metrics.lines().filter_map(|line| warning(line, minor)).collect())
}

fn warning(metric: &str, minor: u32) -> Option<String> {
    let pairs = metric.split(['{', ',', '}']).filter_map(|pair| pair.split_once('='));
    let labels: BTreeMap<&str, &str> = pairs.map(|(key, value)| (key, value.trim_matches('"'))).collect();
    let removed: u32 = labels.get("removed_release")?.strip_prefix("1.")?.parse().ok()?;

    let version = format!("{}/{}", labels.get("group")?, labels.get("version")?);
    let api = excerpt(&format!("{} of {}", labels.get("resource")?, version.trim_start_matches('/')));
    (removed <= minor).then(|| format!("clients use {api}, which Kubernetes 1.{removed} removes; update them first"))
}
