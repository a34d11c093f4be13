//! `provision bundle build`

use std::collections::BTreeSet;
use std::path::Path;

use super::args::{BuildArgs, LockArgs};
use super::sign::{open_key, sign_with};
use super::{lock, pack, warn_of_other_directory};
use crate::bundle::{self, Bundle, BundleManifest, Form, Lock, Maker, Output, addon_gaps, closure};
use crate::cli::shared::{Global, load, sink};
use crate::core::error::{Error, Kind, Result};
use crate::inventory::{self, Inventory};
use crate::report::streams::{field, path_field};

pub(super) async fn build(args: &BuildArgs, global: &Global) -> Result<()> {
    let path = &args.inventory.inventory;
    let (inv, out) = (load(path)?, pack::output(&args.out)?);
    // A wrong password is reported before the downloads.
    let key = match &args.key {
        Some(_) if out.form != Form::Directory => {
            return Err(Error::new(Kind::Usage, "only a bundle in a directory can be signed")
                .hint("build a directory with --key, then write the tar with `provision bundle pack`"));
        }
        Some(file) => Some(open_key(file, &args.password).await?),
        None => None,
    };

    let locked = lock_of(&inv, args, global).await?;
    warn_of_other_directory(path, &args.out.out, "bundle", "--out");
    let made = assemble(&inv, &locked, &out, args, global).await?;

    let bytes: u64 = made.artifacts.iter().map(|a| a.size).sum();
    path_field("bundle", &out.place);
    field("digest", made.digest().to_string());
    field("bytes", bytes);
    println!("{}: {} artifacts, {} MB", out.place.display(), made.artifacts.len(), bytes.div_ceil(1_000_000));

    if let Some(key) = key {
        sign_with(&key, &Bundle::open(&out.place)?, None, global).await?;
        println!("Carry these to the site:\n  {}", to_carry(&inv, path, &out.place).join("\n  "));
    }
    Ok(())
}

async fn lock_of(inv: &Inventory, args: &BuildArgs, global: &Global) -> Result<Lock> {
    if args.lock_if_missing && args.lock.symlink_metadata().is_err() {
        let new = LockArgs {
            inventory: args.inventory.clone(),
            lock: args.lock.clone(),
            keep: false,
            update: Vec::new(),
            from: Vec::new(),
            accept_changed: Vec::new(),
            allow_expired: false,
        };
        lock::create(inv, None, &new, global).await?;
        println!("wrote {}: keep it with the inventory, because it pins every digest", args.lock.display());
    }
    Lock::load(&args.lock)
}

async fn assemble(
    inv: &Inventory,
    locked: &Lock,
    out: &Output,
    args: &BuildArgs,
    global: &Global,
) -> Result<BundleManifest> {
    bundle::refuse_ignored_files(inv)?;
    let earlier = bundle::fill_cache(&args.from, locked, sink(global).as_ref()).await?;
    bundle::keep_local(inv, locked).await?;
    bundle::keep_archives(inv, locked, sink(global).as_ref()).await?;
    bundle::keep_program(locked).await?;

    let maker = Maker { sources: &inv.sources, builder: &args.builder };
    let accept = |made: &BundleManifest| refuse_gaps(inv, made);
    let made = bundle::build(locked, &earlier, &maker, out, global.transfers_at_once(), sink(global), accept).await;
    made.map_err(with_hint_for_withdrawn)
}

fn refuse_gaps(inv: &Inventory, made: &BundleManifest) -> Result<()> {
    let missing =
        [closure(inv, made), addon_gaps(inv, made, &made.addons), bundle::missing_patch_images(inv, made)].concat();
    if missing.is_empty() {
        return Ok(());
    }

    Err(Error::invalid(format!("the lock lacks what the inventory specifies:\n  {}", missing.join("\n  ")))
        .hint("run `provision bundle lock --keep`: it pins only what is new"))
}

/// Registries answer 401 or 403 for a repository that was deleted.
fn with_hint_for_withdrawn(error: Error) -> Error {
    let is_gone = [401, 403, 404, 410].iter().any(|status| error.report().contains(&format!(" answered {status}")));
    if is_gone { bundle::suggest_earlier(error) } else { error }
}

/// The bundle, and the files without which the inventory at `path` cannot be read.
fn to_carry(inv: &Inventory, path: &Path, bundle: &Path) -> Vec<String> {
    let included = inventory::merged(path).unwrap_or_default().into_iter().map(|origin| origin.file.into());
    let files: BTreeSet<_> = included.chain(inv.files_for_the_site()).filter(|file| file.is_file()).collect();

    let files = std::iter::once(bundle).chain(files.iter().map(AsRef::as_ref)).map(|file| file.display().to_string());
    files.chain(["this binary of provision".to_owned()]).collect()
}
