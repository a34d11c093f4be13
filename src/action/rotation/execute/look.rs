//! Reads the state of a rotation from the nodes.

use std::collections::BTreeMap;

use futures::StreamExt as _;

use crate::action::execute::{Context, is_healthy};
use crate::cluster::kubeadm::held;
use crate::cluster::rotation::{Family, Seen, resolve, rotation_probes, seen};
use crate::core::error::{Error, Result};
use crate::inventory::{Inventory, Node};

/// How many hosts are probed at the same time by a step.
const AT_ONCE: usize = 8;

/// The nodes that use the CA, control planes first, and the number of control planes.
#[must_use]
pub fn nodes_of(inv: &Inventory, family: Family) -> (Vec<Node>, usize) {
    let mut all = inv.control_planes();
    let planes = all.len();
    if family.on_workers() {
        all.extend(inv.nodes().into_iter().filter(|n| !n.role.is_control_plane()));
    }
    (all, planes)
}

/// Probes every node that uses the CA.
///
/// Errors: a node cannot be probed, or a certificate cannot be read.
pub async fn look(ctx: &Context, family: Family, concurrency: usize) -> Result<BTreeMap<String, Seen>> {
    look_at(ctx, family, &nodes_of(&ctx.inventory, family).0, concurrency).await
}

/// Probes only the control planes and `host`, which is enough to change `host`.
pub(super) async fn around(ctx: &Context, family: Family, host: &str) -> Result<BTreeMap<String, Seen>> {
    let (mut nodes, _) = nodes_of(&ctx.inventory, family);
    nodes.retain(|n| n.role.is_control_plane() || n.name == host);
    look_at(ctx, family, &nodes, AT_ONCE).await
}

async fn look_at(ctx: &Context, family: Family, nodes: &[Node], concurrency: usize) -> Result<BTreeMap<String, Seen>> {
    let one = |node: &Node| {
        let node = node.clone();
        async move {
            let answers = ctx.host(&node.name)?.probe(&rotation_probes(family)).await?;
            let seen = seen(family, &held(&ctx.inventory, &node)?, &answers).map_err(|e| e.on(&node.name))?;
            Ok((node.name, seen))
        }
    };
    let all: Vec<Result<(String, Seen)>> =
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
        if !is_healthy(ctx, &other).await? {
            return Err(Error::refused(format!("the control plane is not healthy; {host} was not changed"))
                .on(other.name)
                .hint("repair it (`provision status` shows more), then run the same command again: it continues"));
        }
    }
    Ok(())
}
