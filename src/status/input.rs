//! The observations from which the status is computed.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::{EtcdMember, NodeObject};
use crate::cluster::state::Membership;
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe};
use crate::inventory::{Inventory, Node};
use crate::plan::Observations;

/// Why hosts that answer report nothing about a cluster.
pub(super) const NO_KUBERNETES: &str = "no control plane has Kubernetes";

/// The observations from which a status is created.
pub struct StatusInput<'a> {
    pub inv: &'a Inventory,
    /// The facts of the hosts that were reached.
    pub facts: &'a Facts,
    /// The answers to [`super::questions`].
    pub answers: &'a Observations,
    /// The hosts that could not be reached or probed, and why.
    pub errors: Vec<String>,
    /// The digest of the inventory as resolved, as in a plan.
    pub inventory: String,
    /// The last operation for which the operator's machine has a journal.
    pub last: Option<LastOperation>,
    /// When the hosts were probed, RFC 3339 in UTC.
    pub checked_at: String,
}

impl StatusInput<'_> {
    /// The node objects. When they are unknown, no host is shown as Ready, so the cluster is not healthy.
    pub(super) fn node_objects(&self) -> &[NodeObject] {
        match &self.facts.nodes {
            Reading::Known(nodes) => nodes,
            Reading::Unknown(_) => &[],
        }
    }

    /// The answer of the control plane that reports the state of the cluster. `Absent`, which no query has, when it gave none.
    ///
    /// Errors: there is no such control plane.
    pub(super) fn of_cluster(&self, probe: &Probe) -> Result<&Answer> {
        let Some(host) = &self.facts.api_host else {
            return Err(Error::failed(if self.has_no_kubernetes() {
                NO_KUBERNETES
            } else {
                "the API does not answer"
            }));
        };
        Ok(self.answers.get(host).and_then(|answers| answers.get(probe)).unwrap_or(&Answer::Absent))
    }

    /// Whether all control planes were reached, and none has a part of a cluster.
    fn has_no_kubernetes(&self) -> bool {
        let is_empty = |node: &Node| {
            self.facts.hosts.contains_key(&node.name) && self.facts.membership(self.inv, node) == Membership::Absent
        };
        self.facts.stopped(self.inv).is_none() && self.inv.control_planes().iter().all(is_empty)
    }

    /// The members of etcd, unless they are unknown. The control plane that failed to report them is not healthy then.
    pub(super) fn etcd_members(&self) -> Option<&[EtcdMember]> {
        match &self.facts.etcd {
            Reading::Known(members) => Some(members),
            Reading::Unknown(_) => None,
        }
    }
}

/// An operation that has a journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LastOperation {
    /// The id of the operation.
    pub operation: String,
    /// `apply`, `reset` ...
    pub command: String,
    /// The user who ran the operation.
    pub user: String,
    /// The machine on which it was run.
    pub host: String,
    /// When it started, RFC 3339 in UTC.
    pub started: String,
    /// Whether it succeeded; `None` when its end is not recorded.
    pub ok: Option<bool>,
    /// The error with which it ended.
    pub error: Option<String>,
    /// The hosts that it skipped, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, String>,
}
