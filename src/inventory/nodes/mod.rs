//! The hosts of the inventory, and which of them take part in a change.

pub(super) mod host;
pub(super) mod selection;
pub(super) mod skipped;
pub(super) mod spares;
