//! The short inventory that `provision init` writes for the hosts of a user. Pure.

mod ansible;
pub(super) mod sample;
mod text;

pub use ansible::{Ansible, Converted, Owner};
pub use text::{NewHost, Starter};
