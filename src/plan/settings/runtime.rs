//! When the settings of containerd change on a member. Pure.
//!
//! They change in the turn of its upgrade, which saves a second round over all nodes. They wait for the settings of the
//! kubelet and for files of the site if these change too, because containerd and the kubelet must use the same cgroup driver,
//! and a runtime may be such a file.

use crate::action::{self, Action};
use crate::core::error::Result;
use crate::inventory::Node;
use crate::plan::desired::When;
use crate::plan::drain::turn::Part;
use crate::plan::input::{Input, has_runtime_turn};
use crate::plan::model::StepId;
use crate::plan::site;
use crate::plan::system::{containerd_texts, settings_phase};

/// The part for the turn in which the node is upgraded.
pub(in crate::plan) fn in_upgrade(input: &Input<'_>, node: &Node, api_host: &str) -> Result<Option<Part>> {
    if !is_upgraded(input, node) {
        return Ok(None);
    }

    let part = part(input, node, api_host, "containerd-settings")?;
    Ok(part.map(|part| part.when(When::Alone(related_steps(input, node, api_host)))))
}

/// The part for the turn in which the node gets its other settings. Containers continue to run while containerd restarts,
/// so this change alone does not drain the node.
pub(in crate::plan) fn with_settings(input: &Input<'_>, node: &Node, api_host: &str) -> Result<Option<Part>> {
    let part = part(input, node, api_host, "containerd")?;
    if !is_upgraded(input, node) {
        return Ok(part);
    }

    Ok(part.map(|part| part.when(When::OnlyWith(related_steps(input, node, api_host)))))
}

/// Settings wait for the last version of an upgrade through several.
fn is_upgraded(input: &Input<'_>, node: &Node) -> bool {
    let inv = input.inv;
    let is_last_version = inv.upgrade.through.iter().all(|version| version != inv.cluster.version.as_str());

    is_last_version && input.upgrading.contains(&node.name) && !crate::plan::adoption::adopts(input.facts, node)
}

fn related_steps(input: &Input<'_>, node: &Node, api_host: &str) -> Vec<StepId> {
    let files = site::in_turn(input, node, Some(api_host)).into_iter().map(|file| file.what);
    files.chain(["kubelet".to_owned()]).map(|what| StepId::new(settings_phase(node), &node.name, &what)).collect()
}

fn part(input: &Input<'_>, node: &Node, api_host: &str, what: &str) -> Result<Option<Part>> {
    if !has_runtime_turn(input, node) || input.new_runtime.contains(&node.name) {
        return Ok(None);
    }

    let (config, unit) = containerd_texts(input, &node.name)?;
    let action = Action::RuntimeSettings(action::RuntimeSettings {
        node: node.name.clone(),
        through: api_host.to_owned(),
        config,
        unit,
        timeout_s: input.inv.upgrade.gate_timeout_s,
    });
    Ok(Some(Part::new(what, action, "containerd does not run with the planned settings and unit")))
}
