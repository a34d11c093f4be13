//! Bundles on disk: their format, and the commands that read or convert them.

pub(super) mod conversion;
pub(super) mod delta;
pub(super) mod delta_file;
pub(super) mod extraction;
pub(super) mod layout;
pub(super) mod listing;
pub(super) mod manifest;
pub(super) mod pruning;
pub(super) mod reader;
pub(super) mod references;
pub(super) mod verification;
pub(super) mod verified_copy;
