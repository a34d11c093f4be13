//! The rollout of a DaemonSet while workers are skipped.

use std::time::Duration;

use super::context::Context;
use crate::host::{Command, Script};

/// The time limit of a rollout that makes progress.
pub(crate) const ROLLOUT: Duration = Duration::from_secs(6 * 3600);

/// The command that completes the rollout of a DaemonSet.
pub(crate) fn rollout(namespace: &str, name: &str, skipped: &str, timeout_s: u64) -> Command {
    Command::script(Script::RollOut, &[namespace, name, skipped, &timeout_s.to_string()]).timeout(ROLLOUT)
}

/// The names of the skipped hosts, as a script reads them.
pub(crate) fn skipped(ctx: &Context) -> String {
    ctx.inventory.selection.skipped().keys().map(String::as_str).collect::<Vec<_>>().join(" ")
}
