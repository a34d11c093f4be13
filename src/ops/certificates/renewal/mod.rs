//! Plans that put new certificates into use in a running cluster, also when the old ones expired.

pub(super) mod command;
mod kubelets;
mod node_state;
mod placement;
mod plan;
mod planes;

pub use placement::placement;
pub use plan::{PlannedRenewal, Renewed};
pub(in crate::ops) use plan::{of_workers, renewal};
