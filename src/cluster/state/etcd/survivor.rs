//! The data that a host has for a recovery of etcd. Pure.

use crate::cluster::state::control_plane::vitals::{Voters, read_voters};
use crate::core::error::Result;
use crate::core::node_paths::RECOVERY_DIR;
use crate::host::{Answer, Probe, Query};

/// The answer to [`Survivor::probe`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survivor {
    /// Whether the host has a database: that of its member, or else the copy of a recovery that has not ended.
    pub has_data: bool,
    /// The revision of that database. `None` when it cannot be read.
    pub revision: Option<u64>,
    /// The members in that database.
    pub voters: Voters,
    /// Whether the host has the copies of the CAs from a recovery that has not ended.
    pub has_copied_keys: bool,
}

impl Survivor {
    #[must_use]
    pub fn probe() -> Probe {
        Query::Survivor.probe(&[RECOVERY_DIR])
    }

    pub fn read(answer: &Answer) -> Result<Self> {
        let fields = answer.fields()?;
        Ok(Self {
            has_data: fields.flag("data")?,
            revision: fields.parsed("revision").ok(),
            voters: read_voters(&fields.optional("members").unwrap_or_default()),
            has_copied_keys: fields.flag("copied_keys")?,
        })
    }
}
