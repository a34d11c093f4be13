//! The repair of the API's endpoint, which `apply` makes while the nodes of the cluster are unknown.
//!
//! Without the nodes, no plan can tell which of them need a drain. But a broken endpoint may be the reason why they are
//! unknown, because kubectl uses it, and the kubelet of a control plane may not.

use crate::action::Action;
use crate::bundle::BundleManifest;
use crate::cluster::facts::{Facts, preflight};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::survey::{Hosts, Probing, plan_for, refuse};
use crate::plan::{Plan, Step};

/// The steps for the pods of the endpoint on the control planes, with their images.
///
/// Errors (`Refused`): a preflight check fails, or these pods match the inventory.
pub(in crate::ops) async fn endpoint_repair(
    inv: &Inventory,
    bundle: &BundleManifest,
    hosts: &Hosts,
    facts: &Facts,
    probing: Probing,
) -> Result<Plan> {
    refuse(&preflight(inv, facts))?;
    let planes = inv.control_planes();
    let is_kept = |step: &Step| {
        let is_needed = matches!(step.action, Action::PutBlob(_) | Action::ImportImage(_));
        planes.iter().any(|plane| plane.name == step.host) && (step.phase == PhaseId::Endpoint || is_needed)
    };
    // The steps that are kept do not depend on the nodes.
    let assumed = Facts::without_cluster(facts.hosts.clone());
    let planned = plan_for(inv, bundle, hosts, &assumed, probing).await;
    let repair = planned.map(|plan| plan.only(is_kept));
    if !repair.as_ref().is_ok_and(|plan| plan.steps.iter().any(|step| step.phase == PhaseId::Endpoint)) {
        facts.nodes.require()?;
    }
    let mut plan = Plan { kubernetes: None, ..repair? };
    plan.warnings.push("the API does not answer at its endpoint, so this plan only repairs the endpoint".into());
    Ok(plan)
}

/// Errors: the plan that follows the repair has changes, which were not shown before the confirmation.
pub(super) fn nothing_is_left(next: &Plan) -> Result<()> {
    if next.steps.iter().all(|step| !step.action.is_change()) {
        return Ok(());
    }
    Err(Error::failed("the API answers again, and other parts still differ from the inventory")
        .hint("run `provision apply` again"))
}
