//! Collects the certificate signing requests of the nodes.

use crate::action::execute::{Context, expected_csr};
use crate::cluster::kubeadm::{Request, requests};
use crate::cluster::state::{node_keys, node_keys_probe};
use crate::core::error::Result;

/// A certificate signing request of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Collected {
    /// The host.
    pub host: String,
    /// What the request has to contain.
    pub request: Request,
    /// The request in PEM.
    pub csr: String,
}

/// Reads the requests of all nodes.
///
/// Errors (`Refused`): a request is missing or is not the expected one.
pub async fn collect(ctx: &Context) -> Result<Vec<Collected>> {
    let mut all = Vec::new();
    for node in ctx.inventory.nodes() {
        let found = node_keys(&ctx.probe(&node.name, node_keys_probe()).await?).map_err(|e| e.on(&node.name))?;
        for request in requests(&ctx.inventory, &node)? {
            let csr = expected_csr(&node.name, &request, found.requests.get(&request.name))?;
            all.push(Collected { host: node.name.clone(), request, csr });
        }
    }
    Ok(all)
}
