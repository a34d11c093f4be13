//! The short inventory that `provision init` writes for the hosts of a user. Pure.

mod ansible;
mod groups;
pub(super) mod sample;
mod text;

pub use ansible::hosts_of_ansible;
pub use text::{NewHost, Starter};
