//! A person who approves saved plans.

use std::process::Output;

use provision::bundle::SigningKey;

use super::harness::{Lab, stderr, stdout};
use super::network::change;

/// The key of this person. The first call creates it.
pub fn key(lab: &Lab) -> SigningKey {
    SigningKey::of_machine(lab.file("ann.key").as_ref()).unwrap()
}

/// Makes an inventory require the approval of this person.
pub fn require(lab: &Lab, inventory: &str) {
    let key = key(lab);
    let mut all: toml::Table = std::fs::read_to_string(inventory).unwrap().parse().unwrap();
    let rule = format!("approvals = 1\napprovers = [{{ name = \"ann\", key = \"{}\" }}]", key.public());
    all["trust"].as_table_mut().unwrap().extend(rule.parse::<toml::Table>().unwrap());
    std::fs::write(inventory, all.to_string()).unwrap();
}

/// Saves the plan of a command in a file of the lab, approves it, and returns the file.
pub fn approved(lab: &Lab, command: &[&str], name: &str) -> String {
    let plan = lab.file(name);
    lab.done(&[command, &["--save-plan", &plan, "--ticket", "CHG-7"]].concat());
    assert_refused(&lab.provision(&[command, &["--plan", &plan]].concat()), "has 0 of 1 approvals");
    lab.done(&["plan", "approve", &plan, "--key", &lab.file("ann.key")]);
    plan
}

/// Applies the lab's inventory with an approved plan, which is saved under this name.
pub fn apply(lab: &Lab, name: &str) {
    let apply = ["apply", "-i", &lab.inventory(), "-b", &lab.bundle()];
    lab.done(&[&apply[..], &["--plan", &approved(lab, &apply, name)]].concat());
}

/// Applies the lab's inventory without the rule of [`require`]. That needs a last approval.
pub fn apply_and_end_rule(lab: &Lab) {
    change(lab, |all| all["trust"].as_table_mut().unwrap().retain(|key, _| !["approvals", "approvers"].contains(&key)));
    apply(lab, "end-of-approvals.json");
}

pub fn assert_refused(out: &Output, why: &str) {
    assert!(out.status.code() == Some(5) && stderr(out).contains(why), "{why}: {}{}", stdout(out), stderr(out));
}
