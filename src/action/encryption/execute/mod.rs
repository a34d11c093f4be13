//! Replaces the key with which the API servers encrypt objects in etcd, one control plane at a time.

mod guard;
mod keys;
mod objects;
mod read;
mod scan;

pub(crate) use guard::refuse_lost_key;
pub(crate) use keys::{remove, save, store, use_keys};
pub(crate) use objects::{check, encrypt_again, encrypt_plain_secrets};
pub use read::{ClusterKeys, read_keys};
