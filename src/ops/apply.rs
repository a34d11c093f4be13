//! Changes the hosts to match the inventory.

mod catch_up;
pub(super) mod chain;
mod endpoint_repair;
pub(super) mod package_simulation;
pub(super) mod registry_check;

use std::borrow::Cow;
use std::sync::Arc;

use async_trait::async_trait;

use super::addons::changes::describe_upgrades;
use super::driver::failed_workers::SETTLE;
use super::etcd::{back_up_before_upgrade, rollback_warning};
use super::pending::{ApiServers, is_before_drains};
use super::{Consent, Content, Env, Hosts, Need, Operation, Run, Site};
use crate::action::Action;
use crate::cluster::facts::{Facts, gather_settled};
use crate::cluster::state::Membership;
use crate::core::error::{Error, Result};
use crate::core::{PhaseId, Reading};
use crate::inventory::{Inventory, Node, OUTSIDE_LIMIT};
use crate::plan::{Plan, interrupted_takeover_steps, refuse_missing_files};
use catch_up::catch_up;
use chain::{joined, stages};
use endpoint_repair::{endpoint_repair, nothing_is_left};

/// `provision apply` with this bundle, and `provision plan` as its dry run. Its result is the number of steps.
pub struct Apply(pub Arc<dyn Content>);

#[async_trait(?Send)]
impl Operation for Apply {
    /// Whether the plan is only the first stage, and the rest is planned afterwards.
    type Planned = bool;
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

    fn runs_during_takeover(&self) -> bool {
        true
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        refuse_missing_files(inv)?;
        env.connect_fleet(inv, &inv.machines(), Need::Needed).await
    }

    fn need(&self, _: &str) -> Need {
        Need::Needed
    }

    /// A worker outside the limit gets images only while it serves.
    fn unfit(&self, inv: &Inventory, facts: &Facts) -> Vec<(String, String)> {
        // Without an API, a member is the evidence of a cluster that must not be created again.
        let serves = |node: &Node| {
            let is_ready = match &facts.nodes {
                Reading::Known(nodes) => nodes.named(&node.name).is_some_and(|object| object.ready),
                Reading::Unknown(_) => true,
            };
            facts.membership(inv, node) == Membership::Member && is_ready
        };
        let outside =
            inv.workers().into_iter().filter(|n| inv.is_outside(&n.name) && inv.may_skip(&n.name) && !serves(n));
        outside.map(|node| (node.name, OUTSIDE_LIMIT.into())).collect()
    }

    async fn gather(&self, env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        let waits = |reason: &str| env.console.message(reason);
        gather_settled(inv, hosts, env.probing.concurrency, env.probing.patience, waits).await
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<bool>)> {
        if let Some(mut plan) = catch_up(site, self.0.manifest()).await? {
            let continues = plan.kubernetes.is_some();
            plan.warnings.extend(rollback_warning(site, &plan)?);
            return Ok((plan, Some(continues)));
        }
        if !site.facts.nodes.is_known() {
            let takeovers = interrupted_takeover_steps(site.inv, site.facts);
            if !takeovers.is_empty() {
                return Ok((Plan::of(&site.inv.cluster.name, takeovers), Some(false)));
            }
            let plan = endpoint_repair(site.inv, self.0.manifest(), site.hosts, site.facts, site.env.probing).await?;
            return Ok((plan, Some(false)));
        }
        let mut all = stages(site.inv, self.0.manifest(), site.hosts, site.facts, site.env.probing).await?;
        if let Some(last) = all.last_mut() {
            describe_upgrades(site.inv, &self.0, site.hosts, last).await;
        }
        let continues = all.len() > 1 || all.iter().any(|stage| !stage.later.is_empty());
        let mut plan = joined(all);
        if !continues && lacks_control_plane_in_upgrade(site, &plan) {
            let later = plan.only(|step| !is_before_drains(step)).steps;
            return Ok((Plan { later, ..plan.only(is_before_drains) }, Some(true)));
        }

        plan.warnings.extend(rollback_warning(site, &plan)?);
        if plan.steps.iter().any(|step| matches!(step.action, Action::KubeadmInit(_))) {
            plan.warnings.push(site.inv.permanent_choices());
        }

        // Without steps, the journal still keeps the drift.
        let is_needed = continues || !plan.steps.is_empty() || !plan.drift.is_empty();
        Ok((plan, is_needed.then_some(continues)))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, _: &bool) -> Option<String> {
        (!plan.steps.is_empty()).then(|| format!("Carry out these steps on cluster {}?", plan.cluster))
    }

    fn may_pause(&self) -> bool {
        true
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, continues: bool) -> Result<usize> {
        if !run.site.facts.nodes.is_known() {
            run.execute(plan).await?;
            return nothing_is_left(&run.settled(run.site.inv, SETTLE).await?).map(|()| plan.steps.len());
        }
        Box::pin(back_up_before_upgrade(run, plan)).await?;

        let (inv, mut result) = (&mut run.site.inv.clone(), run.execute(plan).await);
        inv.protection.accept_new_keys();
        let (mut plan, mut continues, mut count) = (Cow::Borrowed(plan), continues, 0);
        // Certificates, each version on the way, the last one, and the encryption.
        for _ in 0..inv.upgrade.through.len() + 3 {
            run.converge(inv, Need::Needed, &plan, result).await?;
            count += plan.steps.len();
            if !continues {
                return Ok(count);
            }
            plan = Cow::Owned(run.settled(inv, SETTLE).await?);
            (continues, result) = (!plan.later.is_empty(), run.execute_later(inv, &plan).await);
        }
        result?;
        Err(Error::failed("a node stays at a version that is too old for the next one of upgrade.through")
            .hint("`provision plan` names the node; let its pods be evicted, then run apply again: it continues here"))
    }

    fn has_stages(&self) -> bool {
        true
    }

    fn creates_keys(&self) -> bool {
        true
    }
}

/// Whether a control plane joins while only workers await their upgrade, as after a recovery. It joins first, because the
/// API must be highly available during the drains, and a budget may need the pods of that host.
fn lacks_control_plane_in_upgrade(site: &Site<'_>, plan: &Plan) -> bool {
    let joins = plan.steps.iter().any(|step| matches!(&step.action, Action::KubeadmJoin(join) if join.control_plane));
    let has = |phase| plan.steps.iter().any(|step| step.phase == phase);

    joins && has(PhaseId::UpgradeWorker) && ApiServers::of(site.inv, site.facts) == ApiServers::AtVersion
}
