//! Charts and raw manifests: locks them with their images, and adds them to a bundle.

mod apis;
mod build;
mod changes;
mod directory;
mod egress;
mod gaps;
mod helm;
mod ignored;
mod images;
mod keys;
mod local;
mod lock;
mod needs;
mod objects;
mod pack;
mod possible;
mod private;
mod pulls;
mod rendered;
mod repo;
mod requests;
mod table;
mod why;
mod yaml;

pub(super) use build::{add_addons, addons};
pub use changes::{ByRelease, differences_of, release_changes};
pub use directory::unused_files;
pub use egress::{Outside, egress};
pub use gaps::{addon_gaps, addon_inputs, known_addons};
pub use ignored::ignored_files;
pub use local::{changed_sources, keep_local};
pub(super) use lock::{Selection, lock_addons};
pub use rendered::failing_pulls;
pub(crate) use repo::listed_versions;
pub use requests::{Copies, Pods, Resources, Toleration, quantity, requests, thousandths};
pub use why::{Naming, Why, chart_warnings, naming, why};
