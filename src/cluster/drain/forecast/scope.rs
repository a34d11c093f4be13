//! Which pods a change disturbs. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::model::{Cause, Outcome, Risk};
use crate::cluster::api::{Application, Pod};
use crate::core::kubernetes::VERIFY_NAMESPACE;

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
        let mut by_application: BTreeMap<Application, Vec<&Pod>> = BTreeMap::new();
        for pod in pods.iter().filter(|pod| pod.is_permanent && pod.controller.is_some()) {
            by_application.entry(pod.application()).or_default().push(pod);
        }

        let mut all = Vec::new();
        for (application, mut replicas) in by_application {
            let has_failing_pod = replicas.iter().any(|pod| pod.is_failing && !pod.is_ready);
            replicas.retain(|pod| pod.serves());

            let pods: Vec<&Pod> =
                replicas.iter().copied().filter(|pod| self.evicts(pod) || self.restarts(pod)).collect();
            if let Some(&newest) = pods.iter().max_by_key(|pod| &pod.created) {
                all.push(Disturbed { application, replicas, has_failing_pod, pods, newest });
            }
        }
        all
    }
}

/// An application whose pods are replaced.
pub(super) struct Disturbed<'a> {
    pub application: Application,
    /// Its ready pods on all nodes.
    pub replicas: Vec<&'a Pod>,
    /// Whether another pod of it crashes or cannot start.
    pub has_failing_pod: bool,
    /// The ready pods that are replaced.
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
