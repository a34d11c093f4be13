//! The step that sets the mode of SELinux on a node, or restores it. It comes before programs are installed. Pure.

use crate::action::{self, Action};
use crate::cluster::facts::HostFacts;
use crate::core::PhaseId;
use crate::inventory::Inventory;
use crate::plan::desired::HostSteps;

/// Adds the step of one node.
pub(in crate::plan) fn selinux(inv: &Inventory, facts: &HostFacts, steps: &mut HostSteps<'_>) {
    let (action, why) = match &inv.security.selinux {
        Some(selinux) => (Action::SetSelinux(action::SetSelinux { mode: selinux.mode }), "the inventory sets the mode"),
        None if facts.own_selinux => (Action::RestoreSelinux(action::RestoreSelinux {}), "the site sets the mode"),
        None => return,
    };
    steps.add(PhaseId::Prepare, "selinux", action, why);
}
