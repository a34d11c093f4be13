//! `provision support-bundle`: evidence from a cluster, without its secrets, in one archive.

mod aliases;
mod archive;
mod clean;
mod collect;
mod item;
mod known;
mod listings;
mod objects;
mod pairs;
mod secrets;
mod sources;
mod values;

pub use aliases::Aliases;
pub use archive::{Archive, Index};
pub use clean::clean;
pub use collect::{Evidence, Scope, collect, connector};
pub use item::State;
