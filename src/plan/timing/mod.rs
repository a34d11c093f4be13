//! How long a plan takes, and where it may stop. Pure.

mod defaults;
pub(super) mod durations;
pub(super) mod estimate;
pub(super) mod model;
pub(super) mod segments;
