//! The checks between two steps of an upgrade through several minor versions. Pure.

use std::collections::BTreeSet;

use crate::action::{self, Action};
use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::state::plain_version;
use crate::core::PhaseId;
use crate::core::version::KubeVersion;
use crate::inventory::{Inventory, Node};
use crate::plan::desired::When;
use crate::plan::input::Input;
use crate::plan::model::StepId;
use crate::plan::nodes::absent::roll_out;
use crate::plan::steps::Steps;

pub(super) fn version(text: &str) -> Option<KubeVersion> {
    plain_version(text).trim_start_matches('v').parse().ok()
}

/// The versions of the API servers of the members.
pub(super) fn api_servers(inv: &Inventory, facts: &Facts, nodes: &NodeList) -> BTreeSet<KubeVersion> {
    let members = inv.control_planes().into_iter().filter(|node| nodes.named(&node.name).is_some());
    members.filter_map(|node| version(facts.hosts.get(&node.name)?.upgrade.components.get("kube-apiserver")?)).collect()
}

/// Adds the checks that come first when the cluster is at a version of `upgrade.through` and its control planes `behind`
/// are about to leave it. At the end of the stage before, the next run would not repeat a check that failed.
pub(super) fn between_steps(
    input: &Input<'_>,
    api_host: &str,
    behind: &[&Node],
    upgrades: &[StepId],
    steps: &mut Steps,
) {
    let (inv, phase) = (input.inv, PhaseId::Snapshot);
    let running = api_servers(inv, input.facts, input.nodes);
    let is_step = |own: &KubeVersion| inv.upgrade.through.iter().any(|step| version(step) == Some(*own));
    let Some(at) = running.last().filter(|own| is_step(own) && version(&inv.cluster.version) > Some(**own)) else {
        return;
    };
    let with = When::AlwaysWith(upgrades.to_vec());
    if let Some(roll_out) = roll_out(input) {
        steps.add(phase, api_host, "proxy", roll_out, &format!("every node must run the kube-proxy of {at}"));
        steps.when(with.clone());
    }
    let gates = action::WaitGates::of(behind.iter().map(|node| node.name.clone()).collect(), &inv.upgrade);
    steps.add(phase, api_host, "gate", Action::WaitGates(gates), &format!("the cluster must be healthy at {at} first"));
    steps.when(with);
}
