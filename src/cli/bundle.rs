//! `provision bundle`

pub(super) mod args;
mod delta;
mod diff;
mod inspect;
mod lock;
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
use super::shared::{Global, load, sink};
use crate::bundle;
use crate::bundle::{Lock, Maker, addon_gaps, closure};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

pub(super) async fn bundle(command: BundleCommand, global: &Global) -> Result<ExitCode> {
    match command {
        BundleCommand::Lock { inventory, lock, update, allow_expired } => {
            let inv = load(&inventory.inventory)?;
            let locked = lock::lock(&inv, &lock, &update, allow_expired, global).await;
            locked.map_err(|error| with_hint_for_labs(error, &inventory.inventory, &inv))?;
        }
        BundleCommand::Build { inventory, lock, out, builder } => {
            let inv = load(&inventory.inventory)?;
            let locked = Lock::load(&lock)?;
            bundle::keep_local(&inv, &locked).await?;
            bundle::keep_program(&locked).await?;
            let out = pack::output(&out)?;
            let maker = Maker { sources: &inv.sources, builder: &builder };
            let made = bundle::build(&locked, &maker, &out, global.transfers_at_once(), sink(global)).await?;
            let mut missing = closure(&inv, &made);
            missing.extend(
                addon_gaps(&inv, &made, &made.addons).into_iter().chain(bundle::missing_patch_images(&inv, &made)),
            );
            if !missing.is_empty() {
                return Err(Error::invalid(format!(
                    "the lock lacks what the inventory specifies:\n  {}",
                    missing.join("\n  ")
                ))
                .hint("run `provision bundle lock` again"));
            }
            let bytes: u64 = made.artifacts.iter().map(|a| a.size).sum();
            println!("{}: {} artifacts, {} MB", out.place.display(), made.artifacts.len(), bytes.div_ceil(1_000_000));
        }
        BundleCommand::Pack { bundle, out, split } => pack::pack(&bundle, out, split, global).await?,
        BundleCommand::Unpack { bundle, out } => pack::unpack(&bundle, out, global).await?,
        BundleCommand::Delta { have, bundle, out } => delta::delta(&have, &bundle, &out, global).await?,
        BundleCommand::Merge { bundles, out } => delta::merge(&bundles, &out, global).await?,
        BundleCommand::Prune { dir } => delta::prune(&dir)?,
        BundleCommand::Diff { old, new, detailed_exitcode } => {
            return diff::diff(&old, &new, detailed_exitcode, global);
        }
        BundleCommand::Verify { bundle, inventory, strict, egress, keys } => {
            let asked = Requirements { inventory: inventory.as_deref(), strict, egress, keys: &keys };
            verify::verify(&bundle, &asked, global).await?;
        }
        BundleCommand::Scan(args) => return scan::scan(&args, global).await,
        BundleCommand::Keygen { out, password } => sign::keygen(&out, &password).await?,
        BundleCommand::Sign { bundle, key, password, expires } => {
            sign::sign(&bundle, &key, &password, expires, global).await?;
        }
        BundleCommand::Push(args) => return push::push(&args, global).await,
        BundleCommand::PushGit(args) => push::push_git(&args).await?,
        BundleCommand::Inspect { bundle, scan: true, .. } => scan::show(&bundle, global)?,
        BundleCommand::Inspect { bundle, why: Some(image), .. } => {
            inspect::why(&bundle, &image, global.format)?;
        }
        BundleCommand::Inspect { bundle, why: None, html, .. } => {
            inspect::inspect(&bundle, html.as_deref(), global.format).await?;
        }
        BundleCommand::Sbom { bundle, form, out } => inspect::sbom(&bundle, form, out.as_deref()).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Adds a hint for the inventory of a lab with its own download site, which has ended.
fn with_hint_for_labs(error: Error, path: &Path, inv: &Inventory) -> Error {
    let is_of_lab = crate::core::text::read(path).is_ok_and(|text| crate::lab::is_of_lab(&text));
    let is_of_site = inv.sources.kubernetes.starts_with("http://127.0.0.1:") && error.report().contains("127.0.0.1:");
    if !is_of_lab || !is_of_site {
        return error;
    }
    error.hint(
        "the download site of a lab runs only during `lab up`: create the lab again with `--also VERSION` for another \
         version of Kubernetes, or with `--with FILE` for charts, images and packages",
    )
}
