//! `provision lab up --inventory`

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use super::Prepared;
use super::args::LabUp;
use crate::bundle::{self, Bundle};
use crate::cli::bundle::trust::trusted;
use crate::cli::shared::{Global, Inputs, InventoryArg, bundle_of, closed, load, sink};
use crate::core::error::{Context as _, Error, Result};
use crate::inventory::{self, Inventory};
use crate::lab::{Change, LabState, Rehearsal, RehearsalOptions};
use crate::report::streams::field;

/// Creates a lab from the inventory and the bundle of a site. A lab that has been created so only gets its new inventory.
pub(super) async fn lab_up(up: &LabUp, site: &Path, global: &Global) -> Result<ExitCode> {
    let begun = Instant::now();
    let inputs = Inputs { inventory: InventoryArg { inventory: site.to_owned() }, bundle: up.bundle.clone() };
    let place = bundle_of(&inputs)?;
    // The printed commands must work in every directory.
    let place = std::path::absolute(&place).context(|| format!("failed to locate {}", place.display()))?;
    let bundle = Bundle::open(&place)?;

    let options = RehearsalOptions {
        name: up.name.clone(),
        control_planes: up.control_planes,
        workers: up.workers,
        with: up.with.clone(),
        os: up.os,
        node_image: up.node_image.clone(),
        vm: up.vm,
    };
    let mut rehearsal = Rehearsal::open(site, bundle.manifest(), options).await?;
    check_bundle(&rehearsal, &bundle, global).await?;

    let is_new = !rehearsal.has_nodes();
    if is_new {
        rehearsal.create_nodes(sink(global).as_ref()).await?;
    }
    let state = LabState::create(&up.name)?;
    print_changes(site, &rehearsal.write_inventory(&state)?);
    let inv = load(&state.inventory())?;
    let lab = Prepared { name: &up.name, state, inv, bundle: Arc::new(bundle) };

    if is_new {
        lab.finish(!up.no_apply, begun, global).await?;
        println!("To rehearse a change, run the same `lab up` with the next inventory and bundle of the site.");
    } else {
        lab.provide_files()?;
        println!("lab {} has its new inventory, and its cluster is unchanged. Next:", up.name);
        lab.print_next(false);
    }
    Ok(ExitCode::SUCCESS)
}

/// Checks the bundle against a temporary copy of the lab's inventory, so that a refusal leaves no node and no file.
async fn check_bundle(rehearsal: &Rehearsal, bundle: &Bundle, global: &Global) -> Result<()> {
    let dir = tempfile::tempdir().context(|| "failed to create a temporary directory".into())?;
    let trial = LabState { dir: dir.path().to_owned() };
    let changes = rehearsal.write_inventory(&trial)?;
    let hint =
        "this is the inventory of the lab: correct the site's inventory, or override the setting with --with FILE";
    let inv = inventory::load(&trial.inventory()).map_err(|error| error.hint(hint))?.inventory;

    trusted(bundle, bundle.place(), &inv)?;
    bundle.verify(sink(global).as_ref()).await?;
    bundle::extract(bundle, "kubectl", &trial.kubectl())?;
    has_all_parts(bundle, &inv).map_err(|error| with_hint_for_values(error, &changes))
}

/// The lab has neither the registry nor the mirrors of the site, so pods may fail to pull although they do at the site.
fn has_all_parts(bundle: &Bundle, inv: &Inventory) -> Result<()> {
    closed(bundle, bundle.place(), inv)?;
    bundle::failing_pulls(inv, bundle)?.into_iter().next().map_or(Ok(()), Err)
}

fn with_hint_for_values(error: Error, changes: &[Change]) -> Error {
    let omitted: Vec<&str> = changes.iter().map(Change::key).filter(|key| key.ends_with(".values_files")).collect();
    if omitted.is_empty() {
        return error;
    }
    error.hint(format!("the lab does not read {}: set the values that it needs with --with FILE", omitted.join(", ")))
}

fn print_changes(site: &Path, changes: &[Change]) {
    field("changes", serde_json::json!(changes));
    println!("The lab differs from {} in these keys:", site.display());
    for change in changes {
        println!("  {change}");
    }
}
