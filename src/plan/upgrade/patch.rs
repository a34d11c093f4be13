//! The steps in the turn of a node that update its packages and reboot it. Pure.

use std::collections::BTreeMap;

use crate::action::{self, Action};
use crate::cluster::state::effects::Effect;
use crate::core::node_paths::PACKAGE_UPDATE;
use crate::inventory::{HookTime, Node, PackageReboot};
use crate::plan::desired::{HostSteps, When};
use crate::plan::effects_of_members;
use crate::plan::host_steps::phase_of;
use crate::plan::input::Input;
use crate::plan::model::StepId;
use crate::plan::site_steps::hooks;

/// The default of `packages.reboot_timeout_s`.
const REBOOT_TIMEOUT_S: u32 = 1200;

/// Adds the steps for the members in [`Input::updates`], and none for other nodes.
pub(super) struct Patch<'a> {
    input: &'a Input<'a>,
    effects: BTreeMap<String, Vec<Effect>>,
}

fn id(node: &Node, what: &str) -> StepId {
    StepId::new(phase_of(node), &node.name, what)
}

impl<'a> Patch<'a> {
    pub(super) fn new(input: &'a Input<'a>) -> Self {
        let effects = (!input.updates.is_empty()).then(|| effects_of_members(input.inv, input.facts));
        Self { input, effects: effects.unwrap_or_default() }
    }

    /// The steps for which the node must be drained, and after which it must be checked.
    pub(super) fn disruptive(node: &Node) -> [StepId; 2] {
        ["packages", "reboot"].map(|what| id(node, what))
    }

    /// The update, after the drain.
    pub(super) fn update(&self, node: &Node, steps: &mut HostSteps<'_>) {
        let Some(update) = self.input.updates.get(&node.name) else { return };
        let action =
            action::UpdatePackages { packages: update.packages.clone(), reboot: self.input.inv.packages.reboot };
        steps.add(phase_of(node), "packages", Action::UpdatePackages(action), &update.why);
    }

    /// The reboot. It comes after the new kubelet, because the previous one may not start with what kubeadm has written.
    pub(super) fn reboot(&self, node: &Node, through: &str, steps: &mut HostSteps<'_>) {
        if !self.input.updates.contains_key(&node.name) {
            return;
        }
        let (inv, phase) = (self.input.inv, phase_of(node));
        if inv.packages.reboot != PackageReboot::Never {
            hooks((inv, node, phase), HookTime::BeforeReboot, (&[id(node, "reboot")], &[]), steps);
            let timeout_s = inv.packages.reboot_timeout_s.map_or(REBOOT_TIMEOUT_S, u32::from).into();
            let why = match inv.packages.reboot {
                PackageReboot::Always => "packages.reboot is \"always\"",
                _ => "only if the update needs it",
            };
            steps.add(phase, "reboot", Action::Reboot(action::Reboot { timeout_s }), why);
            steps.when(When::DriftOrWith(vec![id(node, "packages")]));
        }
        let timeout_s = inv.upgrade.gate_timeout_s;
        let ready = action::WaitNodeReady { node: node.name.clone(), timeout_s, through: Some(through.to_owned()) };
        steps.add(phase, "ready", Action::WaitNodeReady(ready), "the node must be back");
        steps.when(When::DriftOrWith(Self::disruptive(node).into()));
        // The node object may still be that of before the reboot.
        if let Some(effects) = self.effects.get(&node.name).cloned() {
            steps.add(phase, "node", Action::CheckNode(action::CheckNode { effects, timeout_s }), "the node must work");
            steps.when(When::DriftOrWith(Self::disruptive(node).into()));
        }
    }

    /// The end of the update, before the node is uncordoned. The hooks come first, so that the next run repeats one that
    /// failed.
    pub(super) fn end(&self, node: &Node, steps: &mut HostSteps<'_>) {
        if !self.input.updates.contains_key(&node.name) {
            return;
        }
        let (inv, phase) = (self.input.inv, phase_of(node));
        if inv.packages.reboot != PackageReboot::Never {
            hooks((inv, node, phase), HookTime::AfterReboot, (&[id(node, "updated")], &[]), steps);
        }
        let record = Action::RemoveFile(action::RemoveFile { path: PACKAGE_UPDATE.into() });
        steps.add(phase, "updated", record, "the update of its packages is complete");
        steps.when(When::DriftOrWith(vec![id(node, "packages")]));
    }
}
