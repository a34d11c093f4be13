//! What an approved plan allows, and how a new plan differs from it. Pure.

pub(super) mod compare;
pub(super) mod coverage;
pub(super) mod prepared;
pub(super) mod record;
pub(super) mod varying;
