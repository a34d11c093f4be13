//! Warns of settings that are valid alone, and known not to work together.

use crate::inventory::addons::platform_charts::platform_charts;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::model::Inventory;
use crate::inventory::security::Profile;
use crate::inventory::{CatalogEntry, Conflict, PULL_POLICY, PULL_POLICY_FROM, PULL_POLICY_KNOWN_FROM, RegistryMode};

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    oidc_arguments(inventory, found);
    tokens_with_mirror_of_nodes(inventory, found);
    preloaded_beside_registry(inventory, found);
    pull_policy_too_early(inventory, found);

    for chart in platform_charts(inventory) {
        let Some(entry) = inventory.platform.entry(&chart.name) else { continue };
        for Conflict { at, message, remedy, .. } in inventory.conflicts(&chart, None, &[]) {
            let key = at.unwrap_or_else(|| format!("platform.{}", entry.layer));
            found.push(Finding::warning(key.split('.').map(str::to_owned).collect(), message, remedy));
        }
    }
}

/// The API server refuses these arguments beside the file that limits anonymous requests.
fn oidc_arguments(inventory: &Inventory, found: &mut Vec<Finding>) {
    let argument = inventory.apiserver.extra_args.keys().find(|name| name.starts_with("oidc-"));
    if let Some(name) =
        argument.filter(|_| inventory.security.profile == Profile::Hardened && inventory.security.oidc.is_none())
    {
        found.push(Finding::warning(
            at(["apiserver", "extra_args", name]),
            "with this argument, the profile cannot limit anonymous requests",
            "move the settings of the identity provider to [security.oidc]",
        ));
    }
}

/// containerd answers the challenge of any mirror with the login that it has from the kubelet.
fn tokens_with_mirror_of_nodes(inventory: &Inventory, found: &mut Vec<Finding>) {
    let mirror = inventory.platform.entries().find(|entry| entry.mirror_port.is_some());
    if let Some(mirror) = mirror.filter(|_| inventory.registry.tokens) {
        found.push(Finding::warning(
            at(["registry", "tokens"]),
            format!("containerd sends the login of the registry to {} too, if that mirror requests one", mirror.name),
            "use an account that can only pull, or remove the component",
        ));
    }
}

/// Only the hosts show whether the cluster was installed with the default policy, which avoids this.
fn preloaded_beside_registry(inventory: &Inventory, found: &mut Vec<Finding>) {
    let is_registry = |entry: &CatalogEntry| entry.layer == "registry" && entry.mirror_port.is_none();
    let has_registry = !inventory.runtime.registries.is_empty() || inventory.platform.entries().any(is_registry);

    if has_registry && inventory.registry.mode == RegistryMode::Preload && inventory.leaves_pull_policy_open() {
        found.push(Finding::warning(
            at(["cluster", "version"]),
            "a node cannot start a preloaded image after a pod has pulled the same image by another name, unless its \
             kubelet has the policy of new clusters",
            format!(
                "once all nodes run 1.35 or later, set {PULL_POLICY} = \"NeverVerify\" in [kubelet.config]; every pod \
                 can then use the private images on its node"
            ),
        ));
    }
}

fn pull_policy_too_early(inventory: &Inventory, found: &mut Vec<Finding>) {
    let Ok(version) = inventory.cluster.version.parsed() else { return };
    if (PULL_POLICY_KNOWN_FROM..PULL_POLICY_FROM).contains(&version.minor) && inventory.sets_pull_policy_without_gate()
    {
        found.push(Finding::error(
            at(["kubelet", "config", PULL_POLICY]),
            format!("the kubelet of {version} does not start with this setting"),
            format!("remove it until all nodes run 1.{PULL_POLICY_FROM}"),
        ));
    }
}
