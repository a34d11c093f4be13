//! `provision bundle delta`, `merge` and `prune`

use std::path::{Path, PathBuf};

use super::args::OutArg;
use super::pack::output;
use super::pack::print_result;
use crate::bundle;
use crate::cli::shared::{Global, sink};
use crate::core::error::Result;

pub(super) async fn delta(have: &[PathBuf], bundle: &Path, out: &OutArg, global: &Global) -> Result<()> {
    let out = output(out)?;
    let (delta, written) = bundle::delta(have, bundle, &out, sink(global)).await?;
    super::trust::warn_if_refused(&out.place)?;
    print_result(&out, written);
    match delta {
        Some(delta) => {
            println!("omitted: {} blobs, {} MB, which are in:", delta.left_out.len(), delta.bytes() / 1_000_000);
            for base in &delta.bases {
                println!("  {base}");
            }
        }
        None => println!("no blob could be omitted: this is the complete bundle"),
    }
    Ok(())
}

pub(super) async fn merge(bundles: &[PathBuf], out: &OutArg, global: &Global) -> Result<()> {
    let out = output(out)?;
    let (manifest, written) = bundle::merge(bundles, &out, sink(global)).await?;
    print_result(&out, written);
    println!("complete: Kubernetes {}, bundle.json {}", manifest.kubernetes, manifest.digest());
    Ok(())
}

pub(super) fn prune(dir: &Path) -> Result<()> {
    let (count, bytes) = bundle::prune(dir)?;
    println!("{}: {count} blobs removed, {bytes} bytes", dir.display());
    Ok(())
}
