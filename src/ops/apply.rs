//! Changes the hosts to match the inventory.

use std::sync::Arc;

use async_trait::async_trait;

use super::release_changes::describe_upgrades;
use super::survey::plan_for;
use super::{Consent, Content, Env, Hosts, Operation, Run, Site};
use crate::cluster::facts::{Facts, gather_settled};
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::plan::Plan;

/// `provision apply` with this bundle, and `provision plan` as its dry run. Its result is the number of steps.
pub struct Apply(pub Arc<dyn Content>);

#[async_trait(?Send)]
impl Operation for Apply {
    type Planned = ();
    type Done = usize;

    fn command(&self) -> &'static str {
        "apply"
    }

    fn bundle(&self) -> Option<Arc<dyn Content>> {
        Some(Arc::clone(&self.0))
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::yes("changes anything")
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        env.connect(&inv.machines()).await
    }

    async fn gather(&self, env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        let waits = |reason: &str| env.console.message(reason);
        gather_settled(inv, hosts, env.probing.concurrency, env.probing.patience, waits).await
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<()>)> {
        let mut plan = plan_for(site.inv, self.0.manifest(), site.hosts, site.facts, site.env.probing).await?;
        describe_upgrades(site.inv, &self.0, site.hosts, &mut plan).await;
        // Without steps, the journal still keeps the drift.
        let is_needed = !plan.steps.is_empty() || !plan.drift.is_empty();
        Ok((plan, is_needed.then_some(())))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, (): &()) -> Option<String> {
        (!plan.steps.is_empty()).then(|| format!("Carry out these steps on cluster {}?", plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, (): ()) -> Result<usize> {
        run.execute(plan).await.map(|()| plan.steps.len())
    }
}
