//! Turns the encryption of Secrets on in a running cluster, and creates the first backup. Pure.
//!
//! While an API server has no key, a plan only lets all of them read with it. The next plan lets them write with it, and
//! then encrypts the existing Secrets.

use std::borrow::Cow;

use super::desired::{Desired, HostSteps};
use super::etcd::backup::takes_backups;
use super::input::Input;
use super::model::{Step, StepId};
use crate::action::{self, Action};
use crate::cluster::encryption::{Readers, reading_only};
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::state::Membership;
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::secret::SecretText;
use crate::inventory::Inventory;

/// The control planes that are members and have an API server.
fn serving<'a>(inv: &Inventory, facts: &'a Facts) -> Vec<&'a HostFacts> {
    let members = inv.control_planes().into_iter().filter(|node| facts.membership(inv, node) == Membership::Member);
    members.filter_map(|node| facts.hosts.get(&node.name)).filter(|host| host.upgrade.has_api_server()).collect()
}

fn configuration(inv: &Inventory) -> Option<&str> {
    inv.encryption_file()?.content.as_ref().map(SecretText::expose)
}

/// The configuration of the first stage, if the cluster needs one.
fn first_stage(inv: &Inventory, facts: &Facts) -> Option<SecretText> {
    let lacks_key = serving(inv, facts).iter().any(|host| !host.upgrade.has_encryption);
    configuration(inv).filter(|_| lacks_key).and_then(reading_only)
}

/// The inventory with an encryption with which no API server writes what another one cannot read.
pub(super) fn with_readable_secrets<'a>(inv: &'a Inventory, facts: &Facts) -> Cow<'a, Inventory> {
    first_stage(inv, facts).map_or(Cow::Borrowed(inv), |text| Cow::Owned(inv.with_encryption(&text)))
}

/// Whether this run turns the encryption on, so that a second stage follows its plan.
#[must_use]
pub fn begins_encryption(inv: &Inventory, facts: &Facts) -> bool {
    let has_all = inv.control_planes().iter().all(|node| !inv.is_outside(&node.name));
    has_all && first_stage(inv, facts).is_some()
}

/// Whether a step belongs to that second stage.
#[must_use]
pub fn ends_encryption(step: &Step) -> bool {
    matches!(step.phase, PhaseId::SettingsControlPlane | PhaseId::Protect)
        || step.phase == PhaseId::Runtime && matches!(step.action, Action::WriteSecretFile(_))
}

/// Errors (`Refused`): the cluster uses a default key that this machine lacks. A new one could not take its place.
pub(super) fn refuse_missing_keys(inv: &Inventory, facts: &Facts) -> Result<()> {
    let (hosts, state) = (serving(inv, facts), &inv.protection);
    let encrypts = hosts.iter().any(|host| host.upgrade.has_encryption);
    let backs_up = hosts.iter().any(|host| host.snapshot_timer) && inv.wants_scheduled_backups();

    let (what, file, otherwise) = if state.lacks_encryption_key && encrypts {
        let otherwise = "set security.encryption to the file with its key, or to \"none\" to end the encryption";
        ("encrypts its Secrets", inv.default_encryption_file(), otherwise)
    } else if state.lacks_backup_key && backs_up {
        let otherwise = "set backup.recipients to its public keys, or backup.schedule to \"never\" to end the backups";
        ("creates backups", inv.default_recipients_file(), otherwise)
    } else {
        return Ok(());
    };

    Err(Error::refused(format!(
        "the cluster {what}, and {} is missing; nothing was changed",
        inv.locate(&file).display()
    ))
    .hint(format!("copy the directory {} from the machine that installed the cluster", inv.keys_dir().display()))
    .hint(format!("if there is none, {otherwise}")))
}

/// The last steps of an `apply`. The backups come after the encryption, so that they have no Secret in plain text.
pub(super) fn protection_steps(input: &Input<'_>, api_host: &str, after: &[StepId]) -> Vec<Desired> {
    let Input { inv, facts, .. } = *input;
    let hosts = serving(inv, facts);
    if inv.encryption_file().is_some() && hosts.iter().any(|host| !host.upgrade.has_encryption) && !encrypts(inv) {
        return Vec::new();
    }

    let mut record = HostSteps::new(api_host);
    let may_have_record = hosts.iter().any(|host| host.upgrade.has_encryption);
    if inv.etcd.is_ours() && (encrypts(inv) || may_have_record) {
        let is_encrypted = encrypts(inv);
        let why = if is_encrypted { "etcd may have some in plain text" } else { "new ones are not encrypted" };
        record.add(
            PhaseId::Protect,
            "secrets",
            Action::RecordEncryption(action::RecordEncryption { is_encrypted }),
            why,
        );
        record.first_after(after);
    }

    let before: Vec<StepId> = after.iter().cloned().chain(record.last_id()).collect();
    let mut all = record.into_steps();
    for node in input.planes.iter().filter(|node| takes_backups(inv, node)) {
        let mut steps = HostSteps::new(&node.name);
        let backup = Action::FirstBackup(action::FirstBackup { cluster: inv.cluster.name.clone() });
        steps.add(PhaseId::Protect, "backup", backup, "the control plane has no backup of this cluster");
        steps.first_after(&before);
        all.extend(steps.into_steps());
    }
    all
}

/// Whether the API servers of this inventory encrypt new Secrets.
fn encrypts(inv: &Inventory) -> bool {
    configuration(inv).and_then(Readers::read).is_some_and(|readers| readers.provider_of("secrets") != "identity")
}
