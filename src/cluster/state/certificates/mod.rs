//! The certificates and keys that a host has.

pub(crate) mod external;
pub(super) mod identity;
pub(super) mod serving;
