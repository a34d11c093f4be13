//! Snapshots of etcd, drills with them, and the plan of a restore.

mod drill;
mod newest;
mod quorum;
mod restore;
mod signer;
mod snapshot;

pub use drill::{drill, drill_with, record_drill};
pub use newest::fetch_newest;
pub use quorum::look_for_quorum;
pub(super) use quorum::may_vote;
pub use restore::{Restoration, restoration};
pub use signer::signing_key;
pub use snapshot::{healthy_member, remove_snapshot, snapshot_plan, take, take_and_keep};
