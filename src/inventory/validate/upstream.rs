//! Validates `[[trust.upstream]]`.

use std::path::Path as FilePath;

use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    for (index, signer) in inventory.trust.upstream.iter().enumerate() {
        let path = entry(index);
        if signer.pattern.is_empty() || signer.pattern.len() > 300 || signer.pattern.chars().any(char::is_control) {
            found.push(Finding::error(
                under(&path, "match"),
                format!("\"{}\" matches nothing", shown(&signer.pattern)),
                "write the name of a file, like \"runc\", or of images, like \"registry.example/team/*\"",
            ));
        }
        if signer.keys().len() != 1 {
            found.push(Finding::error(
                under(&path, "match"),
                "an entry needs exactly one key",
                "add one of cosign_key (images), minisign_key or gpg_key (files), with the path of the public key",
            ));
        }
    }
}

/// Returns a warning for each public key file that does not exist. `there` returns whether a file, relative to the
/// inventory, exists. A missing file is not an error, because only locking and verifying a bundle need it.
pub(crate) fn missing_upstream_keys(inventory: &Inventory, there: &dyn Fn(&FilePath) -> bool) -> Vec<Finding> {
    let mut found = Vec::new();
    for (index, signer) in inventory.trust.upstream.iter().enumerate() {
        for (_, setting, file) in signer.keys().into_iter().filter(|(_, _, file)| !there(file)) {
            found.push(Finding::warning(
                under(&entry(index), setting),
                format!("there is no {} beside the inventory", shown(&file.display().to_string())),
                "`bundle lock` and `bundle verify -i` need it: download it from where upstream publishes it",
            ));
        }
    }
    found
}

fn entry(index: usize) -> Path {
    under(&at(["trust", "upstream"]), index)
}
