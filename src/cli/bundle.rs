//! `provision bundle`

pub(super) mod args;
mod build;
mod delta;
mod diff;
mod extract;
mod inspect;
mod lock;
mod outdated;
mod pack;
mod push;
mod scan;
pub(super) mod sign;
pub(super) mod trust;
pub(super) mod verify;

use std::path::Path;
use std::process::ExitCode;

use self::args::BundleCommand;
use self::verify::Requirements;
use super::shared::{Global, load};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

pub(super) async fn bundle(command: BundleCommand, global: &Global) -> Result<ExitCode> {
    match command {
        BundleCommand::Lock(args) => {
            let inv = load(&args.inventory.inventory)?;
            warn_of_other_directory(&args.inventory.inventory, &args.lock, "bundle.lock.toml", "--lock");
            let locked = lock::lock(&inv, &args, global).await;
            locked.map_err(|error| with_hint_for_labs(error, &args.inventory.inventory, &inv))?;
        }
        BundleCommand::Outdated { inventory, lock } => outdated::show(&load(&inventory.inventory)?, &lock).await?,
        BundleCommand::Extract { program, inputs, out } => extract::extract(&program, &inputs, out.as_deref())?,
        BundleCommand::Build(args) => build::build(&args, global).await?,
        BundleCommand::Pack { bundle, out, split } => pack::pack(&bundle.path(None)?, out, split, global).await?,
        BundleCommand::Unpack { bundle, out } => pack::unpack(&bundle.path(None)?, out, global).await?,
        BundleCommand::Delta { have, bundle, out } => delta::delta(&have, &bundle.path(None)?, &out, global).await?,
        BundleCommand::Merge { bundles, out } => delta::merge(&bundles, &out, global).await?,
        BundleCommand::Prune { bundle } => delta::prune(&bundle.path(None)?)?,
        BundleCommand::Diff { old, new, detailed_exitcode } => {
            return diff::diff(&old, &new, detailed_exitcode, global);
        }
        BundleCommand::Verify { bundle, trust, strict, egress } => {
            let inventory = trust.inventory();
            let asked = Requirements { inventory: inventory.as_deref(), strict, egress, keys: &trust.keys };
            verify::verify(&bundle.path(asked.inventory)?, &asked, global).await?;
        }
        BundleCommand::Scan(args) => return scan::scan(&args, global).await,
        BundleCommand::Keygen { out, from: Some(public), .. } => sign::import(&public, &out)?,
        BundleCommand::Keygen { out, from: None, password } => sign::keygen(&out, &password).await?,
        BundleCommand::Sign { bundle, key, expires } => sign::sign(&bundle.path(None)?, &key, expires, global).await?,
        BundleCommand::Push(args) => return push::push(&args, global).await,
        BundleCommand::PushGit(args) => push::push_git(&args).await?,
        BundleCommand::Inspect { bundle, scan: true, .. } => scan::show(&bundle.path(None)?, global)?,
        BundleCommand::Inspect { bundle, why: Some(image), .. } => {
            inspect::why(&bundle.path(None)?, &image, global.format)?;
        }
        BundleCommand::Inspect { bundle, why: None, html, .. } => {
            inspect::inspect(&bundle.path(None)?, html.as_deref(), global.format).await?;
        }
        BundleCommand::Sbom { bundle, form, out } => inspect::sbom(&bundle.path(None)?, form, out.as_deref()).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// The defaults of the outputs are in the working directory, while `plan` searches beside the inventory.
fn warn_of_other_directory(inventory: &Path, out: &Path, default: &str, option: &str) {
    let is_here = inventory.with_file_name(".").canonicalize().ok() == Path::new(".").canonicalize().ok();
    if out == Path::new(default) && !is_here {
        let beside = inventory.with_file_name(default);
        eprintln!(
            "warning: {default} is written to the working directory; to keep it with its inventory, add {option} {}",
            beside.display()
        );
    }
}

/// Adds a hint for the inventory of a lab with its own download site, which has ended.
fn with_hint_for_labs(error: Error, path: &Path, inv: &Inventory) -> Error {
    let is_of_lab = crate::core::text::read(path).is_ok_and(|text| crate::lab::is_of_lab(&text));
    let is_of_site = inv.sources.kubernetes.starts_with("http://127.0.0.1:") && error.report().contains("127.0.0.1:");
    if !is_of_lab || !is_of_site {
        return error;
    }
    error.hint(
        "the download site of a lab runs only during `lab up`: lock with --keep, and name new images in images.archives; \
         for another version of Kubernetes, create the lab again with `--also VERSION`",
    )
}
