//! Opens the inventory and the bundle.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::args::{Global, Inputs};
use super::bundle::bundle_path;
use super::trust::{OTHER_INVENTORY, TrustArgs};
use crate::bundle::{Bundle, addon_gaps, changed_sources, closure, known_addons, missing_steps};
use crate::cli::bundle::trust::{signed_by, trusted};
use crate::core::error::{Error, Result};
use crate::inventory;
use crate::inventory::{Inventory, Node, skipped_lines};
use crate::ops::{Content, Hosts, Need, skip_absent};
use crate::report::streams::print_diagnostics;

/// Loads an inventory and prints its warnings to stderr.
pub(in crate::cli) fn load(path: &Path) -> Result<Inventory> {
    let loaded = inventory::load(path)?;
    if !loaded.warnings.is_empty() {
        let text = inventory::render_for_stderr(&path.display().to_string(), &loaded.text, &loaded.warnings);
        print_diagnostics(&format!("{text}\n"));
    }
    Ok(loaded.inventory)
}

/// Connects to these hosts for a command that only reads. The workers that are skipped are named on stderr.
pub(in crate::cli) async fn reached(inv: &mut Inventory, nodes: &[Node], global: &Global) -> Result<Hosts> {
    let hosts = global.env(inv).connect_fleet(inv, nodes, Need::Needed).await?;
    skip_absent(inv, &hosts, |_| Need::Needed);
    skipped_lines(inv.selection.skipped()).iter().for_each(|line| eprintln!("skipped: {line}"));
    Ok(hosts)
}

/// The path of the bundle: the argument, or the directory `bundle` next to the inventory.
pub(in crate::cli) fn bundle_of(inputs: &Inputs) -> Result<PathBuf> {
    bundle_path(inputs.bundle.as_deref(), Some(&inputs.inventory.inventory))
}

/// Opens a bundle, and checks its signatures and that it contains everything that the inventory needs, before any host
/// is contacted.
pub(in crate::cli) fn open_bundle(path: &Path, inv: &Inventory) -> Result<Bundle> {
    let bundle = Bundle::open(path)?;
    trusted(&bundle, path, inv)?;
    closed(&bundle, path, inv)?;
    Ok(bundle)
}

/// Opens a bundle whose content leaves it for a registry or a server.
///
/// Errors (`Invalid`): it is not valid for the inventory or the keys, or there are neither and no consent.
pub(in crate::cli) fn open_to_publish(path: &Path, trust: &TrustArgs) -> Result<Bundle> {
    let bundle = Bundle::open(path)?;
    if let Some(inventory) = trust.inventory() {
        let inv = load(&inventory)?;
        trusted(&bundle, path, &inv)?;
        closed(&bundle, path, &inv).map_err(|error| error.hint(OTHER_INVENTORY))?;
    } else if !trust.keys.is_empty() {
        signed_by(&bundle, &trust.keys)?;
    } else if !trust.allow_unsigned {
        return Err(Error::invalid(format!("nothing says who must have signed the bundle {}", path.display()))
            .hint("name the inventory with -i FILE, or the public key of a signer with --key FILE")
            .hint("to publish it without a check of its signatures, pass --allow-unsigned"));
    }
    Ok(bundle)
}

/// Checks that a bundle contains everything that the inventory needs.
pub(in crate::cli) fn closed(bundle: &Bundle, path: &Path, inv: &Inventory) -> Result<()> {
    for source in changed_sources(inv, bundle.manifest()) {
        eprintln!(
            "warning: {source} differs from its copy in the bundle, which is the one that is installed; run `provision bundle lock --keep` and build again"
        );
    }

    let mut missing = closure(inv, bundle.manifest());
    missing.extend(missing_steps(inv, bundle.manifest()));
    missing.extend(addon_gaps(inv, bundle.manifest(), &known_addons(inv, bundle)?));
    refuse_lacking(path, &missing)
}

/// Returns an error that lists what the bundle at `path` lacks, if it lacks anything.
pub(in crate::cli) fn refuse_lacking(path: &Path, missing: &[String]) -> Result<()> {
    if missing.is_empty() {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the bundle {} lacks what the inventory specifies:\n  {}",
        path.display(),
        missing.join("\n  ")
    ))
    .hint("create a bundle with this inventory: `provision bundle lock --keep`, then `provision bundle build`"))
}

/// Opens the bundle of these arguments for an operation.
pub(in crate::cli) fn content(inputs: &Inputs, inv: &Inventory) -> Result<Arc<dyn Content>> {
    Ok(Arc::new(open_bundle(&bundle_of(inputs)?, inv)?))
}

#[cfg(test)]
mod tests {
    use super::super::InventoryArg;
    use super::*;

    #[test]
    fn bundle_defaults_to_the_bundle_directory_beside_the_inventory() {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let inventory = InventoryArg { inventory: dir.path().join("inventory.toml") };
        let beside = dir.path().join("bundle");
        let mut inputs = Inputs { inventory, bundle: None };
        let error = bundle_of(&inputs).err().map(|e| (e.kind().exit_code(), e.report())).unwrap_or_default();
        assert!(error.0 == 3 && error.1.contains(&beside.display().to_string()), "{error:?}");
        assert!(error.1.contains("-b PATH"), "{error:?}");
        std::fs::create_dir(&beside).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(bundle_of(&inputs).ok(), Some(beside));
        inputs.bundle = Some("other.tar".into());
        assert_eq!(bundle_of(&inputs).ok(), Some("other.tar".into()));
        // The inventory is in the working directory.
        let inputs = Inputs { inventory: InventoryArg { inventory: "inventory.toml".into() }, bundle: None };
        let said = bundle_of(&inputs).err().map(|e| e.to_string()).unwrap_or_default();
        assert!(said.ends_with("there is no directory bundle"), "{said}");
    }
}
