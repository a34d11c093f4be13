//! Validates `[trust]` and lists of signers.

use chrono::NaiveDate;

use crate::inventory::bundle::trust::{PublicKey, Signer, Trust};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;

/// Longer than any public key. A longer text may be a secret key, so it is not printed.
const LONGEST_SHOWN: usize = 60;

/// The key that signs the releases of minisign. Its manual uses it as the example, and so did that of provision.
const EXAMPLE_KEY: &str = "RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO3";

pub(super) fn check(inventory: &Inventory, json: &serde_json::Value, found: &mut Vec<Finding>) {
    let trust = &inventory.trust;
    check_signers(&trust.signers, &at(["trust", "signers"]), found);
    check_signers(&trust.operators, &at(["trust", "operators"]), found);
    check_approvers(trust, found);
    for (index, waiver) in trust.scan.iter().flat_map(|scan| &scan.waivers).enumerate() {
        let place = under(&at(["trust", "scan", "waivers"]), index);
        check_waiver(
            &place,
            &waiver.until,
            &[("id", &waiver.id), ("reason", &waiver.reason), ("owner", &waiver.owner)],
            found,
        );
    }
    let count = u32::try_from(trust.signers.len()).unwrap_or(u32::MAX);
    if trust.threshold == 0 {
        found.push(Finding::error(
            at(["trust", "threshold"]),
            "a threshold of 0 requires no signature",
            "write 1 or more; to use bundles without signatures, set allow_unsigned_bundle",
        ));
    } else if trust.threshold > count && (count > 0 || json.pointer("/trust/threshold").is_some()) {
        found.push(Finding::error(
            at(["trust", "threshold"]),
            format!("{} signatures are required, and there are {count} signers", trust.threshold),
            "add [[trust.signers]] with name and key, or lower the threshold",
        ));
    } else if count == 0 && trust.allow_unsigned_bundle.is_none() && json.get("trust").is_some() {
        found.push(Finding::error(
            at(["trust"]),
            "no signer is trusted, so no bundle can be used",
            "add [[trust.signers]] with name and key",
        ));
    }
}

/// Validates the last day of a waiver, and its texts by their keys.
pub(super) fn check_waiver(place: &Path, until: &str, texts: &[(&str, &String)], found: &mut Vec<Finding>) {
    // The parser also accepts blanks and a sign. Only in this one form do texts have the order of their dates.
    let written =
        until.len() == 10 && NaiveDate::parse_from_str(until, "%Y-%m-%d").is_ok_and(|day| day.to_string() == until);
    if !written {
        found.push(Finding::error(
            under(place, "until"),
            format!("\"{}\" is not a date", shown(until)),
            "write it like \"2027-06-30\": year, month, day",
        ));
    }
    for (name, text) in texts {
        if text.trim().is_empty() {
            found.push(Finding::error(
                under(place, *name),
                format!("the {name} of a waiver is empty"),
                "an auditor reads it: write who accepted the failure, and why",
            ));
        }
    }
}

fn check_approvers(trust: &Trust, found: &mut Vec<Finding>) {
    check_signers(&trust.approvers, &at(["trust", "approvers"]), found);
    let count = u32::try_from(trust.approvers.len()).unwrap_or(u32::MAX);
    if trust.approvals > count {
        found.push(Finding::error(
            at(["trust", "approvals"]),
            format!("{} approvals are required, and there are {count} approvers", trust.approvals),
            "add [[trust.approvers]] with name and key, or lower the number",
        ));
    } else if trust.approvals == 0 && count > 0 {
        found.push(Finding::error(
            at(["trust", "approvers"]),
            "there are approvers, but no approval is required",
            "set approvals in [trust] to the number of required approvals",
        ));
    }
}

/// Validates the names and keys of the signers at `path`.
pub(super) fn check_signers(signers: &[Signer], path: &Path, found: &mut Vec<Finding>) {
    let keys: Vec<Option<PublicKey>> = signers.iter().map(|s| s.key.parse().ok()).collect();
    for (index, signer) in signers.iter().enumerate() {
        let place = under(path, index);
        let before = || signers.iter().zip(&keys).take(index);
        if signer.name.is_empty() || signer.name.len() > 60 || signer.name.chars().any(char::is_control) {
            found.push(Finding::error(
                under(&place, "name"),
                "the name of a signer is 1 to 60 characters",
                "name the owner of the key, like \"release\" or \"security\"",
            ));
        } else if before().any(|(s, _)| s.name == signer.name) {
            found.push(Finding::error(
                under(&place, "name"),
                format!("two signers are called \"{}\"", shown(&signer.name)),
                "give each a name of its own",
            ));
        }
        match keys.get(index).copied().flatten() {
            None => {
                let mut finding = Finding::error(
                    under(&place, "key"),
                    "this is not a public key of minisign",
                    "write the second line of the .pub file: 56 characters that begin with RW",
                );
                finding.secret = signer.key.len() > LONGEST_SHOWN;
                found.push(finding);
            }
            Some(key) => {
                if EXAMPLE_KEY.parse().is_ok_and(|example: PublicKey| example == key) {
                    found.push(Finding::warning(
                        under(&place, "key"),
                        "this example key belongs to the author of minisign, whose signatures would count",
                        "remove it, or replace it with a key of `provision bundle keygen`",
                    ));
                }
                if let Some((same, _)) = before().find(|(_, k)| **k == Some(key)) {
                    found.push(Finding::error(
                        under(&place, "key"),
                        format!("this is the key of \"{}\" too: it would count once", shown(&same.name)),
                        "give each signer a key of its own, or remove one of the two",
                    ));
                }
            }
        }
    }
}
