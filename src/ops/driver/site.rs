//! The cluster as a command finds it.

use super::env::Env;
use crate::action::execute::Context;
use crate::cluster::facts::Facts;
use crate::inventory::Inventory;
use crate::ops::approval::Progress;
use crate::ops::survey::Hosts;
use crate::plan::Plan;

/// The connected hosts with their facts.
pub struct Site<'a> {
    pub env: &'a Env,
    pub inv: &'a Inventory,
    pub hosts: &'a Hosts,
    pub facts: &'a Facts,
    /// The saved plan that the command carries out.
    pub saved: Option<&'a Plan>,
    /// How far earlier runs of the saved plan came.
    pub progress: Progress,
}

impl Site<'_> {
    /// A context that only probes the hosts.
    pub(in crate::ops) fn probes(&self) -> Context {
        Context::for_probes(self.hosts, self.inv)
    }

    /// The result of `Operation::plan` when there is nothing to do.
    pub(in crate::ops) fn unchanged<T>(&self) -> (Plan, Option<T>) {
        (Plan::of(&self.inv.cluster.name, Vec::new()), None)
    }

    /// Whether an earlier run of the saved plan has completed a rotation. Another rotation was not approved.
    pub(in crate::ops) fn has_rotated(&self) -> bool {
        self.progress == Progress::Closing && self.facts.hosts.values().all(|host| host.state.rotation.is_none())
    }
}
