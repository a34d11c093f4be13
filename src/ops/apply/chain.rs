//! The plan of `apply` with all its stages: one for each version of `upgrade.through` that is left, and the last one.

use std::collections::HashMap;

use crate::action::Action;
use crate::bundle::BundleManifest;
use crate::cluster::facts::Facts;
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::survey::{Hosts, Probing, plan_for, refuse, refuse_broken};
use crate::plan::upgrade::chain::{after, is_in_stage, refuse_old_log, stage};
use crate::plan::{Plan, Step, StepId, begins_encryption, ends_encryption, space_findings};

/// The plans of the stages, which are never none. Each is made for the facts that the one before will cause, so that
/// everything that forbids a later stage is known before the first change.
pub(in crate::ops) async fn stages(
    inv: &Inventory,
    bundle: &BundleManifest,
    hosts: &Hosts,
    facts: &Facts,
    probing: Probing,
) -> Result<Vec<Plan>> {
    let (mut all, mut then) = (Vec::new(), None::<Facts>);
    for step in inv.chain() {
        let facts = then.as_ref().unwrap_or(facts);
        let Some(own) = stage(step, bundle, facts)? else { continue };
        if then.is_none() {
            refuse_old_log(inv, bundle, facts)?;
        }
        let nodes = facts.nodes.require()?;
        let mut plan = plan_for(&own, bundle, hosts, facts, probing).await?.only(|step| is_in_stage(&own, nodes, step));
        for step in &mut plan.steps {
            if let Action::RunHook(hook) = &mut step.action {
                hook.kubernetes = Some(own.version_name());
            }
        }
        refuse_broken(&own, facts, &plan.steps)?;
        all.push(plan);
        then = Some(after(&own, bundle, facts)?);
    }
    all.push(last_stage(inv, bundle, hosts, then.as_ref().unwrap_or(facts), probing).await?);
    if then.is_some() {
        let Plan { steps, later, .. } = joined(all.clone());
        refuse(&space_findings(inv, bundle, facts, &[steps, later].concat()))?;
    }
    Ok(all)
}

/// The plan for the version of the inventory. When it gives the API servers their first key, its later steps let them
/// encrypt with it.
async fn last_stage(
    inv: &Inventory,
    bundle: &BundleManifest,
    hosts: &Hosts,
    facts: &Facts,
    probing: Probing,
) -> Result<Plan> {
    let plan = plan_for(inv, bundle, hosts, facts, probing).await?;
    if !begins_encryption(inv, facts) {
        return Ok(plan);
    }

    let mut then = after(inv, bundle, facts)?;
    then.hosts.values_mut().for_each(|host| host.upgrade.has_encryption = true);
    let mut inv = inv.clone();
    inv.protection.accept_new_keys();

    let second = plan_for(&inv, bundle, hosts, &then, probing).await?.only(ends_encryption);
    Ok(Plan { later: second.steps, ..plan })
}

/// The plan of the first stage, with the steps of the others as its later ones.
pub(in crate::ops) fn joined(stages: Vec<Plan>) -> Plan {
    let join = |mut first: Plan, next: Plan| {
        // The hosts were probed before the first stage, so each later plan has the files and images of that one again.
        let earlier: HashMap<&StepId, &Action> =
            first.steps.iter().chain(&first.later).map(|s| (&s.id, &s.action)).collect();
        let is_repeated = |step: &Step| step.phase < PhaseId::Snapshot && earlier.get(&step.id) == Some(&&step.action);
        let new = next.only(|step| !is_repeated(step));
        first.later.extend(new.steps.into_iter().chain(new.later));
        let warnings: Vec<String> = new.warnings.into_iter().filter(|text| !first.warnings.contains(text)).collect();
        first.warnings.extend(warnings);
        first.kubernetes.iter_mut().zip(new.kubernetes).for_each(|(own, last)| own.wanted = last.wanted);
        Plan { drift: new.drift, ..first }
    };
    stages.into_iter().reduce(join).unwrap_or_else(|| Plan::of("", Vec::new()))
}
