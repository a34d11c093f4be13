//! The state of a control plane, and what only a control plane can report.

pub(crate) mod cluster;
pub(crate) mod starts;
pub(crate) mod static_pods;
pub mod vitals;
