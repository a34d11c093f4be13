//! Renders the charts of an inventory with the helm of its bundle.

use super::gaps::{apis_for, apis_of_manifests, helm_of, is_of, known_addons, proven};
use super::helm::HelmRelease;
use super::images::images_in;
use super::pulls::refuse_pulls;
use super::split::as_yaml;
use crate::bundle::store::manifest::{Addon, ArtifactKind};
use crate::bundle::store::reader::Bundle;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::inventory::{Chart, Inventory, RegistryMode};

/// Calls `each` with the name and the YAML documents of every manifest and every release of the inventory, in the order
/// in which they are installed. Charts and manifests that the bundle does not contain are skipped. Blocks while helm
/// runs.
///
/// Errors: a chart does not render; the bundle has no helm for this machine; an error of `each`.
pub(super) fn for_each_rendered(
    inv: &Inventory,
    bundle: &Bundle,
    each: &mut dyn FnMut(&str, &str) -> Result<()>,
) -> Result<()> {
    let known = known_addons(inv, bundle)?;
    for manifest in &inv.manifests {
        let addon = known.iter().find(|a| a.kind == ArtifactKind::Manifest && a.name == manifest.name);
        if let Some(addon) = addon {
            let file = proven(bundle, &addon.digest)?;
            let reading = || format!("failed to read manifest {}", manifest.name);
            let bytes = limits::read_from(file.reader(), 0, limits::MANIFEST).context(reading)?;
            let text = crate::core::text::decode(bytes).context(reading)?;
            each(&format!("manifest {}", manifest.name), &as_yaml(&text))?;
        }
    }
    for_each_release(inv, bundle, &known, None, &mut |chart, yaml| each(&format!("release {}", chart.name), yaml))
}

/// One error for each manifest and release with pods that cannot pull their images. The values and `[registry]` may have
/// changed since the lock. Blocks while helm runs.
///
/// Errors: as [`for_each_rendered`].
pub fn failing_pulls(inv: &Inventory, bundle: &Bundle) -> Result<Vec<Error>> {
    let mut found = Vec::new();
    if inv.registry.mode != RegistryMode::Preload {
        return Ok(found);
    }
    let manifests = inv.manifests.iter().map(|m| (format!("manifest {}", m.name), &m.ignore_images));
    let all: Vec<_> =
        manifests.chain(inv.charts.iter().map(|c| (format!("release {}", c.name), &c.ignore_images))).collect();
    for_each_rendered(inv, bundle, &mut |what, yaml| {
        let ignored: Vec<_> = all.iter().filter(|one| one.0 == what).flat_map(|one| one.1.clone()).collect();
        found.extend(refuse_pulls(inv, what, &images_in(yaml, &ignored)?.pulls).err());
        Ok(())
    })?;
    Ok(found)
}

/// Like [`for_each_rendered`], for the releases. With `upgraded`, only those that it selects are rendered, as upgrades.
pub(super) fn for_each_release(
    inv: &Inventory,
    bundle: &Bundle,
    known: &[Addon],
    upgraded: Option<&dyn Fn(&Chart) -> bool>,
    each: &mut dyn FnMut(&Chart, &str) -> Result<()>,
) -> Result<()> {
    let mut before = apis_of_manifests(inv, known);
    let helm = if inv.charts.is_empty() { None } else { Some(helm_of(bundle)?) };
    for (chart, helm) in inv.charts.iter().zip(helm.iter().cycle()) {
        let Some(addon) = known.iter().find(|addon| is_of(addon, chart)) else { continue };
        let apis = apis_for(chart, &before);
        before.extend(addon.apis.iter().cloned());
        if upgraded.is_some_and(|is_selected| !is_selected(chart)) {
            continue;
        }
        let packed = helm.keep(&proven(bundle, &addon.digest)?)?;
        let values = chart.values_texts();
        let release = HelmRelease::of(chart, &packed, &values, &inv.cluster.version, &apis);
        let upgrade = if upgraded.is_some() { helm.upgrade(&release)? } else { None };
        let yaml = upgrade.map_or_else(|| helm.template(&release, false), Ok)?;
        each(chart, &yaml)?;
    }
    Ok(())
}
