//! What a bundle carries, where it comes from, and whose signatures it needs.

pub(super) mod distribution;
pub(super) mod git;
pub(super) mod images;
mod private_files;
pub(super) mod sources;
pub(super) mod trust;
pub(super) mod upstream;
