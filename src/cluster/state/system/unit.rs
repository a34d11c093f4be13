//! systemd units.

use crate::host::{Answer, UnitState};

/// Whether the unit has the desired state. `files` are the answers for the files that must not be newer than its start.
pub(crate) fn is_as_wanted(unit: &Answer, enabled: bool, active: Option<bool>, files: &[Answer]) -> bool {
    let Answer::Unit(state) = unit else {
        return false;
    };
    let is_enabled = matches!(state.enabled.as_str(), "enabled" | "enabled-runtime" | "static" | "indirect");
    if is_enabled != enabled || state.needs_reload {
        return false;
    }
    match active {
        None => true,
        Some(false) => state.active != "active",
        Some(true) => {
            // A one-shot unit that remains active after its exit has no main process. The probe reports a start time
            // for it too, so every active unit has one.
            state.active == "active" && !has_newer(state, files)
        }
    }
}

/// Whether one of these files has changed since the unit started.
pub(crate) fn has_newer(unit: &UnitState, files: &[Answer]) -> bool {
    files.iter().any(|f| matches!(f, Answer::File(f) if f.mtime_us > unit.started_us))
}
