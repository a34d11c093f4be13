//! Validates `[[git]]`.

use std::collections::BTreeSet;

use super::charts::{name, twice};
use crate::inventory::file::redact::{shown, userinfo};
use crate::inventory::file::tree::{Finding, at, under};
use crate::inventory::{Inventory, is_git_ref, is_git_url};

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let mut names = BTreeSet::new();
    for (index, repository) in inventory.git.iter().enumerate() {
        let path = under(&at(["git"]), index);
        name(&under(&path, "name"), &repository.name, 63, found);
        if !names.insert(&repository.name) {
            found.push(twice(&path, &format!("repository \"{}\"", shown(&repository.name))));
        }
        // Another rule reports a password, and hides it.
        if !is_git_url(&repository.url) && userinfo(&repository.url).is_empty() {
            let help = "write it like \"https://git.example/team/shop.git\" or \"ssh://git@git.example/team/shop.git\", without a login for HTTP and without a query; git reads a token from its credential helper";
            found.push(Finding::error(under(&path, "url"), "this is not the URL of a git repository", help));
        }
        if repository.refs().is_empty() {
            found.push(Finding::error(under(&path, "name"), "no branch or tag is listed", "add branches = [\"main\"]"));
        }
        for (key, list) in [("branches", &repository.branches), ("tags", &repository.tags)] {
            for (nth, wrong) in list.iter().enumerate().filter(|(_, name)| !is_git_ref(name)) {
                let message = format!("\"{}\" is not the name of a branch or tag", shown(wrong));
                found.push(Finding::error(under(&under(&path, key), nth), message, "list each one by its full name"));
            }
        }
    }
}
