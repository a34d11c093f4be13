//! The record on each node of the approvals that changes need. Pure.

use serde_json::json;

use crate::action::{Action, RemoveFile, WriteFile};
use crate::core::node_paths::APPROVALS_FILE;
use crate::inventory::Trust;

/// The action that makes the record match the inventory.
pub(in crate::plan) fn approvals(trust: &Trust) -> Action {
    let path = APPROVALS_FILE.into();
    if trust.approvals == 0 {
        return Action::RemoveFile(RemoveFile { path });
    }
    let content = format!("{:#}\n", json!({ "approvals": trust.approvals, "approvers": trust.approvers }));
    Action::WriteFile(WriteFile { path, content, mode: 0o644 })
}
