//! The rotation of a CA.

mod authorities;
mod files;
mod look;
mod publish;

pub(crate) use authorities::{remove, store};
pub(crate) use files::{record, write_trust};
pub(crate) use look::others_are_healthy;
pub use look::{look, nodes_of};
pub(crate) use publish::publish;
