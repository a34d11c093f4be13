//! Reads the state of a rotation from the nodes.

use std::collections::BTreeMap;

use futures::StreamExt as _;

use crate::action::WaitControlPlane;
use crate::action::execute::{Context, becomes_healthy};
use crate::cluster::kubeadm::held;
use crate::cluster::rotation::{ClusterCa, NodeState, node_state, resolve, rotation_probes};
use crate::core::error::{Error, Result};
use crate::inventory::{Inventory, Node};

/// How many hosts are probed at the same time by a step.
const AT_ONCE: usize = 8;

/// The nodes that use the CA, control planes first, and the number of control planes.
#[must_use]
pub fn nodes_of(inv: &Inventory, cluster_ca: ClusterCa) -> (Vec<Node>, usize) {
    let mut all = inv.control_planes();
    let planes = all.len();
    if cluster_ca.on_workers() {
        all.extend(inv.nodes().into_iter().filter(|n| !n.role.is_control_plane()));
    }
    (all, planes)
}

/// Probes every node that uses the CA.
///
/// Errors: a node cannot be probed, or a certificate cannot be read.
pub async fn read_state(
    ctx: &Context,
    cluster_ca: ClusterCa,
    concurrency: usize,
) -> Result<BTreeMap<String, NodeState>> {
    read_nodes(ctx, cluster_ca, &nodes_of(&ctx.inventory, cluster_ca).0, concurrency).await
}

/// Probes only the control planes and `host`, which is enough to change `host`.
pub(super) async fn around(ctx: &Context, cluster_ca: ClusterCa, host: &str) -> Result<BTreeMap<String, NodeState>> {
    let (mut nodes, _) = nodes_of(&ctx.inventory, cluster_ca);
    nodes.retain(|n| n.role.is_control_plane() || n.name == host);
    read_nodes(ctx, cluster_ca, &nodes, AT_ONCE).await
}

async fn read_nodes(
    ctx: &Context,
    cluster_ca: ClusterCa,
    nodes: &[Node],
    concurrency: usize,
) -> Result<BTreeMap<String, NodeState>> {
    let one = |node: &Node| {
        let node = node.clone();
        async move {
            let answers = ctx.host(&node.name)?.probe(&rotation_probes(cluster_ca)).await?;
            let seen = node_state(cluster_ca, &held(&ctx.inventory, &node)?, &answers).map_err(|e| e.on(&node.name))?;
            Ok((node.name, seen))
        }
    };
    let all: Vec<Result<(String, NodeState)>> =
        futures::stream::iter(nodes.iter().map(one)).buffer_unordered(concurrency.max(1)).collect().await;
    let mut all = all.into_iter().collect::<Result<BTreeMap<_, _>>>()?;
    resolve(&mut all, &planes(ctx))?;
    Ok(all)
}

/// The names of the control planes.
pub(super) fn planes(ctx: &Context) -> Vec<String> {
    ctx.inventory.control_planes().into_iter().map(|n| n.name).collect()
}

/// Checks that all other control planes are healthy, because they have to serve the cluster while `host` restarts.
pub(crate) async fn others_are_healthy(ctx: &Context, host: &str) -> Result<()> {
    for other in ctx.inventory.control_planes().into_iter().filter(|n| n.name != host) {
        if !becomes_healthy(ctx, &WaitControlPlane::of(&other, 0)).await? {
            return Err(Error::refused(format!("the control plane is not healthy; {host} was not changed"))
                .on(other.name)
                .hint("repair it (`provision status` shows more), then run the same command again: it continues"));
        }
    }
    Ok(())
}
