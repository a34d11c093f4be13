//! Uninstalls a Helm release.

pub(in crate::ops) mod plan;

use async_trait::async_trait;

use crate::cluster::state::addons::removal::ReleaseName;
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::{Consent, Env, Hosts, Operation, Run, Site};
use crate::plan::Plan;
use plan::release_removal;

/// `provision chart remove`
pub struct RemoveChart(pub ReleaseName);

#[async_trait(?Send)]
impl Operation for RemoveChart {
    type Planned = ();
    type Done = ();

    fn command(&self) -> &'static str {
        "chart remove"
    }

    fn arguments(&self) -> Vec<String> {
        vec![self.0.to_string()]
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::typed(self.0.to_string())
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        env.connect(&inv.control_planes()).await
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<()>)> {
        let plan = release_removal(&site.probes(), site.facts, &self.0).await?;
        Ok(plan.map_or_else(|| site.unchanged(), |plan| (plan, Some(()))))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, (): &()) -> Option<String> {
        Some(format!("This removes the release {} from cluster {}, with the data above.", self.0, plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, (): ()) -> Result<()> {
        run.execute(plan).await
    }
}
