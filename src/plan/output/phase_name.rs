//! The names of phases for people. Ids, JSON and journals always have [`PhaseId::as_str`]. Pure.

use crate::action::Action;
use crate::core::PhaseId;
use crate::plan::model::Step;

/// The name of a phase of these steps. The phases of an upgrade also return the nodes of any interrupted change to
/// service. When they do nothing else, their name must not announce an upgrade.
#[must_use]
pub fn phase_name(steps: &[Step], phase: PhaseId) -> &'static str {
    let upgrades = || steps.iter().any(|step| step.phase == phase && installs_version(&step.action));

    match phase {
        PhaseId::UpgradeControlPlane if !upgrades() => "finish-control-plane",
        PhaseId::UpgradeWorker if !upgrades() => "finish-worker",
        _ => phase.as_str(),
    }
}

fn installs_version(action: &Action) -> bool {
    matches!(
        action,
        Action::InstallBlob(_)
            | Action::KubeadmUpgrade(_)
            | Action::UnpackBlob(_)
            | Action::UpdatePackages(_)
            | Action::UpgradeAddons(_)
    )
}
