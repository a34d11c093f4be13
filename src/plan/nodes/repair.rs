//! The steps that take a node out of service for a repair, and those that return it to service. Pure.

use crate::action::{self, Action};
use crate::cluster::facts::Facts;
use crate::core::PhaseId;
use crate::inventory::{Inventory, Node};
use crate::plan::drain::turn::{Basis, Part, Turn, etcd_members, etcd_part, healthy_part, ready_part, works_part};
use crate::plan::effects_of_members;
use crate::plan::model::Step;
use crate::plan::steps::Steps;

const PHASE: PhaseId = PhaseId::Repair;

/// A turn that does not end with an uncordon. Without `drains`, the node is only cordoned.
#[must_use]
pub fn take_out_steps(inv: &Inventory, node: &Node, through: &str, reason: &str, drains: bool) -> Vec<Step> {
    let take_out = action::TakeOut { node: node.name.clone(), through: through.to_owned(), reason: reason.to_owned() };
    let take_out = Part::new("out", Action::TakeOut(take_out), "only `provision node uncordon` returns it to service");

    let turn = Turn {
        cordon: Some("the node gets no new pods until it is repaired"),
        changes: vec![take_out.drained(drains)],
        healthy: None,
        ..Turn::of(inv, node, PHASE, through, Basis::Request)
    };
    steps_of(turn).all
}

/// The checks of the repaired node, its uncordon, and the gates. A gate may need the pods that have waited for the node.
#[must_use]
pub fn bring_back_steps(inv: &Inventory, facts: &Facts, node: &Node, through: &str) -> Vec<Step> {
    let mut changes = vec![ready_part(inv, node, through)];
    changes.extend(effects_of_members(inv, facts).remove(&node.name).map(|effects| works_part(inv, effects)));
    if node.role.is_control_plane() {
        changes.push(healthy_part(inv, node, "healthy"));
        changes.extend(inv.etcd.is_ours().then(|| etcd_part(inv, "etcd", etcd_members(inv, facts))));
    }

    let bring_back = action::BringBack { node: node.name.clone(), through: through.to_owned() };
    changes.push(Part::new("uncordon", Action::BringBack(bring_back), "the node works again"));
    let mut steps = steps_of(Turn { changes, healthy: None, ..Turn::of(inv, node, PHASE, through, Basis::Request) });

    let gates = action::WaitGates::of(vec![node.name.clone()], &inv.upgrade);
    steps.add(PHASE, through, "gate", Action::WaitGates(gates), "the node must stay healthy with its pods");
    steps.all
}

fn steps_of(turn: Turn<'_>) -> Steps {
    let mut steps = Steps::default();
    turn.plan(&mut steps);
    steps
}
