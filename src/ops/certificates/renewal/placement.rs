//! Puts installed certificates of external CAs into use.

use std::collections::{BTreeMap, BTreeSet};

use super::node_state::{NodeState, read_node};
use super::planes::sorted;
use crate::action::execute::Context;
use crate::core::error::{Error, Result};
use crate::inventory::Node;
use crate::ops::certificates::health::all_are_healthy;
use crate::plan::{Placement, Planes, Step, placement_steps};

/// The steps that put certificates into use in a running cluster, after the steps `before`. One control plane after the
/// other restarts its static pods, and has to be healthy before the next one continues. Kubelets read their certificates
/// without a restart. Control planes that do not serve because their certificates expired come first. `given` are the
/// members with new certificates, `now` is in seconds since the epoch. All control planes have to be members.
///
/// Errors (`Refused`): a control plane is not healthy for another reason.
pub async fn placement(ctx: &Context, given: &[Node], now: i64, before: Vec<Step>) -> Result<Vec<Step>> {
    let (control_planes, workers): (Vec<&Node>, Vec<&Node>) = given.iter().partition(|n| n.role.is_control_plane());
    let workers: Vec<Node> = workers.into_iter().cloned().collect();
    let all = ctx.inventory.control_planes();
    let Some(first) = all.first().map(|n| n.name.clone()) else { return Ok(before) };
    let mut states: BTreeMap<String, NodeState> = BTreeMap::new();
    for node in all.iter().chain(&workers) {
        states.insert(node.name.clone(), read_node(ctx, &node.name, now).await?);
    }
    let mut planes = Planes::default();
    if !control_planes.is_empty() {
        planes = sorted(ctx, &states).await?;
        if planes.broken.is_empty() {
            all_are_healthy(ctx).await?;
        }
    }
    if let Some(node) = planes.broken.iter().find(|b| control_planes.iter().all(|g| g.name != b.name)) {
        return Err(Error::refused("its certificates expired, and it gets no new one; nothing was put into place")
            .on(&node.name)
            .hint("sign new certificates for all control planes whose certificates expired, and install them"));
    }
    let with = |wanted: fn(&NodeState) -> bool| -> BTreeSet<String> {
        states.iter().filter(|(_, state)| wanted(state)).map(|(host, _)| host.clone()).collect()
    };
    placement_steps(
        &Placement {
            inv: &ctx.inventory,
            planes: &planes,
            workers: &workers,
            restarts: &with(|state| state.begun || !state.expired.is_empty()),
            begun: &with(|state| state.begun),
            api_host: &first,
        },
        before,
    )
}
