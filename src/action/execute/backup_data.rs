//! The data that the steps of a backup, a drill or a restore exchange.

use std::fs::File;
use std::sync::OnceLock;

use tokio::sync::mpsc::Sender;

use crate::backup::{Drilled, Snapshot};
use crate::core::Digest;
use crate::core::version::KubeVersion;

/// A part of a backup. The head comes first.
pub(crate) enum Part {
    Head {
        snapshot: Snapshot,
        /// The version that the cluster runs.
        version: KubeVersion,
        /// The path and the content of each file.
        files: Vec<(String, Vec<u8>)>,
        kubeadm_config: Vec<u8>,
    },
    /// The next bytes of the snapshot.
    Data(Vec<u8>),
}

#[derive(Default)]
pub(crate) struct BackupData {
    /// Receives the parts of a new backup.
    pub(crate) archive: Option<Sender<Part>>,
    /// The snapshot that a step saved on its host.
    pub(crate) saved: OnceLock<Snapshot>,
    /// The snapshot that is sent to a host for a drill.
    pub(crate) to_drill: Option<File>,
    /// The result of the drill.
    pub(crate) drilled: OnceLock<Drilled>,
}

/// What the first member of a restore has decided. All members must start from the same data, with the same revision.
pub(crate) struct Proved {
    /// The snapshot, when it has got the running pods, or has lost its history and the alarm NOSPACE.
    pub(crate) rewritten: Option<Rewritten>,
    /// The revision with which etcd starts. It follows the clock, so it is later than that of each earlier restore.
    pub(crate) revision: i64,
}

pub(crate) struct Rewritten {
    pub(crate) file: File,
    pub(crate) digest: Digest,
}
