//! Charts, manifests, and the components of the platform with their catalogue.

mod alternatives;
pub(super) mod catalog;
pub(super) mod catalog_line;
pub(super) mod charts;
pub(super) mod checks;
pub(super) mod conflicts;
pub(super) mod declared;
pub(super) mod layers;
mod needed_packages;
pub(super) mod objects_chart;
pub(super) mod placeholders;
pub(super) mod platform;
pub(super) mod platform_charts;
mod secret_files;
mod variant;
