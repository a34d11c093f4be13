//! Snapshots of etcd, drills with them, and the plan of a restore.

mod drill;
mod newest;
mod quorum;
mod restore;
mod signer;
mod snapshot;

pub use drill::{archive_drill_plan, drill, drill_with, record_drill};
pub use newest::fetch_newest;
pub(super) use quorum::may_vote;
pub use quorum::probe_quorum;
pub use restore::{Restoration, restoration};
pub use signer::signing_key;
pub use snapshot::{healthy_member, remove_snapshot, snapshot, snapshot_and_keep, snapshot_plan};
