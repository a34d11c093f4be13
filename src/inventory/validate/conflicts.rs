//! Warns of settings that are valid alone, and known not to work together.

use serde_json::{Value, json};

use crate::core::version::Release;
use crate::inventory::addons::platform_charts::platform_charts;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::model::Inventory;
use crate::inventory::security::Profile;
use crate::inventory::ssh_config::matches;
use crate::inventory::{Chart, RegistryMode};

/// The default of Velero's chart.
const VELERO_REPOSITORY: &str = "docker.io/velero/velero";

/// The setting of the kubelet that says which images on its node it pulls again, to check the login of a pod.
const PULL_VERIFICATION: &str = "imagePullCredentialsVerificationPolicy";

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    oidc_arguments(inventory, found);
    tokens_with_mirror_of_nodes(inventory, found);
    preloaded_beside_registry(inventory, found);
    unsigned_images(inventory, found);
    for chart in platform_charts(inventory) {
        match chart.name.as_str() {
            // Files of values are not read yet, and may have the remedy.
            "calico" if chart.values_files.is_empty() => calico(inventory, &chart, found),
            "kyverno" if kyverno_settings(inventory)["cel"] != true => kyverno(&chart, found),
            "velero" => restore_under_policies(inventory, &chart, found),
            _ => {}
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

/// The kubelet records a pull by the id of the image. It then pulls that image under each other name too, which fails
/// for a name of upstream.
fn preloaded_beside_registry(inventory: &Inventory, found: &mut Vec<Finding>) {
    let kubelet = json!(inventory.kubelet.config);
    let is_decided =
        !kubelet[PULL_VERIFICATION].is_null() || kubelet["featureGates"]["KubeletEnsureSecretPulledImages"] == false;
    let records_pulls = inventory.cluster.version.parsed().is_ok_and(|version| version.minor >= 35);
    let has_registry =
        !inventory.runtime.registries.is_empty() || inventory.platform.entries().any(|entry| entry.name == "harbor");

    if records_pulls && has_registry && !is_decided && inventory.registry.mode == RegistryMode::Preload {
        found.push(Finding::warning(
            at(["cluster", "version"]),
            "a node cannot start a preloaded image after a pod has pulled the same image by another name",
            format!(
                "once all nodes run 1.35 or later, set {PULL_VERIFICATION} = \"NeverVerify\" in [kubelet.config]; \
                 every pod can then use the private images on its node"
            ),
        ));
    }
}

fn calico(inventory: &Inventory, chart: &Chart, found: &mut Vec<Finding>) {
    let values = json!(chart.values);
    let dataplane = &values["installation"]["calicoNetwork"]["linuxDataplane"];

    if inventory.kubeadm.skips_kube_proxy() {
        if dataplane != "BPF" {
            found.push(Finding::warning(
                at(["kubeadm", "skip_phases"]),
                "without kube-proxy, the operator of Calico cannot reach the API",
                "keep kube-proxy, or set kubernetesServiceEndpoint and installation.calicoNetwork.linuxDataplane = \"BPF\" \
                 in the `values` of Calico",
            ));
        }
    } else if inventory.kube_proxy.config.get("mode").is_some_and(|mode| mode == "nftables") && dataplane.is_null() {
        found.push(Finding::warning(
            at(["kube_proxy", "config", "mode"]),
            "kube-proxy uses nftables, and Calico uses iptables",
            "set installation.calicoNetwork.linuxDataplane = \"Nftables\" in the `values` of Calico",
        ));
    }
}

/// See <https://github.com/kyverno/kyverno/issues/17535>.
fn kyverno(chart: &Chart, found: &mut Vec<Finding>) {
    let version = chart.version.as_ref().and_then(|version| version.parse::<Release>().ok());
    if version >= Some(Release::new(3, 10, 0)) {
        found.push(Finding::warning(
            at(["platform", "policy"]),
            "this version of Kyverno does not run the policies of the component, which are of kyverno.io/v1",
            "set cel = true, or use a chart before 3.10.0",
        ));
    }
}

/// The table of Kyverno in `[platform]`, or null without that component.
pub(super) fn kyverno_settings(inventory: &Inventory) -> Value {
    let kyverno = inventory.platform.components().find(|placed| placed.component.name() == "kyverno");
    json!(kyverno.map(|placed| placed.component))
}

/// Kyverno admits an image that no pattern of `signed_images` matches.
fn unsigned_images(inventory: &Inventory, found: &mut Vec<Finding>) {
    let settings = kyverno_settings(inventory);
    let Some(signed) = settings["signed_images"].as_array().filter(|_| settings["signer"].is_string()) else {
        return;
    };
    let allowed = settings["allowed_images"].as_str().unwrap_or("*");
    let allows_all = allowed.split('|').any(|pattern| pattern.trim() == "*");

    if signed.is_empty() {
        found.push(Finding::warning(
            at(["platform", "policy"]),
            "`signed_images` is empty, so all images run without a signature",
            "list the registries of the site, or remove the setting",
        ));
    } else if !signed.contains(&json!("*")) && allows_all {
        found.push(Finding::warning(
            at(["platform", "policy"]),
            "images that `signed_images` does not match run without a signature",
            "refuse them with `allowed_images`",
        ));
    }
}

/// Velero adds a container with its own image to each pod whose volumes it restores. Backups succeed without that.
fn restore_under_policies(inventory: &Inventory, velero: &Chart, found: &mut Vec<Finding>) {
    let settings = kyverno_settings(inventory);
    let values = json!(velero.values);
    let repository = values["image"]["repository"].as_str().unwrap_or(VELERO_REPOSITORY);

    if settings["allowed_images"].as_str().is_some_and(|patterns| !covers(patterns.split('|'), repository)) {
        found.push(Finding::warning(
            at(["platform", "policy"]),
            format!("Velero cannot restore volumes: `allowed_images` refuses its helper, {repository}"),
            format!("add \" | {repository}:*\" to `allowed_images`"),
        ));
    }

    // The site can sign its own copy of the image.
    let is_unsigned = settings["signer"].is_string() && repository == VELERO_REPOSITORY;
    let signed = settings["signed_images"].as_array();
    if is_unsigned && signed.is_none_or(|patterns| covers(patterns.iter().filter_map(Value::as_str), repository)) {
        found.push(Finding::warning(
            at(["platform", "policy"]),
            format!("Velero cannot restore volumes: `signer` refuses its helper, {repository}"),
            "list only the registries of the site in `signed_images`, and refuse other images with `allowed_images`",
        ));
    }
}

/// Whether one of Kyverno's patterns matches tags of the repository. Only the chart knows the tag that runs.
fn covers<'a>(patterns: impl Iterator<Item = &'a str>, repository: &str) -> bool {
    let before_tag = format!("{repository}:");
    patterns.map(str::trim).any(|pattern| pattern.starts_with(&before_tag) || matches(pattern, &before_tag))
}
