//! `provision bundle lock`

use std::path::Path;

use chrono::Utc;

use super::args::LockArgs;
use super::diff::text;
use super::inspect::how;
use crate::bundle;
use crate::bundle::os_packages::lock_packages;
use crate::bundle::{Known, Lock, Naming};
use crate::cli::shared::{Global, sink, write_whole};
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::output::Document;
use crate::inventory::Inventory;
use crate::report::Format;

/// Creates the lock. With names in `update`, only their pins change.
pub(super) async fn lock(inv: &Inventory, args: &LockArgs, global: &Global) -> Result<()> {
    bundle::refuse_ignored_files(inv)?;
    eprint!("{}", inv.notes_on_packages());
    if !args.update.is_empty() {
        return relock(inv, args, global).await;
    }

    let path = &args.lock;
    let old = previous(path)?;
    let made = create(inv, old.as_ref(), args, global).await?;

    let known = Known::Lock(made.clone());
    if let Some(old) = old {
        print!("{}", text(&bundle::diff(&Known::Lock(old), &known)));
    }
    if global.format == Format::Json {
        let named = bundle::naming(&known);
        println!("{}", serde_json::to_string_pretty(&named).context(|| "failed to write the images".into())?);
        return Ok(());
    }
    list(&bundle::naming(&known));
    let more: String = [
        ("charts", made.charts.len()),
        ("manifests", made.manifests.len()),
        ("git repositories", made.git.len()),
        ("packages", made.packages.len()),
        ("upstream signatures", made.signatures.len()),
    ]
    .into_iter()
    .filter(|(_, n)| *n > 0)
    .map(|(what, n)| format!(", {n} {what}"))
    .collect();
    println!("{}: {} files, {} images{more}", path.display(), made.files.len(), made.images.len());
    Ok(())
}

/// Pins everything, and writes the lock in place of `old`.
pub(super) async fn create(inv: &Inventory, old: Option<&Lock>, args: &LockArgs, global: &Global) -> Result<Lock> {
    let mut made = resolve(inv, old, args, global).await?;
    store(inv, &mut made, old, args)?;
    warn(inv, &made).map(|()| made)
}

/// Only a missing lock counts as lost. Without the old pins, other bytes for a locked version would be accepted.
fn previous(path: &Path) -> Result<Option<Lock>> {
    if path.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound) {
        return Ok(None);
    }

    Lock::load(path).map(Some).map_err(|cause| {
        Error::invalid(format!("failed to compare with the pins in {}; the file was not changed", path.display()))
            .source(cause)
            .hint("resolve a conflict of git in it, restore it from git, or use the provision that wrote it")
            .hint("to accept whatever the sources have now, remove the file and run the same command again")
    })
}

async fn resolve(inv: &Inventory, old: Option<&Lock>, args: &LockArgs, global: &Global) -> Result<Lock> {
    let kept = old.filter(|_| args.keep);
    if let Some(kept) = kept {
        bundle::fill_cache(&args.from, kept, sink(global).as_ref()).await?;
    }
    let mut new = match kept {
        Some(kept) => bundle::lock_keeping(inv, kept, sink(global)).await?,
        None => bundle::lock_after(inv, old, sink(global)).await?,
    };

    new.package_inputs = package_inputs(inv);
    new.packages = match kept.filter(|kept| kept.package_inputs.is_some() && kept.package_inputs == new.package_inputs)
    {
        Some(kept) => kept.packages.clone(),
        None => lock_packages(inv, args.allow_expired, sink(global)).await?,
    };

    bundle::lock_signatures(inv, &mut new, sink(global)).await?;
    if let Some(kept) = kept {
        new.keep_signatures(kept);
    }
    Ok(new)
}

fn package_inputs(inv: &Inventory) -> Option<Digest> {
    let settings = serde_json::json!([inv.packages, inv.cluster.arch]).to_string();
    (!inv.packages.repository.is_empty()).then(|| Digest::of(settings.as_bytes()))
}

/// Writes the lock, unless it has the pins of `old`.
fn store(inv: &Inventory, new: &mut Lock, old: Option<&Lock>, args: &LockArgs) -> Result<()> {
    new.cluster = Some(inv.cluster.name.clone());
    if let Some(old) = old {
        new.refuse_other_bytes(old, &args.accept_changed)?;
        let package_inputs = old.package_inputs.as_ref().and(new.package_inputs.clone());
        if *old == (Lock { serial: old.serial, cluster: old.cluster.clone(), package_inputs, ..new.clone() }) {
            new.clone_from(old);
        }
        set_aside(old, new, &args.lock)?;
    }

    new.number(old, Utc::now().date_naive());
    if Some(&*new) == old { Ok(()) } else { write_whole(&args.lock, &new.to_toml()?) }
}

/// Keeps a copy of another cluster's lock. Scripts lock several clusters in one directory, so this is no error.
fn set_aside(old: &Lock, new: &Lock, path: &Path) -> Result<()> {
    let Some(cluster) = old.cluster.as_ref().filter(|_| old.cluster != new.cluster) else { return Ok(()) };
    let name: String = cluster.chars().filter(|c| c.is_ascii_alphanumeric() || *c == '-').collect();
    let copy = path.with_extension(format!("{name}-{}.toml", old.serial));

    Document::Lock.refuse_foreign(&copy)?;
    write_whole(&copy, &old.to_toml()?)?;
    eprintln!(
        "warning: {} was the lock of cluster {name}, which is now in {}; give each cluster its own with --lock",
        path.display(),
        copy.display()
    );
    Ok(())
}

/// Prints the images whose use is not certain, each with what names it.
fn list(all: &[Naming]) {
    let beside = |n: &&Naming| !n.named.by.is_certain();
    for Naming { of, named } in all.iter().filter(beside) {
        println!("{} ({}): {of} names it in {named}", named.image, how(named));
    }
}

fn warn(inv: &Inventory, lock: &Lock) -> Result<()> {
    for warning in
        [bundle::chart_warnings(inv, lock)?, bundle::version_warnings(inv, lock)?, bundle::unused_files(inv)].concat()
    {
        eprintln!("warning: {warning}");
    }
    Ok(())
}

async fn relock(inv: &Inventory, args: &LockArgs, global: &Global) -> Result<()> {
    let path = &args.lock;
    let old = Lock::load(path)?;
    let mut new = bundle::relock(inv, &old, &args.update, args.allow_expired, sink(global)).await?;
    if args.update.iter().any(|name| name == "packages") {
        new.package_inputs = package_inputs(inv);
    }
    store(inv, &mut new, Some(&old), args)?;
    let changed = new != old;
    warn(inv, &new)?;
    let (old, new) = (Known::Lock(old), Known::Lock(new));
    let before = bundle::naming(&old);
    let named: Vec<Naming> = bundle::naming(&new).into_iter().filter(|n| !before.contains(n)).collect();
    let diff = bundle::diff(&old, &new);
    if global.format == Format::Json {
        println!("{}", serde_json::to_string_pretty(&diff).context(|| "failed to write the difference".into())?);
    } else if !changed {
        println!("{}: unchanged, upstream has what is locked", path.display());
    } else if diff.is_empty() {
        // The lock changed only in manifests for other architectures, or in the addresses of sources.
        println!("{}: updated; the content of its bundle is the same", path.display());
    } else {
        print!("{}: updated\n{}", path.display(), text(&diff));
    }
    if global.format != Format::Json {
        list(&named);
    }
    Ok(())
}
