//! A lab with the versions, the settings and the platform of a site, which uses the site's signed bundle.
//!
//! Its inventory gets only the keys that `decisions` lists. The site's inventory is never loaded as other commands load
//! it, because that reads its secret files and resolves the names of its hosts.

mod addresses;
mod changes;
mod cluster;
mod decisions;
mod derive;
#[cfg(test)]
mod derive_tests;
mod draft;
mod filter;
mod hosts;
mod platform;
mod settings;
mod site;
mod stand_ins;
mod up;

pub use changes::Change;
pub use up::{Rehearsal, RehearsalOptions};
