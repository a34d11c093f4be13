//! What the commands do: the survey that creates a plan, and the operations that are not part of a plan.

pub mod access;
mod approval;
mod encryption;
pub mod etcd;
mod health;
pub mod journal;
mod key_checks;
mod notify;
pub mod pki;
mod release;
mod release_changes;
pub mod renewal;
pub mod rotation;
mod send;
mod serving;
mod survey;
mod token_key;

pub use approval::SavedPlan;
pub use encryption::{PlannedKey, encryption_configuration, encryption_rotation, refuse_other_keys};
pub use notify::Webhook;
pub use release::release_removal;
pub use release_changes::{describe_upgrades, undescribed};
pub use send::send_syslog;
pub use serving::serving;
pub use survey::{Hosts, Probing, drains, inventory_digest, planned, refuse, survey};
pub use token_key::token_key_rotation;
