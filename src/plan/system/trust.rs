//! The step that makes fapolicyd trust the programs of the bundle. Pure.

use std::collections::BTreeMap;

use crate::action::{Action, TrustPrograms};
use crate::bundle::Artifact;
use crate::core::PhaseId;
use crate::inventory::Node;
use crate::plan::desired::HostSteps;
use crate::plan::input::Input;

/// Adds the step for the programs that `installs` installs, on a host with fapolicyd.
pub(in crate::plan) fn trust(
    input: &Input<'_>,
    node: &Node,
    installs: &[(&Artifact, Action)],
    steps: &mut HostSteps<'_>,
) {
    if !input.facts.hosts.get(&node.name).is_some_and(|host| host.site.reads_trust_files()) {
        return;
    }
    let mut programs = BTreeMap::new();
    for (_, action) in installs {
        match action {
            Action::InstallBlob(file) => programs.extend([(file.path.clone(), file.digest.clone())]),
            Action::UnpackBlob(archive) => {
                programs.extend(archive.members.iter().map(|m| (m.path.clone(), m.digest.clone())))
            }
            _ => {}
        }
    }
    let action = Action::TrustPrograms(TrustPrograms { programs });
    steps.add(PhaseId::Runtime, "fapolicyd", action, "fapolicyd denies programs that are not in its trust database");
}
