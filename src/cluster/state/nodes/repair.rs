//! The record of a node that is out of service for a repair. Pure.

use std::fmt;

use serde::Serialize;

use crate::cluster::kubeadm::NodeObject;

/// The annotations of such a node.
pub const REPAIR_BY: &str = "repair-by";
pub const REPAIR_REASON: &str = "repair-reason";
/// The most characters of each. A node can write its own annotations.
pub const LONGEST_REASON: usize = 200;

/// Who took a node out of service, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Repair {
    /// The user and the machine that ran the command.
    pub by: String,
    pub reason: String,
}

impl Repair {
    /// `None` for a node that is in service, also when it was uncordoned with kubectl and still has the annotations.
    #[must_use]
    pub fn of(node: &NodeObject) -> Option<Self> {
        let text = |name| node.marks.get(name).map(|text| text.chars().take(LONGEST_REASON).collect::<String>());
        let reason = text(REPAIR_REASON).filter(|_| node.unschedulable)?;

        Some(Self { by: text(REPAIR_BY).unwrap_or_else(|| "an unknown user".to_owned()), reason })
    }
}

impl fmt::Display for Repair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "taken out by {}: {}", self.by, self.reason)
    }
}
