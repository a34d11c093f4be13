//! Plans drains, as a part of the turn of a node, and derives which pods they evict. Pure.

pub(super) mod scope;
pub(super) mod turn;
