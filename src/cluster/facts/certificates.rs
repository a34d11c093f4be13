//! Reads the certificates of all hosts, with one round trip to each.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt as _;

use crate::cluster::kubeadm::{Certificate, certificates};
use crate::cluster::state::{certs_probe, local_state_probe, node_state};
use crate::core::error::{Error, Result};
use crate::core::node_paths::ETCD_DIR;
use crate::host::{Answer, Host};
use crate::inventory::{EtcdMode, Inventory};

/// Returns the certificates of each host, by host name. A host without certificates, or with one that cannot be read,
/// has an error instead and does not affect the others.
pub async fn gather_certificates(
    inv: &Inventory,
    hosts: &BTreeMap<String, Arc<dyn Host>>,
    concurrency: usize,
) -> BTreeMap<String, Result<Vec<Certificate>>> {
    let control_planes: Vec<String> = inv.control_planes().into_iter().map(|n| n.name).collect();
    let access = inv.etcd_access();
    let of_clients: Vec<&str> = match inv.etcd.mode {
        EtcdMode::Stacked => Vec::new(),
        EtcdMode::External => vec![&access.ca_file, &access.cert_file],
    };
    let of_members = ["ca", "server", "peer"].map(|name| format!("{ETCD_DIR}/{name}.crt"));
    let asked = hosts.iter().map(|(name, host)| {
        let mut more: Vec<&str> = if control_planes.contains(name) { of_clients.clone() } else { Vec::new() };
        if inv.etcd.runs_on(name) {
            more.extend(of_members.iter().map(String::as_str));
        }
        async move { (name.clone(), read_certificates(&**host, &more).await.map_err(|e| e.on(name))) }
    });
    futures::stream::iter(asked).buffer_unordered(concurrency.max(1)).collect().await
}

async fn read_certificates(host: &dyn Host, more: &[&str]) -> Result<Vec<Certificate>> {
    let mut answers = host.probe(&[certs_probe(more), local_state_probe()]).await?.into_iter();
    let answer = answers.next().unwrap_or(Answer::Absent);
    let found = certificates(answer.output().map_err(|_| {
        Error::failed(format!("failed to read the certificates: {}", answer.transcript().1.trim().replace('\n', "; ")))
    })?)?;
    if found.is_empty() {
        return Err(Error::failed("the host has no certificate of Kubernetes").hint(
            "`provision status` shows which hosts are members; remove a host that must not be one from the inventory",
        ));
    }
    if node_state(&answers.next().unwrap_or(Answer::Absent))?.lost_certificate {
        return Err(Error::failed("the client certificate of the kubelet is gone").hint("run `provision apply`"));
    }
    Ok(found)
}
