//! The execution of an operation in stages: a later stage is planned when the earlier ones have changed the hosts.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::content::Content;
use super::recorder::Recorder;
use super::site::Site;
use crate::action::Action;
use crate::action::execute::Context;
use crate::cluster::facts::gather_settled;
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::apply::chain::{joined, stages};
use crate::ops::approval::Permit;
use crate::ops::survey::{Hosts, refuse_broken, survey};
use crate::plan::{Coverage, Plan, Step, StepId};

/// The phases that no other phase depends on. A later `apply` can run them.
const DEFERRABLE: [PhaseId; 6] = [
    PhaseId::Dns,
    PhaseId::SettingsControlPlane,
    PhaseId::SettingsWorker,
    PhaseId::Addons,
    PhaseId::Protect,
    PhaseId::Prune,
];

/// These phases have steps after a change of the control planes, although nothing differs from the inventory.
const UNCOMPARED: [PhaseId; 2] = [PhaseId::Addons, PhaseId::Prune];

/// The only way in which an operation executes steps.
pub struct Run<'a> {
    pub site: &'a Site<'a>,
    pub(in crate::ops) recorder: &'a Recorder<'a>,
    pub(in crate::ops) permit: &'a Permit<'a>,
    pub(in crate::ops) bundle: Option<Arc<dyn Content>>,
    /// See [`crate::ops::Operation::has_stages`].
    pub(in crate::ops) has_stages: bool,
    /// The phases that were reported as left to `apply`.
    pub(in crate::ops) deferred: RefCell<BTreeSet<PhaseId>>,
}

impl Run<'_> {
    /// A context for steps that read this inventory.
    pub(in crate::ops) fn context(&self, inv: &Inventory) -> Context {
        self.recorder.context(inv, self.site.hosts, self.bundle.clone())
    }

    /// Executes a plan.
    pub(in crate::ops) async fn execute(&self, plan: &Plan) -> Result<()> {
        self.execute_in(self.context(self.site.inv), plan).await
    }

    /// Errors (`Refused`): the saved plan does not allow a step. No step has run then.
    pub(in crate::ops) async fn execute_in(&self, ctx: Context, plan: &Plan) -> Result<()> {
        self.permit.allows(&plan.steps, "the earlier steps are done")?;
        self.recorder.execute(ctx, plan).await
    }

    /// Executes a plan whose last `closing` steps remove the marks by which a later run recognizes the unfinished change.
    /// Before them the hosts record that the saved plan came this far, so that it cannot begin the change a second time.
    pub(in crate::ops) async fn execute_marked(&self, ctx: Context, plan: &Plan, closing: usize) -> Result<()> {
        if self.site.saved.is_none() {
            return self.execute_in(ctx, plan).await;
        }
        let last: BTreeSet<&StepId> = plan.steps.iter().rev().take(closing).map(|step| &step.id).collect();
        self.execute_in(ctx, &plan.only(|step| !last.contains(&step.id))).await?;
        self.permit.begin(self.site.hosts, true).await?;
        self.execute(&plan.only(|step| last.contains(&step.id))).await
    }

    /// Plans what makes the hosts of this inventory match it now, apart from what the run leaves pending.
    pub(in crate::ops) async fn survey(&self, inv: &Inventory) -> Result<Plan> {
        let Site { env, hosts, .. } = *self.site;
        let bundle = self.bundle.as_ref().ok_or_else(|| Error::failed("the command has no bundle"))?;
        let own = hosts.iter().filter(|(name, _)| !inv.skips(name) && inv.hosts.iter().any(|host| host.name == **name));
        let own: Hosts = own.map(|(name, host)| (name.clone(), Arc::clone(host))).collect();
        let waits = |reason: &str| env.console.message(reason);
        let planning = async {
            if !self.has_stages {
                let all = survey(inv, bundle.manifest(), &own, env.probing, waits).await?;
                let is_change = |step: &&Step| step.action.is_change() && !UNCOMPARED.contains(&step.phase);
                let phases = all.steps.iter().filter(is_change).map(|step| step.phase);
                self.report_deferred(phases.filter(|phase| inv.selection.is_pending(*phase)));
                return Ok(all.without_pending(inv));
            }
            let facts = gather_settled(inv, &own, env.probing.concurrency, env.probing.patience, waits).await?;
            let plan = joined(stages(inv, bundle.manifest(), &own, &facts, env.probing).await?);
            refuse_broken(inv, &facts, &plan.steps).map(|()| plan)
        };
        self.recorder.unless_stopped(planning).await
    }

    /// Whether the run has found changes of this phase, and leaves them to `apply`.
    pub(in crate::ops) fn has_deferred(&self, phase: PhaseId) -> bool {
        self.deferred.borrow().contains(&phase)
    }

    fn report_deferred(&self, phases: impl Iterator<Item = PhaseId>) {
        for phase in phases.filter(|phase| self.deferred.borrow_mut().insert(*phase)) {
            let phase = phase.as_str();
            self.site
                .env
                .warn(format!("the plan does not show the pending steps of {phase}; `provision apply` runs them"));
        }
    }

    /// Executes a later stage. Settings and charts that the saved plan does not show are omitted.
    pub(in crate::ops) async fn execute_later(&self, inv: &Inventory, plan: &Plan) -> Result<()> {
        let coverage = self.site.saved.map(Coverage::of);
        let unseen = plan.steps.iter().filter(|step| coverage.as_ref().is_some_and(|c| !c.allows(step)));
        let mut deferred: BTreeSet<PhaseId> =
            unseen.map(|step| step.phase).filter(|p| DEFERRABLE.contains(p)).collect();
        // Secrets can be encrypted only by API servers that have their settings.
        let encrypts = plan.steps.iter().any(|step| matches!(step.action, Action::RecordEncryption(_)));
        if encrypts && deferred.contains(&PhaseId::SettingsControlPlane) {
            deferred.insert(PhaseId::Protect);
        }
        self.report_deferred(deferred.iter().copied());

        let plan = plan.only(|step| !deferred.contains(&step.phase));
        if plan.steps.is_empty() {
            return Ok(());
        }
        self.execute_in(self.context(inv), &plan).await
    }
}
