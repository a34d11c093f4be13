//! `provision bundle lock`

use std::path::Path;

use chrono::Utc;

use super::diff::text;
use super::inspect::how;
use crate::bundle;
use crate::bundle::{Known, Lock, Naming};
use crate::cli::shared::{Global, sink, write_whole};
use crate::core::error::{Context as _, Result};
use crate::inventory::Inventory;
use crate::report::Format;

/// Creates the lock at `path`. With names in `update`, only their pins change.
pub(super) async fn lock(
    inv: &Inventory,
    path: &Path,
    update: &[String],
    allow_expired: bool,
    global: &Global,
) -> Result<()> {
    eprint!("{}", inv.notes_on_packages());
    if !update.is_empty() {
        return relock(inv, path, update, allow_expired, global).await;
    }
    // A lock that cannot be read counts as lost.
    let old = Lock::load(path).ok();
    let mut made = bundle::lock_after(inv, old.as_ref(), sink(global)).await?;
    made.packages = crate::bundle::os_packages::lock_packages(inv, allow_expired, sink(global)).await?;
    bundle::lock_signatures(inv, &mut made, sink(global)).await?;
    made.number(old.as_ref(), Utc::now().date_naive());
    write_whole(path, &made.to_toml()?)?;
    warn(inv, &made)?;
    let known = Known::Lock(made.clone());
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

/// Prints the images whose use is not certain, each with what names it.
fn list(all: &[Naming]) {
    let beside = |n: &&Naming| !n.named.by.is_certain();
    for Naming { of, named } in all.iter().filter(beside) {
        println!("{} ({}): {of} names it in {named}", named.image, how(named));
    }
}

fn warn(inv: &Inventory, lock: &Lock) -> Result<()> {
    for warning in [bundle::chart_warnings(inv, lock)?, bundle::version_warnings(inv, lock)?].concat() {
        eprintln!("warning: {warning}");
    }
    Ok(())
}

async fn relock(inv: &Inventory, path: &Path, names: &[String], allow_expired: bool, global: &Global) -> Result<()> {
    let old = Lock::load(path)?;
    let mut new = bundle::relock(inv, &old, names, allow_expired, sink(global)).await?;
    new.number(Some(&old), Utc::now().date_naive());
    let changed = new != old;
    if changed {
        write_whole(path, &new.to_toml()?)?;
    }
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
