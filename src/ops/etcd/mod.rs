//! Backups of etcd, drills with them, their restore, the recovery of a quorum, and the defragmentation.

mod backup;
mod defrag;
mod drill;
mod fit;
mod quorum;
mod rebuild;
mod recovery;
mod restore;

pub(super) use backup::before_upgrade::{back_up_before_upgrade, rollback_warning};
pub use backup::file::Opening;
pub use backup::newest::fetch_newest;
pub use backup::signer::{signers, signing_key};
pub use backup::snapshot::{healthy_member, remove_snapshot, snapshot, snapshot_and_keep, snapshot_plan};
pub use backup::{Written, back_up};
pub use defrag::{Defrag, Defragmented, MemberSizes};
pub use drill::command::{Proved, drill_backup};
pub use drill::{archive_drill_plan, drill, drill_with, record_drill};
pub(super) use quorum::may_vote;
pub use quorum::probe_quorum;
pub use rebuild::Restored;
pub use recovery::{Recover, Recovered};
pub use restore::{Restore, RestoreOptions};
