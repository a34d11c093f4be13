//! The rotation of a CA.

mod authorities;
mod files;
mod left_behind;
mod publish;
mod read;

pub(crate) use authorities::{remove, store};
pub(crate) use files::{record, write_trust};
pub(crate) use left_behind::refuse_left_behind;
pub(crate) use publish::publish;
pub(crate) use read::others_are_healthy;
pub use read::{nodes_of, read_state};
