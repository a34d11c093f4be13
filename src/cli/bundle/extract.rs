//! `provision bundle extract`

use std::path::Path;

use super::trust::trusted;
use crate::bundle::{self, Bundle};
use crate::cli::shared::{Inputs, bundle_of, load};
use crate::core::error::{Error, Result};
use crate::report::streams::path_field;

/// The user will run the program, so the bundle needs the signatures that `apply` requires.
pub(super) fn extract(name: &str, inputs: &Inputs, out: Option<&Path>) -> Result<()> {
    let out = out.unwrap_or(Path::new(name));
    if out.symlink_metadata().is_ok() {
        return Err(Error::refused(format!("{} already exists", out.display()))
            .hint("remove it, or name another file with --out"));
    }

    let path = bundle_of(inputs)?;
    let bundle = Bundle::open(&path)?;
    trusted(&bundle, &path, &load(&inputs.inventory.inventory)?)?;
    bundle::extract(&bundle, name, out)?;

    path_field("file", out);
    println!("wrote {}", out.display());
    Ok(())
}
