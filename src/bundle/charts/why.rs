//! Lists which releases and manifests refer to an image, as a lock or a bundle records it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::lock::{of_chart, of_manifest};
use super::table::{Known as Covered, known};
use crate::bundle::documents::diff::tagged;
use crate::bundle::lock::file::Lock;
use crate::bundle::store::listing::Known;
use crate::bundle::store::manifest::{Addon, ArtifactKind, BundleManifest, NamedBy, NamedImage};
use crate::core::error::{Error, Result};
use crate::core::image::full_name;
use crate::core::nearest::nearest;
use crate::inventory::{IgnoredImage, Inventory};

/// A reference to an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Naming {
    /// The release or manifest that contains the reference, as text for people.
    pub of: String,
    /// The kind and place of the reference, and the reason when the inventory dismisses it.
    #[serde(flatten)]
    pub named: NamedImage,
}

/// An image and all references to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Why {
    /// Its full name.
    pub image: String,
    /// Whether the lock or bundle contains the image.
    pub held: bool,
    /// The references; empty for an image that only the cluster itself needs.
    pub named: Vec<Naming>,
}

/// All references to images that a lock or bundle records for its charts and manifests.
#[must_use]
pub fn naming(known: &Known) -> Vec<Naming> {
    let each = |of: String, named: &[NamedImage]| {
        named.iter().map(|named| Naming { of: of.clone(), named: named.clone() }).collect::<Vec<_>>()
    };
    let of_bundle = |m: &BundleManifest| -> Vec<Naming> {
        m.addons.iter().flat_map(|addon| each(of_addon(addon, m), &addon.named)).collect()
    };
    match known {
        Known::Lock(lock) => {
            let charts = lock.charts.iter().flat_map(|c| each(of_chart(c), &c.named));
            charts.chain(lock.manifests.iter().flat_map(|m| each(of_manifest(m), &m.named))).collect()
        }
        Known::Manifest(manifest) => of_bundle(manifest),
        Known::Bundle(bundle) => of_bundle(bundle.manifest()),
    }
}

fn of_addon(addon: &Addon, manifest: &BundleManifest) -> String {
    if addon.kind != ArtifactKind::Chart {
        return format!("manifest {}", addon.name);
    }
    let chart = manifest.artifacts.iter().find(|a| a.kind == ArtifactKind::Chart && a.digest == addon.digest);
    let chart = chart.map_or("?", |a| a.name.as_str());
    format!("release {} (chart {chart} {}) in {}", addon.name, addon.version, addon.namespace)
}

/// The references to an image. `image` is its full name, the name without its tag, or the end of its path.
///
/// Errors (`Invalid`): the lock or bundle has neither the image nor a reference to it.
pub fn why(known: &Known, image: &str) -> Result<Vec<Why>> {
    let held: BTreeSet<String> = match known {
        Known::Lock(lock) => lock.images.iter().map(|i| i.name.clone()).collect(),
        Known::Manifest(manifest) => images_of(manifest),
        Known::Bundle(bundle) => images_of(bundle.manifest()),
    };
    let mut all: BTreeMap<String, Vec<Naming>> = held.iter().map(|image| (image.clone(), Vec::new())).collect();
    for naming in naming(known) {
        all.entry(naming.named.image.clone()).or_default().push(naming);
    }
    let full = full_name(image);
    let ends = |name: &str| name == image || name.ends_with(&format!("/{image}"));
    let is = |name: &str| {
        ends(name) || Some(name) == full.as_deref() || tagged(name).is_some_and(|(untagged, _)| ends(untagged))
    };
    let names: Vec<String> = all.keys().cloned().collect();
    let found: Vec<Why> = all
        .into_iter()
        .filter(|(name, _)| is(name))
        .map(|(image, named)| Why { held: held.contains(&image), image, named })
        .collect();
    if found.is_empty() {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let hint = match nearest(image, &names) {
            Some(near) => format!("did you mean `{near}`?"),
            None => "`provision bundle inspect BUNDLE` lists the images".into(),
        };
        return Err(
            Error::invalid(format!("the bundle has no image `{image}`, and no chart or manifest names it")).hint(hint)
        );
    }
    Ok(found)
}

fn images_of(manifest: &BundleManifest) -> BTreeSet<String> {
    manifest.artifacts.iter().filter(|a| a.kind == ArtifactKind::Image).map(|a| a.name.clone()).collect()
}

/// Warnings for a new lock: charts in versions for which `bundles/charts.toml` has no images, and entries of
/// `ignore_images` that match nothing.
pub fn chart_warnings(inv: &Inventory, lock: &Lock) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    let mut unused = |ignored: &[IgnoredImage], named: &[NamedImage], what: String| {
        let dismissed = |i: &&IgnoredImage| named.iter().any(|n| n.by == NamedBy::Dismissed && i.is(&n.image));
        for entry in ignored.iter().filter(|i| !dismissed(i)) {
            warnings.push(format!("{what} names no image `{}` that its ignore_images dismisses", entry.name()));
        }
    };
    for chart in &inv.charts {
        let locked = lock.charts.iter().find(|c| c.name == chart.name && c.namespace == chart.namespace);
        let Some(locked) = locked else { continue };
        unused(&chart.ignore_images, &locked.named, of_chart(locked));
    }
    for manifest in &inv.manifests {
        let Some(locked) = lock.manifests.iter().find(|m| m.name == manifest.name) else { continue };
        unused(&manifest.ignore_images, &locked.named, of_manifest(locked));
    }
    for chart in inv.charts.iter().filter(|c| c.images.is_empty()) {
        let locked = lock.charts.iter().find(|c| c.name == chart.name && c.namespace == chart.namespace);
        let Some(locked) = locked else { continue };
        if let Covered::Others(versions) = known(&locked.chart, &locked.version)? {
            warnings.push(format!(
                "the operator of {} starts images that no object names, and they are not known for this version of the chart \
                 (known: {}): name them with `images = [...]`",
                of_chart(locked),
                if versions.is_empty() { "none".into() } else { versions.join(", ") }
            ));
        }
    }
    Ok(warnings)
}
