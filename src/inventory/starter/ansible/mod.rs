//! Converts an Ansible inventory of Kubespray. Every host and every variable is converted or named, and no password is
//! copied or shown.

mod convert;
mod data;
mod groups;
mod ini;
mod login;
mod pattern;
mod place;
mod sources;
mod ssh_options;
mod unused;
mod variables;
mod words;
mod yaml;

pub use convert::Converted;
pub use groups::Owner;
pub use sources::Ansible;
