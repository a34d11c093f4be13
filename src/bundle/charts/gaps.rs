//! Checks whether a bundle contains what the inventory's charts and manifests need.
//!
//! The lock records the images of each chart, and a digest of the settings that determine them. While that digest is
//! the same, the recorded images are correct and no program has to run. After a change of the values, the helm of the
//! bundle renders the chart again. So a site can change values without a new bundle. On a machine that cannot run that
//! helm, the result is an error and not a guess.

use std::collections::BTreeSet;

use super::helm::{Helm, HelmRelease};
use crate::bundle::store::manifest::{Addon, Artifact, ArtifactKind, BundleManifest};
use crate::bundle::store::reader::Bundle;
use crate::bundle::store::verification::lacks_image;
use crate::bundle::store::verified_copy::Proven;
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::image::full_name;
use crate::inventory::{Arch, Chart, IgnoredImage, Inventory, RawManifest};

/// The digest of the settings that determine the images of a release, without the content of the chart. `apis` are the
/// APIs of the cluster in addition to those of Kubernetes (`apis_for`).
#[must_use]
pub fn addon_inputs(chart: &Chart, kubernetes: &str, apis: &[String]) -> Digest {
    let all = serde_json::json!([
        chart.name,
        chart.namespace,
        chart.source,
        chart.version,
        chart.values_texts(),
        kubernetes.trim_start_matches('v'),
    ]);
    let all = if apis.is_empty() && !chart.skip_schema_validation {
        all
    } else {
        serde_json::json!([all, apis, chart.skip_schema_validation])
    };
    with_ignored(&all, &chart.ignore_images)
}

/// The APIs that the cluster has when a chart is installed, in addition to those of Kubernetes: those that the
/// inventory lists for the chart, and `before`, those of earlier charts and manifests. Sorted.
pub(super) fn apis_for(chart: &Chart, before: &BTreeSet<String>) -> Vec<String> {
    before.iter().chain(&chart.api_versions).cloned().collect::<BTreeSet<_>>().into_iter().collect()
}

/// The digest of `inputs` and the ignored images. Without ignored images it is the digest of earlier versions, which
/// did not have `ignore_images`.
fn with_ignored(inputs: &serde_json::Value, ignored: &[IgnoredImage]) -> Digest {
    let names: Vec<&str> = ignored.iter().map(IgnoredImage::name).collect();
    let all = if names.is_empty() { inputs.to_string() } else { serde_json::json!([inputs, names]).to_string() };
    Digest::of(all.as_bytes())
}

/// The digest of the settings that determine the images of a manifest.
pub(super) fn manifest_inputs(manifest: &RawManifest) -> Digest {
    let all = serde_json::json!([manifest.name, manifest.path, manifest.url, manifest.sha256]);
    with_ignored(&all, &manifest.ignore_images)
}

/// The APIs that the inventory's manifests define. Manifests are installed before all charts.
pub(super) fn apis_of_manifests(inv: &Inventory, known: &[Addon]) -> BTreeSet<String> {
    let named = |a: &&Addon| a.kind == ArtifactKind::Manifest && inv.manifests.iter().any(|m| m.name == a.name);
    known.iter().filter(named).flat_map(|a| a.apis.iter().cloned()).collect()
}

/// The charts and manifests of a bundle with the images that this inventory needs: charts whose settings changed since
/// the lock are rendered again. Blocks while helm runs.
pub fn known_addons(inv: &Inventory, bundle: &Bundle) -> Result<Vec<Addon>> {
    let mut known = bundle.manifest().addons.clone();
    let mut helm = None;
    let mut before = apis_of_manifests(inv, &known);
    for chart in &inv.charts {
        let apis = apis_for(chart, &before);
        let inputs = addon_inputs(chart, &inv.cluster.version, &apis);
        let Some(addon) = known.iter_mut().find(|a| is_of(a, chart)) else { continue };
        let same_chart = chart.version.as_ref().is_none_or(|v| *v == addon.version);
        if addon.inputs == inputs || !same_chart {
            before.extend(addon.apis.iter().cloned());
            continue;
        }
        let Some(archive) = own_helm(bundle) else { continue };
        let helm = match &helm {
            Some(helm) => helm,
            None => helm.insert(Helm::unpack(proven(bundle, &archive.digest)?.reader())?),
        };
        let packed = helm.keep(&proven(bundle, &addon.digest)?)?;
        let values = chart.values_texts();
        let mut scan = helm.scan(&HelmRelease::of(chart, &packed, &values, &inv.cluster.version, &apis))?;
        let of_chart = |a: &&Artifact| a.kind == ArtifactKind::Chart && a.digest == addon.digest;
        let named = bundle.manifest().artifacts.iter().find(of_chart).map(|a| a.name.as_str()).unwrap_or_default();
        scan.add_known(named, &addon.version, &chart.ignore_images)?;
        (addon.inputs, addon.images, addon.named) = (inputs, scan.images(), scan.named());
        addon.apis = scan.apis.into_iter().collect();
        before.extend(addon.apis.iter().cloned());
    }
    Ok(known)
}

