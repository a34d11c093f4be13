//! Replaces the key with which the API servers encrypt objects in etcd, one control plane at a time.

mod keys;
mod look;
mod objects;

pub(crate) use keys::{refuse_lost_key, remove, save, store, use_keys};
pub(crate) use look::mounted;
pub use look::{Found, look};
pub(crate) use objects::{check, encrypt_again};
