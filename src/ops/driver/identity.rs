//! The checks of the driver that the inventory describes the cluster which runs.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::fleet::Need;
use super::operation::Operation;
use super::site::Site;
use crate::cluster::facts::{Contradiction, Facts, Mismatch, contradictions};
use crate::cluster::state::network::pod_routes;
use crate::core::error::{Context as _, Result};
use crate::core::node_paths::NETWORK_CONF;
use crate::host::{Probe, Query};
use crate::inventory::{Inventory, Node};
use crate::ops::survey::refuse;
use crate::plan::{Plan, Unlisted, refuse_losses, unlisted, unlisted_and_down};

/// The port on which a kubelet serves.
const KUBELET_PORT: u16 = 10250;

/// Returns the workers that the command skips because their machines are not in the cluster, each with the reason.
///
/// Errors (`Refused`): the command needs such a host, or the inventory is wrong about a member.
pub(super) fn unmatched(operation: &impl Operation, inv: &Inventory, facts: &Facts) -> Result<Vec<(String, String)>> {
    let (mut skipped, mut refused) = (Vec::new(), Vec::new());
    for contradiction in contradictions(inv, facts).into_iter().filter(|one| !operation.accepts(one)) {
        let Contradiction { kind, is_worker, mut finding } = contradiction;
        let is_optional = is_worker && operation.need(&finding.host) == Need::Optional;
        if is_optional && matches!(kind, Mismatch::Ca | Mismatch::Leftover) {
            skipped.push((finding.host, finding.message));
            continue;
        }

        // A worker that lies must not be able to prevent a repair.
        if is_optional {
            finding.remedy += "; if the inventory is right, set `maintenance` for the worker";
        }
        refused.push(finding);
    }
    refuse(&refused).map(|()| skipped)
}

/// Errors (`Refused`): the plan harms a member that the inventory does not list, other than those in `leaving`.
pub(super) async fn protect_unlisted(site: &Site<'_>, plan: &Plan, leaving: &[String]) -> Result<()> {
    let mut members = if site.facts.api_host.is_some() { unlisted(site.inv, site.facts) } else { routed(site).await? };
    members.extend(unlisted_and_down(site.inv, site.facts));
    members.retain(|member| member.name.as_ref().is_none_or(|name| !leaving.contains(name)));
    refuse_losses(site.inv, plan, &members)
}

/// Without the API: the nodes outside the inventory to which a node has routes, and whose kubelet listens.
async fn routed(site: &Site<'_>) -> Result<Vec<Unlisted>> {
    let listed: BTreeSet<IpAddr> = site.inv.all_nodes().iter().flat_map(|node| node.addresses()).collect();
    let has_joined = |node: &Node| site.facts.hosts.get(&node.name).is_some_and(|host| host.has_joined(site.inv));
    let mut nodes = site.inv.control_planes().into_iter().chain(site.inv.workers());
    let Some(Node { name, .. }) = &nodes.find(has_joined) else { return Ok(Vec::new()) };

    let routes = pod_routes(&site.probes().probe(name, Probe::Content(NETWORK_CONF.into())).await?);
    let others = routes.iter().filter(|(_, via)| !listed.contains(via));
    let targets: Vec<String> = others.map(|(_, via)| format!("{via} {KUBELET_PORT}")).collect();
    if targets.is_empty() {
        return Ok(Vec::new());
    }

    let probe = Query::Reach.probe(&targets.iter().map(String::as_str).collect::<Vec<_>>());
    let answer = site.probes().probe(name, probe).await?;
    let lines = answer.output().context(|| format!("failed to test from {name} which other nodes run"))?.lines();
    let open = lines.filter_map(|line| line.strip_prefix("open ")?.split(' ').next()?.parse::<IpAddr>().ok());
    Ok(open.map(|address| Unlisted { name: None, address: address.to_string(), controls: false }).collect())
}