/// The archive of helm for this machine.
fn own_helm(bundle: &Bundle) -> Option<&Artifact> {
    Arch::from_uname(std::env::consts::ARCH)
        .and_then(|arch| bundle.manifest().find(ArtifactKind::Archive, "helm", arch))
}

/// The helm of the bundle.
///
/// Errors: it has none for this machine.
pub(super) fn helm_of(bundle: &Bundle) -> Result<Helm> {
    let archive = own_helm(bundle).ok_or_else(|| {
        Error::invalid("the bundle has no helm for this machine")
            .hint("run the command on a machine of one of the cluster's architectures")
    })?;
    Helm::unpack(proven(bundle, &archive.digest)?.reader())
}

/// Copies a blob and verifies its digest on the way, so that only verified bytes run here.
pub(super) fn proven(bundle: &Bundle, digest: &Digest) -> Result<Proven> {
    Proven::read(bundle.blob(digest)?.reader(), digest, |found| {
        Error::invalid(format!("the blob {digest} of the bundle hashes to {found}"))
            .hint("copy the bundle again from its medium; `provision bundle verify` lists every problem")
    })
}

pub(super) fn is_of(addon: &Addon, chart: &Chart) -> bool {
    addon.kind == ArtifactKind::Chart && addon.name == chart.name && addon.namespace == chart.namespace
}

/// Lists what the inventory's charts and manifests need and the bundle does not contain. `known` is the result of
/// [`known_addons`]. Pure.
#[must_use]
pub fn addon_gaps(inv: &Inventory, manifest: &BundleManifest, known: &[Addon]) -> Vec<String> {
    let mut missing = Vec::new();
    let mut needed: BTreeSet<(String, String)> = BTreeSet::new();
    let mut need = |images: &[String], what: &str| {
        needed.extend(images.iter().map(|i| (full_name(i).unwrap_or_else(|| i.clone()), what.to_owned())));
    };
    let mut before = apis_of_manifests(inv, known);
    for chart in &inv.charts {
        let what = format!("release {}", chart.name);
        need(&chart.images, &what);
        let Some(addon) = known.iter().find(|a| is_of(a, chart)) else {
            missing.push(format!("the chart of {what} in {}", chart.namespace));
            continue;
        };
        let apis = apis_for(chart, &before);
        before.extend(addon.apis.iter().cloned());
        match &chart.version {
            Some(version) if *version != addon.version => {
                missing.push(format!("version {version} of the chart of {what} (it has {})", addon.version));
            }
            _ if addon.inputs != addon_inputs(chart, &inv.cluster.version, &apis) => missing.push(format!(
                "what {what} needs now: its values, source or APIs changed, and there is no helm for this machine"
            )),
            _ => need(&addon.images, &what),
        }
    }
    for wanted in &inv.manifests {
        let what = format!("manifest {}", wanted.name);
        need(&wanted.images, &what);
        let found = known.iter().find(|a| a.kind == ArtifactKind::Manifest && a.name == wanted.name);
        match found {
            Some(addon) if addon.inputs == manifest_inputs(wanted) => need(&addon.images, &what),
            Some(_) => {
                missing.push(format!(
                    "{what} as the inventory names it: its source changed, or the images that it ignores"
                ));
            }
            None => missing.push(what),
        }
    }
    for arch in &inv.cluster.arch {
        let lacking = needed.iter().filter_map(|(image, what)| Some((lacks_image(inv, manifest, image, *arch)?, what)));
        missing.extend(lacking.map(|(lacking, what)| format!("{lacking}, which {what} needs")));
    }
    missing
}

#[cfg(test)]
#[path = "gaps_tests.rs"]
mod tests;
