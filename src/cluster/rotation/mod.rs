//! The rotation of a CA of a running cluster: its state on the nodes, and the next changes. Pure: no I/O and no clock.
//!
//! The order is that of Kubernetes' "Manual Rotation of CA Certificates": all nodes first trust the old and the new CA,
//! then the new CA signs all certificates, then no node trusts the old CA any more. The nodes record their own
//! progress, so an interrupted rotation continues where it stopped.

mod family;
mod moves;
#[cfg(test)]
mod moves_tests;
mod phase;
mod seen;
mod unfinished;
mod workloads;

pub use family::Family;
pub(crate) use moves::signs_with;
pub use moves::{Move, Pair, all_moves, lacks, moves, pair};
pub use phase::Phase;
pub use seen::{Leaf, Seen, resolve, rotation_probes, seen};
pub use unfinished::{ENCRYPTION_KEY, continue_with, unfinished};
pub use workloads::{Behind, Workloads, behind};
