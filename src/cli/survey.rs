//! Connects to the hosts and creates plans, for all commands that need them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt as _;

use super::args::Global;
use super::args_common::Inputs;
use super::bundle_trust::trusted;
use crate::bundle::{Bundle, addon_gaps, closure, known_addons};
use crate::cluster::facts::Patience;
use crate::core::error::{Error, Result};
use crate::host::Connector;
use crate::host::ssh::{SshConnector, SshOptions};
use crate::inventory;
use crate::inventory::{Inventory, Node};
use crate::ops;
use crate::ops::{Hosts, Probing};
use crate::plan::Plan;

/// How long provision waits until a `kubeadm upgrade` of an earlier run has ended.
const UPGRADE_ENDS: Duration = Duration::from_secs(300);

/// How long provision repeats the probes when the API server answered before and is now too busy.
const API_ANSWERS: Duration = Duration::from_secs(30);

/// Loads an inventory and prints its warnings to stderr.
pub(super) fn load(path: &Path) -> Result<Inventory> {
    let loaded = inventory::load(path)?;
    if !loaded.warnings.is_empty() {
        // This text has colours, which the macro of this module would escape. It comes only from the operator's own
        // file.
        std::eprintln!("{}", inventory::render_for_stderr(&path.display().to_string(), &loaded.text, &loaded.warnings));
    }
    Ok(loaded.inventory)
}

/// The path of the bundle: the argument, or the directory `bundle` next to the inventory.
pub(super) fn bundle_of(inputs: &Inputs) -> Result<PathBuf> {
    if let Some(named) = &inputs.bundle {
        return Ok(named.clone());
    }
    let beside = inputs.inventory.inventory.with_file_name("bundle");
    if beside.is_dir() {
        return Ok(beside);
    }
    let error = Error::invalid(format!("no bundle is named, and there is no directory {}", beside.display()));
    Err(error.hint(
        "name the bundle with -b PATH, or create it there with `provision bundle lock` and `provision bundle build`",
    ))
}

/// Opens a bundle, and checks its signatures and that it contains everything that the inventory needs, before any host
/// is contacted.
pub(super) fn open_bundle(path: &Path, inv: &Inventory) -> Result<Bundle> {
    let bundle = Bundle::open(path)?;
    trusted(&bundle, path, inv)?;
    closed(&bundle, path, inv)?;
    Ok(bundle)
}

/// Opens a bundle. With an inventory, the bundle must be valid for it.
pub(super) fn open_for(path: &Path, inventory: Option<&Path>) -> Result<Bundle> {
    inventory.map_or_else(|| Bundle::open(path), |inventory| open_bundle(path, &load(inventory)?))
}

/// Checks that a bundle contains everything that the inventory needs.
pub(super) fn closed(bundle: &Bundle, path: &Path, inv: &Inventory) -> Result<()> {
    let mut missing = closure(inv, bundle.manifest());
    missing.extend(addon_gaps(inv, bundle.manifest(), &known_addons(inv, bundle)?));
    if missing.is_empty() {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the bundle {} lacks what the inventory specifies:\n  {}",
        path.display(),
        missing.join("\n  ")
    ))
    .hint("create a bundle with this inventory: `provision bundle lock`, then `provision bundle build`"))
}

/// Connects to all these nodes in parallel. The error lists every node that cannot be reached.
pub(super) async fn connect(nodes: &[Node], global: &Global) -> Result<Hosts> {
    let (hosts, mut errors) = connect_some(nodes, global).await;
    match errors.len() {
        0 => Ok(hosts),
        1 => Err(errors.remove(0)),
        n => {
            errors.sort_by(|a, b| a.host().cmp(&b.host()));
            let all = errors.iter().map(|e| format!("\n  {}", e.in_short())).collect::<String>();
            let mut error = Error::new(errors[0].kind(), format!("{n} of {} hosts cannot be used:{all}", nodes.len()));
            let mut seen = std::collections::BTreeSet::new();
            for hint in errors.iter().flat_map(Error::hints).filter(|hint| seen.insert(*hint)) {
                let hosts: Vec<&str> =
                    errors.iter().filter(|e| e.hints().contains(hint)).filter_map(Error::host).collect();
                error =
                    error.hint(if hosts.len() == n { hint.clone() } else { format!("{}: {hint}", hosts.join(", ")) });
            }
            Err(error)
        }
    }
}

/// Connects to the nodes that can be reached, and returns the errors of the others.
pub(super) async fn connect_some(nodes: &[Node], global: &Global) -> (Hosts, Vec<Error>) {
    let mut options = SshOptions::default();
    if let Some(path) = &global.known_hosts {
        options.known_hosts.clone_from(path);
    }
    let connector = SshConnector::new(options);
    let connecting = nodes.iter().map(|node| {
        let connector = &connector;
        async move { (node.name.clone(), connector.connect(node).await) }
    });
    let results: Vec<_> = futures::stream::iter(connecting).buffer_unordered(global.concurrency.max(1)).collect().await;
    let (mut hosts, mut errors) = (Hosts::new(), Vec::new());
    for (name, result) in results {
        match result {
            Ok(host) => {
                hosts.insert(name, host);
            }
            Err(error) => errors.push(error),
        }
    }
    (hosts, errors)
}

/// How all commands probe the hosts.
pub(super) fn probing(global: &Global) -> Probing {
    Probing { concurrency: global.concurrency, patience: Patience { upgrade: UPGRADE_ENDS, answer: API_ANSWERS } }
}

/// Probes all hosts and creates a plan. Prints to stderr when an API server has to be waited for.
pub(super) async fn survey(inv: &Inventory, bundle: &Bundle, hosts: &Hosts, global: &Global) -> Result<Plan> {
    ops::survey(inv, bundle.manifest(), hosts, probing(global), |reason| eprintln!("{reason}")).await
}

#[cfg(test)]
mod tests {
    use super::super::args_common::InventoryArg;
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
