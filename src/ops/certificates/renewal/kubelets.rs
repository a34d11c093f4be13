//! Finds the expired client certificates of kubelets. A kubelet cannot renew such a certificate itself.

use std::collections::BTreeMap;

use super::node_state::NodeState;
use crate::action::KubeletCertificate;
use crate::action::execute::{Context, Program, content};
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::{Authority, Request, held, signed_for};
use crate::core::error::{Error, Result};
use crate::core::pem::certificate_pem;
use crate::inventory::Node;

/// The certificates to replace, by host.
pub(super) type Due = BTreeMap<String, Vec<KubeletCertificate>>;

/// The client certificates that kubelets get. A node gets only certificates that the inventory lists for it, and only
/// for the key of an expired certificate of the same CA. Hosts on which an earlier renewal did not end are part of the
/// result, also without such a certificate. Also returns an error for each worker that gets no certificate.
///
/// Errors: a control plane gets no certificate, or the first one, which signs, cannot do it.
pub(super) async fn due(
    ctx: &Context,
    facts: &Facts,
    states: &BTreeMap<String, NodeState>,
    signer: &str,
) -> Result<(Due, Vec<Error>)> {
    // An earlier run may have given these kubelets a certificate without restarting them.
    let begun = states.iter().filter(|(_, state)| state.begun);
    let (mut all, mut refused): (Due, _) = (begun.map(|(host, _)| (host.clone(), Vec::new())).collect(), Vec::new());
    if states.values().all(|l| l.kubelet.is_empty()) {
        return Ok((all, refused));
    }
    let path = Authority::Cluster.path();
    let ca = content(ctx, signer, &path).await?;
    let ca = ca.ok_or_else(|| Error::failed(format!("{path} is missing")).on(signer))?;
    for node in ctx.inventory.nodes() {
        let Some(state) = states.get(&node.name) else { continue };
        match of_node(ctx, &node, state, &ca) {
            Ok(due) if due.is_empty() => {}
            Ok(due) => _ = all.insert(node.name, due),
            Err(error) if node.role.is_control_plane() => return Err(error),
            Err(error) => refused.push(error),
        }
    }
    if all.values().any(|due| !due.is_empty()) {
        Program::fits(signer, facts.hosts.get(signer).map_or("", |h| h.machine.as_str()))?;
    }
    Ok((all, refused))
}

fn of_node(ctx: &Context, node: &Node, state: &NodeState, ca: &str) -> Result<Vec<KubeletCertificate>> {
    let held = held(&ctx.inventory, node)?;
    let one = |(path, old): (&String, &Vec<u8>)| {
        let refused = |why: &str| {
            Error::refused(format!("{path} gets no new certificate: {why}")).on(&node.name).hint(format!(
                "find out who put it there; `provision node remove {}` and `provision apply` install the node again",
                node.name
            ))
        };
        let request = held.get(path).ok_or_else(|| refused("the inventory names no such certificate"))?;
        was_signed(request, ca, old).map_err(|why| refused(&why))?;
        let (host, path) = (node.name.clone(), path.clone());
        Ok(KubeletCertificate { host, path, request: request.clone(), old: certificate_pem(old) })
    };
    state.kubelet.iter().map(one).collect()
}

/// Checks that the expired certificate was one that the CA issues for this request. The error is the difference.
fn was_signed(request: &Request, ca: &str, old: &[u8]) -> std::result::Result<(), String> {
    let (_, cert) = x509_parser::parse_x509_certificate(old).map_err(|e| format!("the old one cannot be read: {e}"))?;
    let last = cert.validity().not_after.timestamp().saturating_sub(1);
    signed_for(request, ca, cert.public_key().raw, &certificate_pem(old), last).map(drop)
}
