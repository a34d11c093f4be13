//! The steps that replace the key with which API servers encrypt objects in etcd. Pure.

use std::collections::BTreeMap;

use crate::action::{self, Action};
use crate::cluster::encryption::{Change, KeyState, Keys, changes};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::plan::drain::turn::{Basis, EtcdWait, Part, Turn};
use crate::plan::model::Step;
use crate::plan::steps::Steps;

const PHASE: PhaseId = PhaseId::RotateEncryptionKey;

/// The steps that start or continue the rotation. One control plane changes after the other.
///
/// Errors (`Refused`): a control plane has other settings or another key than the inventory or this rotation.
pub fn encryption_steps(inv: &Inventory, seen: &BTreeMap<String, KeyState>) -> Result<Vec<Step>> {
    let nodes = inv.control_planes();
    let planes: Vec<String> = nodes.iter().map(|node| node.name.clone()).collect();
    let mut steps = Steps::default();
    for one in changes(&planes, seen)? {
        match one {
            Change::Store(host) => {
                let store = Action::StoreEncryptionKeys(action::StoreEncryptionKeys {});
                steps.add(PHASE, &host, "store", store, "a run that continues the rotation finds the keys here");
            }
            Change::Use(host, keys) => {
                let why = match keys {
                    Keys::Old | Keys::OldNew => "it must read what other API servers encrypt with the new key",
                    Keys::NewOld => "every API server can read what the new key encrypts",
                    Keys::New => "the old key encrypts nothing any more",
                };
                let change = Action::UseEncryptionKeys(action::UseEncryptionKeys { keys });
                let Some(node) = nodes.iter().find(|node| node.name == host) else { continue };
                let turn = Turn {
                    changes: vec![Part::new(keys.word(), change, why)],
                    // The change waits for the API server itself.
                    healthy: None,
                    etcd: EtcdWait::if_stacked(inv, format!("{}-members", keys.word()), &host),
                    ..Turn::of(inv, node, PHASE, &host, Basis::Request)
                };
                turn.plan(&mut steps);
            }
            Change::Encrypt(host) => {
                let write = Action::EncryptObjects(action::EncryptObjects {});
                steps.add(PHASE, &host, "encrypt", write, "the old key has encrypted the existing ones");
                let check = Action::CheckEncryption(action::CheckEncryption {});
                steps.add(PHASE, &host, "check", check, "what the old key has encrypted cannot be read without it");
            }
            Change::Save(host) => {
                let save = Action::SaveEncryptionKey(action::SaveEncryptionKey {});
                steps.add(PHASE, &host, "save", save, "`apply` copies this file to the control planes");
            }
            Change::Remove(host) => {
                let remove = Action::RemoveEncryptionKey(action::RemoveEncryptionKey {});
                steps.add(PHASE, &host, "remove", remove, "no API server needs it any more");
            }
        }
    }
    Ok(steps.all)
}
