//! Replaces the key with which the API servers encrypt objects in etcd, one control plane at a time.

mod keys;
mod objects;
mod read;

pub(crate) use keys::{refuse_lost_key, remove, save, store, use_keys};
pub(crate) use objects::{check, encrypt_again};
pub(crate) use read::mounted;
pub use read::{ClusterKeys, read_keys};
