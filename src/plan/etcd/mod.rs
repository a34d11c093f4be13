//! The steps that build, back up, restore and maintain etcd. Pure.

pub(super) mod backup;
pub(super) mod defrag;
pub(super) mod external;
pub(super) mod recovery;
pub(super) mod restore;
pub(super) mod takeover;
