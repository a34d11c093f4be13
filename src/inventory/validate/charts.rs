//! Validates `[tools]`, `[[charts]]` and `[[manifests]]`.

use std::collections::BTreeSet;
use std::path::Path as FilePath;

use super::syntax::{is_base_url, is_chart_name, is_dns_label, is_release};
use crate::core::image::full_name;
use crate::inventory::addons::objects_chart::KUBE_SYSTEM;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::{Chart, ChartFrom, IgnoredImage, RawManifest, is_api_version};

/// helm's limit for the name of a release, so that names derived from it fit into 63 characters.
const MAX_RELEASE: usize = 53;
/// The first version of helm that labels its releases.
const OLDEST_HELM: (u32, u32) = (3, 13);
/// The first version of helm with `--skip-schema-validation` (<https://github.com/helm/helm/releases/tag/v3.16.0>).
const SKIPS_SCHEMA: (u32, u32) = (3, 16);

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let helm = inventory.tools.helm_version.as_deref();
    if helm.is_some_and(|v| !is_release(v) || minor(v) < OLDEST_HELM) {
        found.push(Finding::error(
            at(["tools", "helm_version"]),
            format!("\"{}\" is not a version of helm that can be used", shown(helm.unwrap_or_default())),
            "write it like \"4.2.3\", without a `v`; 3.13.0 is the oldest",
        ));
    }
    let mut names = BTreeSet::new();
    for (index, chart) in inventory.charts.iter().enumerate() {
        let path = under(&at(["charts"]), index);
        if !names.insert((&chart.namespace, &chart.name)) {
            found.push(twice(&path, &format!("release \"{}\" in this namespace", shown(&chart.name))));
        }
        check_chart(chart, &path, found);
        rendering(chart, &path, helm, found);
    }
    let mut names = BTreeSet::new();
    for (index, manifest) in inventory.manifests.iter().enumerate() {
        let path = under(&at(["manifests"]), index);
        if !names.insert(&manifest.name) {
            found.push(twice(&path, &format!("manifest \"{}\"", shown(&manifest.name))));
        }
        check_manifest(manifest, &path, found);
        if let Some(namespace) = &manifest.namespace {
            name(&under(&path, "namespace"), namespace, 63, found);
        }
    }
}

/// The major and minor version.
fn minor(version: &str) -> (u32, u32) {
    let mut parts = version.split('.').map(|p| p.parse::<u32>().unwrap_or(0));
    (parts.next().unwrap_or(0), parts.next().unwrap_or(0))
}

pub(super) fn twice(path: &Path, what: &str) -> Finding {
    Finding::error(under(path, "name"), format!("there is a second {what}"), "rename or remove one of the two")
}

pub(super) fn check_chart(chart: &Chart, path: &Path, found: &mut Vec<Finding>) {
    name(&under(path, "name"), &chart.name, MAX_RELEASE, found);
    name(&under(path, "namespace"), &chart.namespace, 63, found);
    let source = under(path, "source");
    let form = chart.source.form();
    match form {
        None => found.push(Finding::error(
            source.clone(),
            "a chart needs exactly one source",
            "write { repo = \"https://...\", chart = \"NAME\" }, { oci = \"oci://REGISTRY/PATH/NAME\" } or { path = \
             \"charts/NAME\" }",
        )),
        Some(ChartFrom::Repo { url, chart }) => {
            if !is_base_url(url) {
                found.push(Finding::error(
                    under(&source, "repo"),
                    format!("\"{}\" is not a base URL", shown(url)),
                    "write it like \"https://charts.example/stable\", without /index.yaml",
                ));
            }
            if !is_chart_name(chart) {
                found.push(Finding::error(
                    under(&source, "chart"),
                    format!("\"{}\" is not the name of a chart", shown(chart)),
                    "name it as the repository's index does, like \"ingress-nginx\"",
                ));
            }
        }
        Some(ChartFrom::Oci(reference)) => {
            let named = full_name(reference).is_some_and(|f| f.strip_suffix(":latest") == Some(reference));
            if !named {
                found.push(Finding::error(
                    under(&source, "oci"),
                    format!("\"oci://{}\" is not the place of a chart", shown(reference)),
                    "write registry, path and name without a tag, like \"oci://ghcr.io/org/charts/NAME\"; the tag is \
                     `version`",
                ));
            }
        }
        Some(ChartFrom::Path(_)) => {}
    }
    let exact = |v: &str| {
        v.starts_with(|c: char| c.is_ascii_alphanumeric())
            && v.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'+'))
    };
    match &chart.version {
        None if !matches!(form, None | Some(ChartFrom::Path(_))) => found.push(Finding::error(
            source,
            "the version of this chart is missing",
            "add version = \"...\" to the chart: the exact one, as provision does not choose it",
        )),
        Some(version) if !exact(version) => found.push(Finding::error(
            under(path, "version"),
            format!("\"{}\" is not an exact version", shown(version)),
            "write the one version, like \"1.2.3\"; ranges are not supported",
        )),
        _ => {}
    }
    if chart.timeout_s == 0 {
        found.push(Finding::error(
            under(path, "timeout_s"),
            "a timeout of 0 seconds always fails",
            "allow some seconds",
        ));
    }
    if chart.pod_security.is_some() && chart.namespace == KUBE_SYSTEM {
        found.push(Finding::error(
            under(path, "pod_security"),
            "kube-system has pods of Kubernetes that a standard would refuse",
            "remove it, or install the chart in a namespace of its own",
        ));
    }
    ignored(&under(path, "ignore_images"), &chart.ignore_images, found);
}

