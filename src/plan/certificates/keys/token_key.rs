//! The steps that replace the key that signs the tokens of service accounts. Pure.

use std::collections::BTreeMap;

use crate::action::{self, Action};
use crate::cluster::rotation::{RotationPhase, Workloads};
use crate::cluster::token_key::{Change, REACHED, TokenKeyState, changes, path};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::core::kubernetes::LOCAL_CONTROLLERS;
use crate::inventory::{Inventory, Node};
use crate::plan::drain::turn::{Basis, Part, Turn};
use crate::plan::model::Step;
use crate::plan::steps::Steps;

const PHASE: PhaseId = PhaseId::RotateTokenKey;

/// The steps that start or continue the rotation, up to the phase `until`. One control plane changes after the other.
///
/// Errors (`Refused`): the control planes are in a state that no interrupted rotation leaves.
pub fn token_key_steps(
    inv: &Inventory,
    seen: &BTreeMap<String, TokenKeyState>,
    until: RotationPhase,
    workloads: Workloads,
) -> Result<Vec<Step>> {
    let planes = inv.control_planes();
    let names: Vec<String> = planes.iter().map(|node| node.name.clone()).collect();
    let mut steps = Steps::default();
    for one in changes(&names, seen, until)? {
        match one {
            Change::Store(host) => {
                let store = Action::StoreTokenKey(action::StoreTokenKey {});
                steps.add(PHASE, &host, "store", store, "a run that continues the rotation finds the key here");
            }
            Change::Use(host, phase) => {
                for node in planes.iter().filter(|node| node.name == host) {
                    turn(inv, node, phase).plan(&mut steps);
                }
            }
            Change::Replace(host) => {
                let replace = Action::ReplaceTokens(action::ReplaceTokens { workloads });
                steps.add(PHASE, &host, "tokens", replace, "tokens of the old key stop working in the next phase");
            }
            Change::Remove(host) => {
                let end = Action::EndTokenKeyRotation(action::EndTokenKeyRotation {});
                steps.add(PHASE, &host, "remove", end, "no API server accepts the old key any more");
            }
        }
    }
    Ok(steps.all)
}

/// One phase on one control plane.
fn turn<'a>(inv: &'a Inventory, node: &'a Node, phase: RotationPhase) -> Turn<'a> {
    let id = |what: &str| format!("{}-{what}", phase.word());
    let check = Action::CheckControlPlanes(action::CheckControlPlanes {});
    let write = Action::WriteTokenKeys(action::WriteTokenKeys { phase });
    let restart = |components: &[&str], why: &str| {
        let names = components.iter().map(|name| (*name).to_owned()).collect();
        let restart = action::RestartStaticPods { components: names, recreate: true, signer: None };
        Part::new(id(components[0]), Action::RestartStaticPods(restart), why)
    };
    let why_controllers = match phase {
        RotationPhase::Trust => "they would miss changes for a minute after the restart of their API server",
        RotationPhase::Switch => {
            "the controller manager signs the tokens in Secrets, and reads the key only at the start"
        }
        RotationPhase::Drop => "they may have tokens of the old key",
    };
    let changes = vec![
        Part::new(id("keys"), write, "all control planes complete a phase before the next one starts"),
        restart(&["kube-apiserver"], "it reads the keys only at the start"),
        restart(&LOCAL_CONTROLLERS, why_controllers),
    ];
    let record = action::WriteFile { path: path(REACHED), content: format!("{}\n", phase.word()), mode: 0o600 };
    let why = "a run that continues the rotation starts here";
    Turn {
        preparations: vec![Part::new(id("check"), check, "they have to serve the cluster while this one restarts")],
        changes,
        healthy: Some(id("healthy")),
        completions: vec![Part::new(id("record"), Action::WriteFile(record), why)],
        ..Turn::of(inv, node, PHASE, &node.name, Basis::Request)
    }
}
