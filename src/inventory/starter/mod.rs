//! The short inventory that `provision init` writes for the hosts of a user. Pure.

mod ansible;
mod groups;
mod text;

pub use ansible::hosts_of_ansible;
pub use text::{NewHost, Starter};
