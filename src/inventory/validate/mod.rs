//! Validates an inventory that fits the schema. The rules do not access files themselves, and report all problems at
//! once.

mod arguments;
mod backup;
mod calendar;
mod certificates;
mod charts;
mod cluster;
mod component_files;
mod dual_stack;
mod endpoint;
mod etcd;
mod files;
mod firewall;
mod hidden;
mod hosts;
mod images;
mod kubernetes;
mod network;
mod packages;
mod platform;
mod registry;
mod run;
mod secrets;
mod security;
mod sources;
mod spans;
pub(super) mod syntax;
mod trust;
mod upgrade;
mod upstream;
mod weak;

pub(super) use super::redact::{is_secret_key, userinfo};
pub(super) use calendar::longest_interval_s;
pub(super) use certificates::read_authorities;
pub(super) use charts::missing_files;
pub(super) use component_files::missing_component_files;
pub(super) use files::missing_key_files;
pub(super) use run::validate;
pub(super) use secrets::secret;
pub(super) use security::read_oidc_ca;
pub(super) use sources::missing_ca;
pub(super) use syntax::{is_login, is_ssh_host};
pub(super) use upstream::missing_upstream_keys;
