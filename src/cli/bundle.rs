//! `provision bundle`

use std::process::ExitCode;

use super::args::{BundleCommand, Global};
use super::bundle_verify::Requirements;
use super::progress::sink;
use super::survey::load;
use super::{bundle_lock, bundle_sign, bundle_verify};
use crate::bundle;
use crate::bundle::{Lock, Maker, addon_gaps, closure};
use crate::core::error::{Error, Result};

pub(super) async fn bundle(command: BundleCommand, global: &Global) -> Result<ExitCode> {
    match command {
        BundleCommand::Lock { inventory, lock, update, allow_expired } => {
            let inv = load(&inventory.inventory)?;
            bundle_lock::lock(&inv, &lock, &update, allow_expired, global).await?;
        }
        BundleCommand::Build { inventory, lock, out, builder } => {
            let inv = load(&inventory.inventory)?;
            let locked = Lock::load(&lock)?;
            bundle::keep_local(&inv, &locked).await?;
            bundle::keep_program(&locked).await?;
            let out = super::bundle_pack::output(&out)?;
            let maker = Maker { sources: &inv.sources, builder: &builder };
            let made = bundle::build(&locked, &maker, &out, global.concurrency, sink(global)).await?;
            let mut missing = closure(&inv, &made);
            missing.extend(addon_gaps(&inv, &made, &made.addons));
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
        BundleCommand::Pack { bundle, out, split } => super::bundle_pack::pack(&bundle, out, split, global).await?,
        BundleCommand::Unpack { bundle, out } => super::bundle_pack::unpack(&bundle, out, global).await?,
        BundleCommand::Delta { have, bundle, out } => super::bundle_delta::delta(&have, &bundle, &out, global).await?,
        BundleCommand::Merge { bundles, out } => super::bundle_delta::merge(&bundles, &out, global).await?,
        BundleCommand::Prune { dir } => super::bundle_delta::prune(&dir)?,
        BundleCommand::Diff { old, new, detailed_exitcode } => {
            return super::bundle_diff::diff(&old, &new, detailed_exitcode, global);
        }
        BundleCommand::Verify { bundle, inventory, strict, egress, keys } => {
            let asked = Requirements { inventory: inventory.as_deref(), strict, egress, keys: &keys };
            bundle_verify::verify(&bundle, &asked, global).await?;
        }
        BundleCommand::Keygen { out, password } => bundle_sign::keygen(&out, &password).await?,
        BundleCommand::Sign { bundle, key, password, expires } => {
            bundle_sign::sign(&bundle, &key, &password, expires, global).await?;
        }
        BundleCommand::Push(args) => return super::bundle_push::push(&args, global).await,
        BundleCommand::PushGit(args) => super::bundle_push::push_git(&args).await?,
        BundleCommand::Inspect { bundle, why: Some(image), html: _ } => {
            super::bundle_inspect::why(&bundle, &image, global.format)?;
        }
        BundleCommand::Inspect { bundle, why: None, html } => {
            super::bundle_inspect::inspect(&bundle, html.as_deref(), global.format).await?;
        }
        BundleCommand::Sbom { bundle, form, out } => super::bundle_inspect::sbom(&bundle, form, out.as_deref()).await?,
    }
    Ok(ExitCode::SUCCESS)
}
