//! The nodes that a run leaves cordoned.

use std::collections::BTreeSet;
use std::time::Duration;

use super::site::Site;
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::{CORDONED_BY, LEAVING, NodeObject};
use crate::cluster::state::{node_objects, nodes_probe};
use crate::core::Reading;
use crate::core::ranges::compress;

/// How long a control plane may take to list the nodes. The user may have pressed Ctrl-C twice.
const ANSWER: Duration = Duration::from_secs(5);

fn is_held(node: &NodeObject) -> bool {
    node.unschedulable && (node.marks.contains_key(CORDONED_BY) || node.marks.contains_key(LEAVING))
}

/// The nodes that an earlier run has cordoned, and has not returned to service.
pub(super) fn in_turn(facts: &Facts) -> BTreeSet<String> {
    match &facts.nodes {
        Reading::Known(nodes) => nodes.iter().filter(|node| is_held(node)).map(|node| node.name.clone()).collect(),
        Reading::Unknown(_) => BTreeSet::new(),
    }
}

/// The line for a run that has ended early. `candidates` are the nodes that it has found or made cordoned, and has not
/// uncordoned. `None` when none of them is cordoned.
pub(super) async fn left_cordoned(site: &Site<'_>, candidates: &BTreeSet<String>) -> Option<String> {
    // When the run began without a list of the nodes, an earlier run may have left any of them cordoned.
    if candidates.is_empty() && site.facts.nodes.is_known() {
        return None;
    }
    let Some(nodes) = nodes_now(site).await else {
        let names = compress(candidates.iter().map(String::as_str));
        return (!candidates.is_empty()).then(|| format!("may be left cordoned, and the API does not answer: {names}"));
    };

    let held: Vec<&str> = nodes.iter().filter(|node| is_held(node)).map(|node| node.name.as_str()).collect();
    (!held.is_empty()).then(|| format!("left cordoned: {}", compress(held)))
}

async fn nodes_now(site: &Site<'_>) -> Option<Vec<NodeObject>> {
    let probes = [nodes_probe()];
    for host in site.inv.control_planes().iter().filter_map(|plane| site.hosts.get(&plane.name)) {
        if let Ok(Ok(answers)) = tokio::time::timeout(ANSWER, host.probe(&probes)).await
            && let Some(Ok(nodes)) = answers.first().map(node_objects)
        {
            return Some(nodes);
        }
    }
    None
}
