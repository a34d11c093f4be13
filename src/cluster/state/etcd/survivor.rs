//! The data that a host has for a recovery of etcd. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::protobuf::field;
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
    /// When the cluster last changed that database, in seconds since the epoch.
    pub changed_s: Option<i64>,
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
        let renewed = fields.optional("renewed").and_then(|text| renewal_time(&text));
        Ok(Self {
            has_data: fields.flag("data")?,
            revision: fields.parsed("revision").ok(),
            changed_s: fields.parsed("written").ok().into_iter().chain(renewed).min(),
            voters: read_voters(&fields.optional("members").unwrap_or_default()),
            has_copied_keys: fields.flag("copied_keys")?,
        })
    }

    /// Whether nothing was ever stored in the database, as in that of a member which started on a new disk.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.revision.is_some_and(|revision| revision <= 1)
    }
}

/// Reads the start of the field `renewTime` of a Lease object, in base64.
fn renewal_time(text: &str) -> Option<i64> {
    let bytes = STANDARD.decode(text).ok()?;
    let rest = &mut bytes.as_slice();

    let (_length, seconds) = (field(rest, 0x22)?, field(rest, 0x08)?);
    i64::try_from(seconds).ok()
}
