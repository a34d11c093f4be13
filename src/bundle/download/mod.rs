//! Downloads, and the cache that keeps them.

pub(super) mod cache;
pub(super) mod checksum;
pub(super) mod earlier_bundles;
pub(super) mod manifest_cache;
pub(super) mod platform;
pub(super) mod remote_digest;
pub(super) mod transfer;
