//! Whether a host is a node of the cluster, and how far it has joined or left.

pub(crate) mod leave;
pub(crate) mod node_state;
pub mod repair;
