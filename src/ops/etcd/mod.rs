//! Backups of etcd, drills with them, their restore, the recovery of a quorum, and the defragmentation.

mod backup;
mod backup_file;
mod defrag;
mod drill;
mod fit;
mod newest;
mod proof;
mod quorum;
mod rebuild;
mod recover;
mod restoration;
mod restore;
mod signer;
mod snapshot;
mod survivors;

pub use backup::{Written, back_up};
pub use backup_file::Opening;
pub use defrag::{Defrag, Defragmented, MemberSizes};
pub use drill::{archive_drill_plan, drill, drill_with, record_drill};
pub use newest::fetch_newest;
pub use proof::{Proved, drill_backup};
pub(super) use quorum::may_vote;
pub use quorum::probe_quorum;
pub use rebuild::Restored;
pub use recover::{Recover, Recovered};
pub use restore::Restore;
pub use signer::{signers, signing_key};
pub use snapshot::{healthy_member, remove_snapshot, snapshot, snapshot_and_keep, snapshot_plan};