fn check_manifest(manifest: &RawManifest, path: &Path, found: &mut Vec<Finding>) {
    name(&under(path, "name"), &manifest.name, 63, found);
    match (&manifest.path, &manifest.url) {
        (Some(_), None) => {}
        (None, Some(url)) if is_base_url(url) => {}
        (None, Some(url)) => found.push(Finding::error(
            under(path, "url"),
            format!("\"{}\" is not a URL of a file", shown(url)),
            "write it like \"https://example.com/release/v1/objects.yaml\"",
        )),
        (None, None) | (Some(_), Some(_)) => found.push(Finding::error(
            under(path, "name"),
            "a manifest needs either `path` or `url`",
            "add path = \"FILE\" (beside the inventory) or url = \"https://...\"",
        )),
    }
    let hex = |s: &str| s.len() == 64 && s.bytes().all(|b| b.is_ascii_hexdigit());
    if manifest.sha256.as_deref().is_some_and(|s| !hex(s)) {
        found.push(Finding::error(under(path, "sha256"), "this is not a sha256", "write its 64 hexadecimal digits"));
    }
    ignored(&under(path, "ignore_images"), &manifest.ignore_images, found);
}

pub(super) fn name(path: &Path, name: &str, most: usize, found: &mut Vec<Finding>) {
    if !is_dns_label(name) || name.len() > most {
        found.push(Finding::error(
            path.clone(),
            format!("\"{}\" is not a DNS label of at most {most} characters", shown(name)),
            "use lower-case letters, digits and dashes, like \"ingress\"",
        ));
    }
}

fn ignored(path: &Path, ignored: &[IgnoredImage], found: &mut Vec<Finding>) {
    for (index, entry) in ignored.iter().enumerate() {
        let path = under(path, index);
        if entry.name().trim().is_empty() {
            let help = "write the value of the object's field `image`, or remove it";
            found.push(Finding::error(path.clone(), "this names no image", help));
        }
        if entry.reason().is_some_and(|reason| reason.trim().is_empty()) {
            let help = "write why nothing runs the image, or the image alone as a string";
            found.push(Finding::error(under(&path, "reason"), "this gives no reason", help));
        }
    }
}

/// Validates settings that are passed on to helm when it renders and installs the chart.
fn rendering(chart: &Chart, path: &Path, helm: Option<&str>, found: &mut Vec<Finding>) {
    for (index, api) in chart.api_versions.iter().enumerate().filter(|(_, api)| !is_api_version(api)) {
        found.push(Finding::error(
            under(&under(path, "api_versions"), index),
            format!("\"{}\" is not the version of an API", shown(api)),
            "write it like \"monitoring.coreos.com/v1\" or \"monitoring.coreos.com/v1/ServiceMonitor\"",
        ));
    }
    if chart.skip_schema_validation && helm.is_some_and(|v| minor(v) < SKIPS_SCHEMA) {
        found.push(Finding::error(
            under(path, "skip_schema_validation"),
            format!("helm {} cannot skip the schema of values", shown(helm.unwrap_or_default())),
            "set tools.helm_version to \"3.16.0\" or newer, or remove it: the default can",
        ));
    }
}

/// Reports files that the inventory names but that do not exist. `there` returns whether a file, relative to the
/// inventory, exists. Missing values are errors, because every command needs them. Missing charts and manifests are
/// warnings, because only the creation of a bundle needs them.
pub(crate) fn missing_files(inventory: &Inventory, there: &dyn Fn(&FilePath) -> bool) -> Vec<Finding> {
    let mut found = Vec::new();
    let gone = |file: &FilePath| format!("there is no {} beside the inventory", shown(&file.display().to_string()));
    for (index, chart) in inventory.charts.iter().enumerate() {
        let path = under(&at(["charts"]), index);
        for (nth, file) in chart.values_files.iter().enumerate().filter(|(_, f)| !there(f)) {
            let path = under(&under(&path, "values_files"), nth);
            found.push(Finding::error(path, gone(file), "put the file there, and copy it together with the inventory"));
        }
        if let Some(file) = chart.source.path.as_deref().filter(|f| !there(f)) {
            let path = under(&under(&path, "source"), "path");
            found.push(Finding::warning(path, gone(file), "`bundle lock` and `bundle build` need it"));
        }
    }
    for (index, manifest) in inventory.manifests.iter().enumerate() {
        if let Some(file) = manifest.path.as_deref().filter(|f| !there(f)) {
            let path = under(&under(&at(["manifests"]), index), "path");
            found.push(Finding::warning(path, gone(file), "`bundle lock` and `bundle build` need it"));
        }
    }
    found
}
