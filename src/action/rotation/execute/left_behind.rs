//! The nodes that a rotation does not change, and that would lose the API.

use crate::action::drain::availability::node_list;
use crate::action::execute::Context;
use crate::cluster::kubeadm::NodeObject;
use crate::cluster::rotation::{ClusterCa, RotationPhase};
use crate::core::error::{Error, Result};
use crate::core::ranges::compress;
use crate::inventory::Inventory;

/// Checks that a phase cuts off no node that trusts only the old CA. `objects` are all nodes of the cluster.
///
/// Errors (`Refused`): the inventory lacks a node, a skipped node serves at the switch, or one exists at the last phase.
pub(crate) fn refuse_left_behind<'a>(
    inv: &Inventory,
    objects: impl Iterator<Item = &'a NodeObject> + Clone,
    cluster_ca: ClusterCa,
    phase: RotationPhase,
) -> Result<()> {
    let names = objects.clone().map(|object| object.name.as_str());
    let unknown: Vec<&str> = names.filter(|name| !inv.hosts.iter().any(|host| host.name == *name)).collect();
    if !unknown.is_empty() {
        let unknown = unknown.join(", ");
        return Err(Error::refused(format!("nodes of the cluster that are not in the inventory: {unknown}"))
            .hint("every node must trust the new CA: add it to the inventory, or run `provision node remove NAME`"));
    }
    let skipped = objects.filter(|object| cluster_ca.on_workers() && inv.skips(&object.name));
    let stranded = compress(skipped.clone().map(|object| object.name.as_str()));
    if phase == RotationPhase::Drop && !stranded.is_empty() {
        return Err(Error::refused(format!(
            "without the old CA, the skipped {stranded} could not return; nothing was changed"
        ))
        .hint("pass --until switch, and end the rotation when these hosts are back")
        .hint(
            "or give such a node up with `kubectl delete node NAME`: its host then needs `provision reset --host NAME`",
        ));
    }
    let serving = compress(skipped.filter(|o| o.ready && !o.unschedulable).map(|object| object.name.as_str()));
    if phase == RotationPhase::Switch && !serving.is_empty() {
        return Err(Error::refused(format!(
            "the skipped {serving} would lose the API at the switch, while pods run there; nothing was changed"
        ))
        .hint("drain such a node first with `kubectl drain`; a host that has just stopped is not Ready after a minute")
        .hint("or pass --until trust, and continue when these hosts are back"));
    }
    Ok(())
}

/// Repeats [`refuse_left_behind`] before a control plane changes, because a node may have returned since the plan.
pub(super) async fn check(ctx: &Context, cluster_ca: ClusterCa, phase: RotationPhase) -> Result<()> {
    if !cluster_ca.on_workers() || phase == RotationPhase::Trust {
        return Ok(());
    }
    refuse_left_behind(&ctx.inventory, node_list(ctx).await?.iter(), cluster_ca, phase)
}
