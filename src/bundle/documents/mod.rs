//! What a bundle says about itself, and about its difference from another one.

pub(super) mod diff;
pub(super) mod files;
pub(super) mod licences;
pub(super) mod provenance;
