//! The rotation of a CA of a running cluster: its state on the nodes, and the next changes. Pure: no I/O and no clock.
//!
//! The order is that of Kubernetes' "Manual Rotation of CA Certificates": all nodes first trust the old and the new CA,
//! then the new CA signs all certificates, then no node trusts the old CA any more. The nodes record their own
//! progress, so an interrupted rotation continues where it stopped.

mod ca;
mod changes;
#[cfg(test)]
mod changes_tests;
mod node_state;
mod phase;
mod unfinished;
mod workloads;

pub use ca::ClusterCa;
pub(crate) use changes::signs_with;
pub use changes::{Change, Pair, all_changes, changes, lacks, pair};
pub use node_state::{Leaf, NodeState, node_state, resolve, rotation_probes};
pub use phase::RotationPhase;
pub use unfinished::{ENCRYPTION_KEY, SERVICE_ACCOUNT_KEY, continue_with, unfinished};
pub use workloads::{Behind, Workloads, behind, some_names};
