//! The steps in the turn of a node that update its packages and reboot it. Pure.

use std::collections::BTreeMap;

use crate::action::{self, Action};
use crate::cluster::state::network::effects::Effect;
use crate::core::node_paths::PACKAGE_UPDATE;
use crate::inventory::{HookTime, Node, PackageReboot};
use crate::plan::desired::When;
use crate::plan::drain::turn::{Part, hook_parts, ready_part, works_part};
use crate::plan::effects_of_members;
use crate::plan::input::Input;
use crate::plan::model::StepId;
use crate::plan::system::phase_of;

/// The default of `packages.reboot_timeout_s`.
const REBOOT_TIMEOUT_S: u32 = 1200;

/// The parts for the members in [`Input::updates`], and none for other nodes.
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

    /// The update, after the drain.
    pub(super) fn update(&self, node: &Node) -> Option<Part> {
        let update = self.input.updates.get(&node.name)?;
        let action =
            action::UpdatePackages { packages: update.packages.clone(), reboot: self.input.inv.packages.reboot };
        Some(Part::new("packages", Action::UpdatePackages(action), &update.why))
    }

    /// The reboot. It comes after the new kubelet, because the previous one may not start with what kubeadm has written.
    pub(super) fn reboot(&self, node: &Node, through: &str) -> Vec<Part> {
        if !self.input.updates.contains_key(&node.name) {
            return Vec::new();
        }
        let (inv, mut parts) = (self.input.inv, Vec::new());
        if inv.packages.reboot != PackageReboot::Never {
            parts.extend(hook_parts(inv, node, HookTime::BeforeReboot, &[id(node, "reboot")]));
            let timeout_s = inv.packages.reboot_timeout_s.map_or(REBOOT_TIMEOUT_S, u32::from).into();
            let why = match inv.packages.reboot {
                PackageReboot::Always => "packages.reboot is \"always\"",
                _ => "only if the update needs it",
            };
            let reboot = Part::new("reboot", Action::Reboot(action::Reboot { timeout_s }), why);
            parts.push(reboot.when(When::DriftOrWith(vec![id(node, "packages")])));
        }
        let works = self.effects.get(&node.name).map(|effects| works_part(inv, effects.clone()));
        let checks = [ready_part(inv, node, through)].into_iter().chain(works);
        parts.extend(checks.map(|check| check.when(When::DriftOrWith(vec![id(node, "packages"), id(node, "reboot")]))));
        parts
    }

    /// The end of the update, before the node is uncordoned. The hooks come first, so that the next run repeats one that
    /// failed.
    pub(super) fn end(&self, node: &Node) -> Vec<Part> {
        if !self.input.updates.contains_key(&node.name) {
            return Vec::new();
        }
        let (inv, mut parts) = (self.input.inv, Vec::new());
        if inv.packages.reboot != PackageReboot::Never {
            parts.extend(hook_parts(inv, node, HookTime::AfterReboot, &[id(node, "updated")]));
        }
        let record = Action::RemoveFile(action::RemoveFile { path: PACKAGE_UPDATE.into() });
        let record = Part::new("updated", record, "the update of its packages is complete");
        parts.push(record.when(When::DriftOrWith(vec![id(node, "packages")])));
        parts
    }
}
