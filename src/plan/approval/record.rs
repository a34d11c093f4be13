//! The records on each node of the approvals that changes need, and of the signatures that bundles need. Pure.

use serde_json::json;

use crate::action::{Action, RemoveFile, WriteFile};
use crate::core::node_paths::{APPROVALS_FILE, SIGNERS_FILE};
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

/// The action that makes the record of the signers match the inventory. One that allows unsigned bundles has none.
pub(in crate::plan) fn signers(trust: &Trust) -> Action {
    let path = SIGNERS_FILE.into();
    if trust.signers.is_empty() || trust.allow_unsigned_bundle.is_some() {
        return Action::RemoveFile(RemoveFile { path });
    }
    let content = format!("{:#}\n", json!({ "threshold": trust.threshold, "signers": trust.signers }));
    Action::WriteFile(WriteFile { path, content, mode: 0o644 })
}
