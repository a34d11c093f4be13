//! The status of a cluster: as data, as text for a screen, and as one HTML page. Pure.

mod addons;
mod backups;
mod components;
mod estate;
mod hosts;
mod html;
mod input;
mod installed;
mod metrics;
mod missing;
mod model;
mod outage;
mod picture;
mod pod_starts;
mod questions;
mod space;
#[cfg(test)]
mod tests;
mod text;
mod unfinished;

pub use backups::{Backups, LastDrill, age, backup_probes};
pub use components::{ComponentRow, component_probes};
pub use estate::estate;
pub use hosts::{Health, HostRow, member_probes};
pub use html::html;
pub use input::{LastOperation, StatusInput};
pub use metrics::metrics;
pub use model::{Etcd, LeastCertificate, Status};
pub use outage::Outage;
pub use pod_starts::dead_extensions;
pub use questions::questions;
pub use space::Space;
pub use text::text;
