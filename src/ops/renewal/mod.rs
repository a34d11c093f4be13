//! Plans that put new certificates into use in a running cluster, also when the old ones expired.

mod kubelets;
mod node_state;
mod placement;
mod planes;
mod run;

pub use placement::placement;
pub use run::{PlannedRenewal, Renewed};
pub(super) use run::{of_workers, renewal};
