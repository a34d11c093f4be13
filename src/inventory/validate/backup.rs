//! Validates `[backup]`.

use super::calendar;
use super::trust::check_signers;
use crate::inventory::bundle::trust::{PublicKey, Signer};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at, under};
use crate::inventory::protection::NO_SCHEDULE;
use crate::inventory::{Inventory, recipient};

/// The recipient in the examples of age. No site has its secret key.
const EXAMPLE_RECIPIENT: &str = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let backup = &inventory.backup;
    let recipients = at(["backup", "recipients"]);
    for (index, text) in backup.recipients.iter().enumerate() {
        if recipient(text).is_none() {
            let mut finding = Finding::error(
                under(&recipients, index),
                "this is not a public key of age",
                "write what `age-keygen -y KEYFILE` prints: it begins with age1",
            );
            // The text may be the secret key.
            finding.secret = true;
            found.push(finding);
        } else if backup.recipients.iter().take(index).any(|other| other == text) {
            found.push(Finding::error(
                under(&recipients, index),
                "this recipient is named twice",
                "remove one of the two",
            ));
        } else if text == EXAMPLE_RECIPIENT {
            found.push(Finding::warning(
                under(&recipients, index),
                "this example key is from the manual of age, so you cannot decrypt a backup with it",
                "remove it, or replace it with a key of `provision etcd keygen`",
            ));
        }
    }
    check_signers(&backup.signers, &at(["backup", "signers"]), found);
    for (index, signer) in backup.signers.iter().enumerate() {
        let id = |s: &Signer| s.key.parse().map(|k: PublicKey| k.id()).ok();
        let mut before = backup.signers.iter().take(index);
        if let Some(same) = before.find(|s| id(s).is_some() && id(s) == id(signer) && s.key != signer.key) {
            found.push(Finding::error(
                under(&under(&at(["backup", "signers"]), index), "key"),
                format!("this key has the same id as the key of \"{}\"", shown(&same.name)),
                "create another key: a signature names its key by the id",
            ));
        }
    }
    if backup.is_encrypted() && backup.allow_unencrypted.is_some() {
        found.push(Finding::error(
            at(["backup", "allow_unencrypted"]),
            "backups cannot be both encrypted and readable by anybody",
            "remove this line, or the recipients",
        ));
    }
    if backup.keep == 0 {
        found.push(Finding::error(
            at(["backup", "keep"]),
            "to keep no backup would remove the new one too",
            "write 1 or more",
        ));
    }
    if backup.drill == Some(true) && !inventory.etcd.is_ours() {
        found.push(Finding::error(
            at(["backup", "drill"]),
            "provision restores no snapshots of an etcd that other people operate",
            "remove this line; test the restore where this etcd runs",
        ));
    }
    let is_scheduled = backup.schedule.as_deref() != Some(NO_SCHEDULE) && inventory.wants_scheduled_backups();
    if backup.export.as_ref().is_some_and(|command| command.trim().is_empty() || !is_scheduled) {
        found.push(Finding::error(
            at(["backup", "export"]),
            "an export needs a command, and a schedule after which it runs",
            "set both, or remove this line",
        ));
    }
    let Some(schedule) = backup.schedule.as_ref().filter(|schedule| *schedule != NO_SCHEDULE) else { return };
    let mut wrong = |message: &str, help: &str| {
        found.push(Finding::error(at(["backup", "schedule"]), message, help));
    };
    if let Some(why) = calendar::wrong(schedule) {
        let message = format!("this is not a calendar expression that provision supports: {why}");
        wrong(&message, "write \"daily\", or like \"02:30\", \"Mon..Fri 22:00\" or \"*-*-01 04:00 UTC\"");
    }
    if !inventory.etcd.is_ours() {
        wrong(
            "provision has no schedule for an etcd that other people operate",
            "remove this line; its owner creates the backups",
        );
    }
}
