//! The order in which the nodes join. Pure.

use std::collections::BTreeMap;

use super::builder::{Builder, Need, NodeSteps};
use super::join::Join;
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::{EndpointMode, Node};
use crate::plan::etcd::backup::snapshots;
use crate::plan::model::StepId;
use crate::plan::monitoring::node_metrics;
use crate::plan::network::dns::first_corefile;
use crate::plan::nodes::joins_as_voter;

/// Adds the steps with which every host joins: first the control plane that runs init or is already a member, then the
/// other control planes one after the other, then the workers. All of them wait for `needs`. In a new
/// cluster whose nodes balance only to API servers that are ready, the workers join beside the third control plane.
pub(super) fn join_all(plan: &mut Builder<'_>, needs: &[Need<'_>]) -> Result<()> {
    let input = plan.input;
    let is_new = !plan.cluster_exists();
    let first = plan.first_control_plane()?;
    let others = input.planes.iter().filter(|node| node.name != first.name);
    let planes: Vec<&Node> = std::iter::once(first).chain(others).collect();
    let workers = input.inv.workers();
    let positions: BTreeMap<&str, usize> =
        plan.nodes.iter().enumerate().map(|(position, own)| (own.node.name.as_str(), position)).collect();

    let updated = plan.after(&[Need::UpdatedMembers]).pop();
    let mut previous = plan.after(needs);
    let mut before_workers: Option<Vec<StepId>> = None;

    for next in planes.iter().copied().chain(&workers) {
        let join_hosts = join_hosts(plan, &planes, next);
        let own = positions.get(next.name.as_str()).and_then(|position| plan.nodes.get_mut(*position));
        let Some(&mut NodeSteps { node, ref mut steps }) = own else { continue };

        let phase = if is_new && node.name == first.name {
            PhaseId::Init
        } else if node.role.is_control_plane() {
            PhaseId::JoinControlPlane
        } else {
            PhaseId::JoinWorker
        };
        let after = before_workers.as_ref().filter(|_| phase == PhaseId::JoinWorker).unwrap_or(&previous);

        let joined = Join { input, node, phase, join_hosts, after }.add_to(steps)?;
        snapshots(input, node, phase, updated.clone(), steps)?;
        node_metrics(input, node, phase, steps)?;

        if phase == PhaseId::Init {
            // The others depend on `needs` through the init.
            previous.clear();
            // The rollout of CoreDNS needs the API, which only the join of a voter interrupts.
            previous.extend(first_corefile(input, steps).filter(|_| joins_as_voter(input.inv)));
        }
        if node.role.is_control_plane() {
            previous.push(joined.marker.clone());
            // etcd may have no leader while its second member joins.
            if is_new && plan.joined.len() == 1 && input.inv.endpoint.mode == EndpointMode::Haproxy {
                before_workers = Some(previous.clone());
            }
        }
        plan.joined.insert(&node.name, joined);
    }
    Ok(())
}

/// The names of the other control planes that are members when `node` joins.
fn join_hosts(plan: &Builder<'_>, planes: &[&Node], node: &Node) -> Vec<String> {
    let others = planes.iter().filter(|plane| plane.name != node.name);
    let members = others.filter(|plane| plan.is_member(plane) || plan.joined.contains_key(plane.name.as_str()));
    members.map(|plane| plane.name.clone()).collect()
}
