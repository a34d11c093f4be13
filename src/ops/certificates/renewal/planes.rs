//! Sorts the control planes by what their certificates did to them.

use std::collections::BTreeMap;

use super::node_state::NodeState;
use crate::action::execute::{Context, is_healthy};
use crate::core::error::Result;
use crate::ops::certificates::health::not_healthy;
use crate::ops::etcd::may_vote;
use crate::plan::Planes;

/// The control planes that are not healthy and have expired certificates or an unfinished renewal, and the others. The
/// first list never contains a healthy control plane: a renewal restarts etcd on all control planes in it, and a cluster
/// that serves would lose its quorum.
///
/// Errors (`Refused`): a control plane is not healthy for another reason, and its etcd member may be part of the quorum.
/// This applies only while a healthy control plane has no unfinished renewal.
pub(super) async fn sorted(ctx: &Context, states: &BTreeMap<String, NodeState>) -> Result<Planes> {
    let (mut planes, mut ill, mut untouched) = (Planes::default(), Vec::new(), false);
    for node in ctx.inventory.control_planes() {
        let state = states.get(&node.name);
        let begun = state.is_some_and(|l| l.begun);
        if is_healthy(ctx, &node).await? {
            planes.serves = true;
            untouched |= !begun;
            planes.healthy.push(node);
        } else if begun || state.is_some_and(|l| !l.expired.is_empty()) {
            planes.broken.push(node);
        } else {
            ill.push(node.clone());
            planes.healthy.push(node);
        }
    }
    for node in ill.iter().filter(|_| untouched && !planes.broken.is_empty()) {
        // A member that is down does not stop the renewal, because its node can be removed only when the others have new
        // certificates.
        if may_vote(ctx, &node.name).await? {
            return Err(not_healthy(&node.name).hint(format!(
                "to renew the others without it: remove {0} from the inventory, run this again, then `provision node remove {0}`",
                node.name
            )));
        }
    }
    Ok(planes)
}
