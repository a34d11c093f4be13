//! Which bundle a command reads.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::core::error::{Error, Result};
use crate::inventory::expand_home;

/// The bundle of a command that also accepts it without `-b`.
#[derive(Debug, Clone, Args)]
pub struct BundleArg {
    // With `env`, clap would report a conflict between the variable and the positional argument.
    /// The bundle: a directory, a tar, or a volume of a split tar; the path alone works too [default:
    /// PROVISION_BUNDLE, or `bundle` next to the inventory]
    #[arg(short, long, value_name = "PATH")]
    bundle: Option<PathBuf>,
    /// The same without `-b`
    #[arg(value_name = "BUNDLE", hide = true, conflicts_with = "bundle")]
    positional_bundle: Option<PathBuf>,
}

impl BundleArg {
    /// The path of the bundle, for a command with this `-i`.
    pub(in crate::cli) fn path(&self, inventory: Option<&Path>) -> Result<PathBuf> {
        bundle_path(self.bundle.as_deref().or(self.positional_bundle.as_deref()), inventory)
    }
}

/// The bundle that is named, or else the default.
///
/// Errors (`Invalid`): no bundle is named, and the default directory does not exist.
pub(in crate::cli) fn bundle_path(named: Option<&Path>, inventory: Option<&Path>) -> Result<PathBuf> {
    if let Some(named) = named.map(Path::to_owned).or_else(|| path_in("PROVISION_BUNDLE")) {
        return Ok(named);
    }

    let inventory = inventory.map(Path::to_owned).or_else(|| path_in("PROVISION_INVENTORY"));
    let beside = inventory.unwrap_or_default().with_file_name("bundle");
    if beside.is_dir() {
        return Ok(beside);
    }

    let error = Error::invalid(format!("no bundle is named, and there is no directory {}", beside.display()));
    Err(error.hint(
        "name the bundle with -b PATH, or create it there with `provision bundle lock` and `provision bundle build`",
    ))
}

/// The path in an environment variable that is not empty.
pub(in crate::cli) fn path_in(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|path| !path.is_empty()).map(|path| expand_home(Path::new(&path)))
}
