//! Checks, compares and removes Helm releases.

pub(super) mod changes;
pub(super) mod checks;
pub(super) mod removal;
