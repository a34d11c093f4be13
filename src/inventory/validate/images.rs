//! Validates the names of images.

use crate::core::image::full_name;
use crate::inventory::model::Inventory;
use crate::inventory::redact::shown;
use crate::inventory::tree::{Finding, Path, at, under};

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let endpoint = &inventory.endpoint;
    for (path, image) in [
        (at(["endpoint", "image"]), endpoint.image.as_deref()),
        (at(["endpoint", "keepalived_image"]), endpoint.keepalived_image.as_deref()),
        (at(["verify", "image"]), Some(inventory.verify.image.as_str())),
    ] {
        if let Some(image) = image {
            one(path, image, found);
        }
    }
    for (index, chart) in inventory.charts.iter().enumerate() {
        all(&under(&under(&at(["charts"]), index), "images"), &chart.images, found);
    }
    for (index, manifest) in inventory.manifests.iter().enumerate() {
        all(&under(&under(&at(["manifests"]), index), "images"), &manifest.images, found);
    }
}

pub(super) fn all(path: &Path, images: &[String], found: &mut Vec<Finding>) {
    for (index, image) in images.iter().enumerate() {
        one(under(path, index), image, found);
    }
}

fn one(path: Path, image: &str, found: &mut Vec<Finding>) {
    if full_name(image).is_none() {
        found.push(Finding::error(
            path,
            format!("\"{}\" is not the name of an image", shown(image)),
            "write it as in a pod, like \"quay.io/org/name:v1.2.3\"",
        ));
    }
}
