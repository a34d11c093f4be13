//! The signatures of a bundle.

pub(super) mod files;
pub(super) mod keys;
pub(super) mod trust;
