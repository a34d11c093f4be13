//! `provision apply`

use std::path::Path;
use std::process::ExitCode;

use chrono::Utc;

use super::args::Global;
use super::args_common::Inputs;
use super::confirm;
use super::operation::{approved, carry_out, enter};
use super::survey::{bundle_of, connect, load, open_bundle, survey};
use crate::core::error::{Error, Result};
use crate::engine::Lease;
use crate::inventory::Inventory;
use crate::ops::SavedPlan;
use crate::ops::{describe_upgrades, undescribed};
use crate::plan::{Plan, render, render_drift};
use crate::report::Format;

pub(super) async fn apply(inputs: &Inputs, saved: Option<&Path>, yes: bool, global: &Global) -> Result<ExitCode> {
    applied(inputs, saved, Shown { plan: true, asks: !yes && saved.is_none() }, global).await
}

/// Applies without showing the plan and without a confirmation, for the new hosts of a lab.
pub(super) async fn apply_to_new_hosts(inputs: &Inputs, global: &Global) -> Result<ExitCode> {
    applied(inputs, None, Shown { plan: global.verbose, asks: false }, global).await
}

/// What is shown to the user before the plan is executed.
struct Shown {
    plan: bool,
    asks: bool,
}

async fn applied(inputs: &Inputs, saved: Option<&Path>, shown: Shown, global: &Global) -> Result<ExitCode> {
    let inv = load(&inputs.inventory.inventory)?;
    let bundle = open_bundle(&bundle_of(inputs)?, &inv)?;
    let saved = saved.map(SavedPlan::read).transpose()?;
    let global = &permitted(&inv, saved.as_ref(), global)?;
    let mut lease = Lease::acquire(&inv.cluster.name, "apply")?;
    let hosts = connect(&inv.machines(), global).await?;
    enter(&mut lease, &inv, &hosts, global).await?;
    let mut plan = survey(&inv, &bundle, &hosts, global).await?;
    if let Some(saved) = &saved {
        refuse_stale(&saved.plan, &plan)?;
    }
    if plan.steps.is_empty() {
        if !plan.drift.is_empty() {
            // The plan has no steps, but its journal keeps the drift.
            print_text(global, &render_drift(&plan.drift));
            carry_out(&plan, "apply", &inv, &hosts, Some(&bundle), global).await?;
        }
        print_text(global, "no changes\n");
        return Ok(ExitCode::SUCCESS);
    }
    if shown.plan {
        describe_upgrades(&inv, &bundle, &hosts, &mut plan).await;
        print_text(global, &render(&plan, global.verbose));
    }
    if shown.asks {
        confirm(&plan)?;
    }
    carry_out(&plan, "apply", &inv, &hosts, Some(&bundle), global).await?;
    Ok(ExitCode::SUCCESS)
}

/// The settings with the permission of the saved plan.
///
/// Errors (`Refused`): the plan is not approved, or the time is outside its change window.
pub(super) fn permitted(inv: &Inventory, saved: Option<&SavedPlan>, global: &Global) -> Result<Global> {
    let mut global = global.clone();
    match saved {
        Some(saved) => {
            global.approval = Some(saved.permission(&inv.trust, global.without_approval.as_deref(), Utc::now())?)
        }
        None => approved(inv, &global)?,
    }
    Ok(global)
}

pub(super) fn print_text(global: &Global, text: &str) {
    if global.format == Format::Text {
        print!("{text}");
    } else {
        eprint!("{text}");
    }
}

fn confirm(plan: &Plan) -> Result<()> {
    let question = format!("\nCarry out these steps on cluster {}?", plan.cluster);
    confirm::yes("apply", "changes anything", "the plan above", &question)
}

/// Refuses a saved plan when any of its inputs or steps changed, so that only approved changes are made.
fn refuse_stale(saved: &Plan, now: &Plan) -> Result<()> {
    let (a, b) = (&saved.inputs, &now.inputs);
    let mut changed: Vec<String> = Vec::new();
    if a.tool != b.tool {
        changed.push(format!("provision itself ({} then, {} now)", a.tool, b.tool));
    }
    if a.inventory != b.inventory {
        changed.push("the inventory".into());
    }
    if a.bundle != b.bundle {
        changed.push("the bundle".into());
    }
    for name in a.hosts.keys().chain(b.hosts.keys().filter(|h| !a.hosts.contains_key(*h))) {
        if a.hosts.get(name) != b.hosts.get(name) {
            changed.push(format!("host {name}"));
        }
    }
    if changed.is_empty() && undescribed(&saved.steps) == now.steps {
        return Ok(());
    }
    if changed.is_empty() {
        changed.push("the steps in the plan file".into());
    }
    Err(Error::refused(format!("the plan is stale: {} changed since it was created", changed.join(", ")))
        .hint("create and approve a new plan: `provision plan --out FILE`"))
}
