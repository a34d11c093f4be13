//! The pods that a drain loses, and the budgets that stop it. Pure.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::budgets::{Budget, never};
use super::model::{Cause, Outcome, Risk};
use super::scope::Scope;
use crate::cluster::api::{Application, Pod};
use crate::inventory::{Drain, LostPods, Unfinished};

/// Something that an eviction destroys.
struct Loss {
    concerns: fn(&Pod) -> bool,
    cause: Cause,
    outcome: Outcome,
    reason: &'static str,
    /// The key of `upgrade.drain` that allows it.
    key: &'static str,
    is_allowed: bool,
}

/// The pods without a controller, and those with data on their node.
pub(super) fn losses(policy: &Drain, scope: &Scope, pods: &[Pod]) -> Vec<Risk> {
    let bare = Loss {
        concerns: |pod| pod.controller.is_none(),
        cause: Cause::NoController,
        outcome: Outcome::StaysDown,
        reason: "it has no controller",
        key: "bare_pods",
        is_allowed: policy.bare_pods == LostPods::Delete || policy.unfinished == Unfinished::Force,
    };
    let local_data = Loss {
        concerns: |pod| pod.has_local_data,
        cause: Cause::LocalData,
        outcome: Outcome::LosesData,
        reason: "it has an emptyDir volume",
        key: "local_data",
        is_allowed: policy.local_data == LostPods::Delete,
    };

    let mut risks = Vec::new();
    for loss in [bare, local_data] {
        let mut nodes: BTreeMap<Application, BTreeSet<String>> = BTreeMap::new();
        for pod in pods.iter().filter(|pod| (loss.concerns)(pod) && scope.evicts(pod)) {
            nodes.entry(pod.application()).or_default().insert(pod.node.clone());
        }
        risks.extend(nodes.into_iter().map(|(application, nodes)| loss.risk(scope, &application, nodes)));
    }
    risks
}

impl Loss {
    fn risk(&self, scope: &Scope, application: &Application, nodes: BTreeSet<String>) -> Risk {
        let Self { reason, key, .. } = self;
        let is_skipped = !self.is_allowed && nodes.is_subset(&scope.optional);
        let remedy = match self.is_allowed {
            true => "upgrade.drain allows this loss, so save what you need first".to_owned(),
            false => format!("move or delete these pods yourself, or set upgrade.drain.{key} = \"delete\""),
        };

        Risk {
            application: application.to_string(),
            nodes,
            outcome: if is_skipped { Outcome::BlocksDrain } else { self.outcome },
            cause: self.cause,
            reason: if is_skipped { format!("{reason}, so the node is skipped") } else { (*reason).to_owned() },
            remedy,
            refused: !self.is_allowed && !is_skipped,
        }
    }
}

/// The budgets that never allow a drain, and those that do not allow it now. `waiting` has the full names of the pods
/// whose successors cannot start while their node is away.
pub(super) fn blocking(scope: &Scope, budgets: &[Budget], waiting: &HashSet<String>) -> Vec<Risk> {
    let mut risks = never(budgets, &scope.waves.keys().cloned().collect());
    for risk in &mut risks {
        risk.refused = scope.is_upgrade;
    }

    for budget in budgets.iter().filter(|budget| !budget.managed && !budget.never_allows()) {
        let mut waiting_on: BTreeMap<&String, u64> = BTreeMap::new();
        for (pod, node) in budget.pods.iter().filter(|(_, node)| scope.waves.contains_key(*node)) {
            *waiting_on.entry(node).or_default() += u64::from(waiting.contains(&format!("{}/{pod}", budget.namespace)));
        }

        waiting_on.retain(|_, count| budget.allowed < (*count).max(1));
        if !waiting_on.is_empty() {
            let Budget { allowed, healthy, expected, .. } = budget;
            let reason = format!("it allows {allowed} evictions, with {healthy} of {expected} pods ready");
            let remedy = "repair the pods that are not ready, give new pods a node, or relax the budget";
            let risk = budget.risk(waiting_on.into_keys().cloned().collect(), reason, remedy);
            risks.push(Risk { outcome: Outcome::MayBlockDrain, ..risk });
        }
    }
    risks
}
