//! Builds a bundle from a lock.

pub(super) mod assembly;
pub(super) mod placement;
pub(super) mod program;
pub(super) mod tar_members;
pub(super) mod write_error;
