//! Builds a bundle from a lock.

pub(super) mod assembly;
mod images;
pub(super) mod placement;
pub(super) mod program;
mod staging;
pub(super) mod tar_members;
pub(super) mod write_error;
