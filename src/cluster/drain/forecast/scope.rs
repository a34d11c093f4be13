//! Which pods a change disturbs. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::model::{Cause, Outcome, Risk};
use crate::cluster::api::{Application, Pod};
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::inventory::Inventory;

/// What a change does to the nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scope {
    /// The nodes that are drained, each with the number of its wave.
    pub waves: BTreeMap<String, usize>,
    /// Those of them that never return.
    pub leaving: BTreeSet<String>,
    /// Those of them that are skipped when they cannot be drained.
    pub optional: BTreeSet<String>,
    pub restarts: Restarts,
    /// Whether a node joins, whose labels and capacity the API does not have yet.
    pub adds_node: bool,
    /// Whether Kubernetes is upgraded. A budget that allows no drain would then leave the cluster between two versions.
    pub is_upgrade: bool,
    /// The images that the change imports, by node.
    pub imports: BTreeMap<String, BTreeSet<String>>,
}

/// The pods with a token that a rotation restarts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restarts {
    #[default]
    None,
    System,
    All,
}

impl Scope {
    /// A drain removes the test pods of an earlier run first.
    pub(super) fn evicts(&self, pod: &Pod) -> bool {
        pod.is_evicted() && !pod.is_deleted && self.waves.contains_key(&pod.node) && pod.namespace != VERIFY_NAMESPACE
    }

    fn restarts(&self, pod: &Pod) -> bool {
        let needed = if pod.namespace == "kube-system" { Restarts::System } else { Restarts::All };
        pod.has_token && !pod.is_static && self.restarts >= needed
    }

    /// The applications that serve now, and get new pods.
    pub(super) fn disturbed<'a>(&self, pods: &'a [Pod]) -> Vec<Disturbed<'a>> {
        let mut replicas: BTreeMap<Application, Vec<&Pod>> = BTreeMap::new();
        for pod in pods.iter().filter(|pod| pod.serves() && pod.controller.is_some()) {
            replicas.entry(pod.application()).or_default().push(pod);
        }

        let mut all = Vec::new();
        for (application, mut pods) in replicas {
            let serving = pods.len();
            pods.retain(|pod| self.evicts(pod) || self.restarts(pod));
            if let Some(&newest) = pods.iter().max_by_key(|pod| &pod.created) {
                all.push(Disturbed { application, serving, newest, pods });
            }
        }
        all
    }
}

/// An application whose pods are replaced.
pub(super) struct Disturbed<'a> {
    pub application: Application,
    /// The number of its ready pods on all nodes.
    pub serving: usize,
    /// Those of them that are replaced.
    pub pods: Vec<&'a Pod>,
    /// The one that represents them where they are alike.
    pub newest: &'a Pod,
}

impl Disturbed<'_> {
    /// A risk for all its replaced pods.
    pub(super) fn risk(&self, outcome: Outcome, cause: Cause, reason: String, remedy: &str) -> Risk {
        Risk {
            application: self.application.to_string(),
            nodes: self.pods.iter().map(|pod| pod.node.clone()).collect(),
            outcome,
            cause,
            reason,
            remedy: remedy.to_owned(),
            refused: outcome == Outcome::StaysDown,
        }
    }
}

/// Whether the site accepts an outage of the application. A component of the platform that manages a budget for it, like
/// Longhorn for each node, decides itself whether it returns.
#[must_use]
pub fn is_exempt(inv: &Inventory, application: &Application) -> bool {
    inv.upgrade.exempts(&application.to_string())
        || inv.platform.entries().any(|entry| entry.lifts_budget(&application.namespace, &application.name))
}
