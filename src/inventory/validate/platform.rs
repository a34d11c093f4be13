//! Validates `[platform]`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::charts::check_chart;
use super::images;
use super::syntax::is_dns_label;
use super::syntax::{is_label_key, is_label_value};
use crate::core::version::Release;
use crate::inventory::Chart;
use crate::inventory::addons::layers::{class, marked, single};
use crate::inventory::addons::platform::Placed;
use crate::inventory::addons::platform_charts::{charts_of, platform_charts};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::network::pod_network::CniPlugin;

/// Rules for the components of one layer. Each problem is reported once, at the later component.
fn check_neighbours(placed: Placed<'_>, path: &Path, found: &mut Vec<Finding>) {
    let Placed { layer, index, component, components } = placed;
    let before = components.get(..index).unwrap_or_default();
    if before.iter().any(|other| other.name() == component.name()) {
        let message = format!("`{layer}` has {} twice", shown(component.name()));
        found.push(Finding::error(path.clone(), message, "remove one of the two"));
    } else if let (Some(why), Some(first)) = (single(layer), before.first()) {
        let message = format!("`{layer}` has two components: {} and {}", shown(first.name()), shown(component.name()));
        found.push(Finding::error(path.clone(), message, format!("remove one of the two: {why}")));
    }
    if let Some(class) = class(layer)
        && marked(component) == Some(true)
        && before.iter().any(|other| marked(other) == Some(true))
    {
        let message = format!("`{layer}` has two default components");
        let help = format!("remove `default` from one of the two: a cluster has one default {class}");
        found.push(Finding::error(under(path, "default"), message, help));
    }
}

/// A component may need another layer, which the inventory may also install with its own charts and manifests.
fn check_needs(inventory: &Inventory, placed: Placed<'_>, path: &Path, found: &mut Vec<Finding>) {
    if !inventory.charts.is_empty() || !inventory.manifests.is_empty() {
        return;
    }
    let entry = inventory.platform.entry(placed.component.name());
    for need in entry.into_iter().flat_map(|entry| &entry.needs) {
        if !inventory.platform.components().any(|other| other.layer == need) {
            let message = format!("{} needs `{need}`, which [platform] does not have", shown(placed.component.name()));
            let help = format!("add `{need}` to [platform], or install it with [[charts]]");
            found.push(Finding::warning(path.clone(), message, help));
        }
    }
}

/// Warns of a Kubernetes that is newer than a component supports. The range of a later minor version of the chart is unknown.
fn beyond_its_range(inventory: &Inventory, chart: &Chart, path: &Path) -> Option<Finding> {
    let series = |version: &str| version.parse::<Release>().ok().map(|release| (release.major(), release.minor()));
    let entry = inventory.platform.entry(&chart.name)?;
    let version = chart.version.as_deref()?;
    let last = entry.kubernetes_until?;
    let minor = inventory.cluster.version.parsed().ok()?.minor;
    if minor <= last || series(version)? > series(&entry.version)? {
        return None;
    }

    let message =
        format!("upstream supports {} {} up to Kubernetes 1.{last}, not 1.{minor}", entry.name, shown(version));
    let help =
        "set the `version` of a chart that supports this cluster, or try the combination on a test cluster first";
    Some(Finding::warning(path.clone(), message, help))
}

/// Rules for a component are in [`charts_of`], which needs them too.
pub(super) fn check(inventory: &Inventory, json: &Value, found: &mut Vec<Finding>) {
    let platform = &inventory.platform;
    super::conflicts::check(inventory, found);
    super::image_patterns::check(inventory, found);
    let mut releases = BTreeMap::new();
    for placed in platform.components() {
        let Placed { layer, index, .. } = placed;
        let path = under(&at(["platform", layer]), index);
        let (charts, problems) = charts_of(inventory, placed).map_or_else(|all| (Vec::new(), all), |c| (c, Vec::new()));
        let name = placed.component.name();
        for chart in charts {
            if chart.name == name {
                check_chart(&chart, &path, found);
                found.extend(beyond_its_range(inventory, &chart, &path));
                images::all(&under(&path, "images"), &chart.images, found);
            }
            let message = format!("two components have the release \"{}\"", shown(&chart.name));
            if releases.insert((chart.namespace, chart.name), name).is_some_and(|other| other != name) {
                found.push(Finding::error(path.clone(), message, "rename one of the two in your catalogue"));
            }
        }
        for wrong in problems {
            // A component that is only a name has no table with keys.
            let key = wrong.key.filter(|key| json.pointer(&format!("/platform/{layer}/{index}/{key}")).is_some());
            let path = key.map_or_else(|| path.clone(), |key| under(&path, key));
            found.push(Finding::error(path, wrong.message, wrong.help));
        }
        check_neighbours(placed, &path, found);
        check_needs(inventory, placed, &path, found);
    }
    let installed = platform_charts(inventory);
    for (index, own) in inventory.charts.iter().enumerate() {
        if installed.iter().any(|chart| (&chart.namespace, &chart.name) == (&own.namespace, &own.name)) {
            found.push(Finding::error(
                under(&under(&at(["charts"]), index), "name"),
                format!("[platform] installs release \"{}\" too", shown(&own.name)),
                "remove or rename one of the two; [platform] accepts `version` and `values` as a chart does",
            ));
        }
    }
    if platform.cni.is_some() && json.pointer("/cni/plugin").is_some_and(|plugin| plugin != "none") {
        found.push(Finding::error(
            at(["cni", "plugin"]),
            "the cluster has two pod networks",
            "remove it: `platform.cni` installs the pod network",
        ));
    }
    for (key, value) in &inventory.verify.labels {
        if !is_label_key(key) || !is_label_value(value) || key == "app" {
            found.push(Finding::error(
                at(["verify", "labels", key]),
                "the test pods cannot have this label",
                "write a label like owner = \"platform\"; the checks set the label `app` themselves",
            ));
        }
    }
    for (index, name) in inventory.verify.skip_components.iter().enumerate() {
        if platform.components().all(|placed| placed.component.name() != name) {
            let (path, message) = (
                under(&at(["verify", "skip_components"]), index),
                format!("[platform] has no component \"{}\"", shown(name)),
            );
            found.push(Finding::error(path, message, "use the name of a component, or remove it"));
        }
    }
    for (index, namespace) in platform.isolated_namespaces.iter().enumerate() {
        let path = under(&at(["platform", "isolated_namespaces"]), index);
        if !is_dns_label(namespace) {
            let message = format!("\"{}\" is not a namespace", shown(namespace));
            found.push(Finding::error(path, message, "use lower-case letters, digits and dashes, like \"shop\""));
        } else if let Some(network) = without_policies(inventory) {
            found.push(Finding::error(
                path,
                format!("the pod network \"{network}\" does not enforce network policies"),
                "set platform.cni = \"cilium\", or cni.plugin = \"none\" and install a pod network that enforces them",
            ));
        }
    }
}

/// The name of the pod network, when it is known not to enforce network policies.
fn without_policies(inventory: &Inventory) -> Option<&str> {
    if inventory.platform.cni.is_none() {
        return (inventory.cni.plugin == CniPlugin::Bridge).then_some("bridge");
    }
    inventory.platform.pod_network().filter(|entry| !entry.network_policies).map(|entry| entry.name.as_str())
}
