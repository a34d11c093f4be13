//! The steps that issue, renew and rotate certificates and keys. Pure.

pub(super) mod bootstrap;
pub(super) mod external;
pub(super) mod keys;
pub(super) mod renewal;
pub(super) mod rotation;
