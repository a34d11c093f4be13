//! Reads the files of an inventory, and reports their problems by line.

pub(super) mod diagnostic;
mod example;
mod excerpt;
mod home;
mod host_ranges;
pub(super) mod include;
pub(super) mod origins;
pub(super) mod outside;
pub(super) mod parse;
pub(super) mod redact;
mod structure;
pub(super) mod tree;
