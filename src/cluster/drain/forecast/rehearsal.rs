//! Reads the cluster once, and evaluates each cause.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use super::budgets::{Budget, budgets};
use super::images::Images;
use super::model::{Forecast, Outcome, Risk};
use super::nodes::Targets;
use super::scheduling::{Scheduling, UNEVALUATED, pause};
use super::scope::{Disturbed, Scope, is_exempt};
use super::{admission, evictions};
use crate::cluster::api::{Api, Pod, Resource};
use crate::core::error::Result;
use crate::core::refusal::listed;
use crate::host::Host;
use crate::inventory::{Inventory, Unfinished};

/// The pods that use a node.
const BOUND: &str = "spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed";

/// A change, and the cluster on which it is rehearsed. Nothing is stored there.
pub struct Rehearsal<'a> {
    pub inv: &'a Inventory,
    pub api: Api<'a>,
    pub hosts: &'a BTreeMap<String, Arc<dyn Host>>,
    pub scope: &'a Scope,
}

impl Rehearsal<'_> {
    /// The forecast for a plan.
    pub async fn of_cluster(&self) -> Result<Forecast> {
        let pods: Vec<Pod> = self.api.list(&Resource::PODS.all().fields(BOUND)).await?;
        let budgets = self.budgets(&pods).await?;

        let mut forecast = self.evaluate(&pods, &budgets).await?;
        forecast.risks.extend(evictions::losses(&self.inv.upgrade.drain, self.scope, &pods));
        forecast.risks.sort_by_key(|risk| (!risk.refused, risk.outcome));
        Ok(forecast)
    }

    /// The forecast right before the drain of a node with these pods. It lacks the requests on other nodes and the budgets,
    /// so only its refusals count.
    pub async fn of_node(&self, pods: &[Pod]) -> Result<Forecast> {
        self.evaluate(pods, &[]).await
    }

    async fn evaluate(&self, pods: &[Pod], budgets: &[Budget]) -> Result<Forecast> {
        let mut disturbed = self.scope.disturbed(pods);
        let mut forecast = Forecast { applications: disturbed.len(), ..Forecast::default() };

        let exempt: Vec<String> = disturbed
            .extract_if(.., |one| is_exempt(self.inv, &one.application))
            .map(|one| one.application.to_string())
            .collect();
        if !exempt.is_empty() {
            forecast.unevaluated.push(format!("the exempt {}", listed(exempt.iter().map(String::as_str))));
        }

        admission::evaluate(self.api, &disturbed, &mut forecast).await?;

        disturbed.retain(|one| !one.newest.belongs_to_node());
        let mut waiting = HashSet::new();
        if !disturbed.is_empty() {
            let targets = Targets::read(self.api, self.inv, self.scope, pods).await?;
            Images::new(self.inv, self.hosts, self.scope, &targets).evaluate(&disturbed, &mut forecast).await;

            let scheduling = Scheduling::new(self.scope, &targets, pods);
            waiting = self.schedule(scheduling, &disturbed, budgets, &mut forecast.risks);
            forecast.unevaluated.push(UNEVALUATED.to_owned());
        }

        forecast.risks.extend(evictions::blocking(self.scope, budgets, &waiting));
        Ok(forecast)
    }

    /// Adds the applications that pause or find no node. Returns the full names of the pods whose successors wait.
    fn schedule(
        &self,
        mut scheduling: Scheduling<'_>,
        all: &[Disturbed<'_>],
        budgets: &[Budget],
        risks: &mut Vec<Risk>,
    ) -> HashSet<String> {
        let mut protected = HashSet::new();
        for budget in budgets.iter().filter(|budget| budget.needed() > 0) {
            protected.extend(budget.pods.keys().map(|pod| (&budget.namespace, pod)));
        }
        let refused: HashSet<String> =
            risks.iter().filter(|risk| risk.refused).map(|risk| risk.application.clone()).collect();

        let mut waiting = HashSet::new();
        for disturbed in all.iter().filter(|one| !refused.contains(&one.application.to_string())) {
            let unplaced = scheduling.risks(disturbed);
            if unplaced.iter().all(|risk| risk.outcome == Outcome::Shrinks) {
                let has_budget = protected.contains(&(&disturbed.newest.namespace, &disturbed.newest.name));
                risks.extend(pause(self.scope, disturbed, has_budget));
            }

            let waits = |pod: &&&Pod| unplaced.iter().any(|risk| risk.nodes.contains(&pod.node));
            waiting.extend(disturbed.pods.iter().filter(waits).map(|pod| pod.full_name()));
            risks.extend(unplaced);
        }
        waiting
    }

    /// With `force`, the drain deletes the remaining pods in spite of their budgets.
    async fn budgets(&self, pods: &[Pod]) -> Result<Vec<Budget>> {
        let mut all = Vec::new();
        if self.scope.waves.is_empty() || self.inv.upgrade.drain.unfinished == Unfinished::Force {
            return Ok(all);
        }

        self.api.pages(&Resource::POD_DISRUPTION_BUDGETS.all(), |page| all.extend(budgets(&page, pods))).await?;
        for budget in &mut all {
            budget.managed |=
                self.inv.platform.entries().any(|entry| entry.lifts_budget(&budget.namespace, &budget.name));
        }
        Ok(all)
    }
}
