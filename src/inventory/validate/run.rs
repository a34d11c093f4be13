//! Runs all rules.

use super::{
    arguments, backup, certificates, chain, charts, cluster, component_files, dns, dual_stack, endpoint, examples,
    firewall, git, hidden, hosts, images, kubelet_keys, kubernetes, network, owned, packages, platform, pools,
    registry, runtime, secrets, security, site, site_files, sources, spans, spread, trust, tuning, upgrade, upstream,
    weak,
};
use crate::inventory::file::tree::Finding;
use crate::inventory::model::Inventory;

/// Returns every problem of `inventory`, in no particular order. `json` is the same inventory as written, without
/// defaults, for rules that apply only to what the user wrote.
pub(crate) fn validate(inventory: &Inventory, json: &serde_json::Value) -> Vec<Finding> {
    let mut found = Vec::new();
    cluster::check(inventory, &mut found);
    arguments::check(inventory, &mut found);
    arguments::check_repeated(inventory, json, &mut found);
    owned::check(inventory, &mut found);
    component_files::check(inventory, &mut found);
    security::check(inventory, &mut found);
    security::check_notify(inventory, &mut found);
    firewall::check(inventory, &mut found);
    weak::check(inventory, &mut found);
    images::check(inventory, &mut found);
    kubernetes::check(inventory, &mut found);
    endpoint::check(inventory, &mut found);
    examples::check(inventory, json, &mut found);
    kubelet_keys::check(json, &mut found);
    network::check(inventory, &mut found);
    dns::check(inventory, &mut found);
    dual_stack::check(inventory, &mut found);
    hosts::check(inventory, &mut found);
    pools::check(inventory, &mut found);
    spread::check(inventory, &mut found);
    tuning::check(inventory, &mut found);
    site::check(inventory, &mut found);
    site_files::check(inventory, &mut found);
    runtime::check(inventory, &mut found);
    sources::check(inventory, &mut found);
    registry::check(inventory, &mut found);
    charts::check(inventory, &mut found);
    git::check(inventory, &mut found);
    packages::check(inventory, &mut found);
    platform::check(inventory, json, &mut found);
    trust::check(inventory, json, &mut found);
    upstream::check(inventory, &mut found);
    upgrade::check(inventory, &mut found);
    backup::check(inventory, &mut found);
    certificates::check(inventory, &mut found);
    chain::check(inventory, &mut found);
    secrets::check(json, &mut found);
    spans::check(json, &mut found);
    // This rule must be the last one, because it skips places where another rule reports an error.
    hidden::check(json, &mut found);
    found
}
