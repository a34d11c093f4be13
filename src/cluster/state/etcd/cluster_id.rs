//! The cluster to which the member of etcd on a host belongs. A restore or a recovery creates one with a new id. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::protobuf::field;
use crate::host::{Answer, Probe, Query};
use crate::inventory::{EtcdMode, Inventory};

/// The answer to [`EtcdCluster::probe`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EtcdCluster {
    pub id: u64,
    /// Whether a restore or a recovery on this host has created the cluster with this id.
    pub is_rebuilt: bool,
}

impl EtcdCluster {
    #[must_use]
    pub fn probe(inv: &Inventory) -> Probe {
        Query::EtcdCluster.probe(&[if inv.etcd.mode == EtcdMode::Stacked { "stacked" } else { "unit" }])
    }

    /// `None` when the host has no member, or its id cannot be read.
    #[must_use]
    pub fn read(answer: &Answer) -> Option<Self> {
        let fields = answer.fields().ok()?;
        let of_log = |key: &str| id_in_log(&STANDARD.decode(fields.optional(key)?).ok()?);
        let of_status = || {
            let status: Value = serde_json::from_str(&fields.optional("status")?).ok()?;
            status.pointer("/0/Status/header/cluster_id")?.as_u64()
        };

        let id = of_log("log").or_else(of_status).filter(|id| *id != 0)?;
        Some(Self { id, is_rebuilt: of_log("rebuilt") == Some(id) })
    }
}

/// A file of the log begins with the record of a checksum, and one with `Metadata { NodeID, ClusterID }`. Each record follows
/// 8 bytes whose first has its length, and is padded to a multiple of 8. Source: `server/storage/wal` of etcd.
fn id_in_log(start: &[u8]) -> Option<u64> {
    const FRAME: usize = 8;
    const METADATA: u64 = 1;
    let checksum = usize::from(*start.first()?).next_multiple_of(FRAME);
    let record = &mut start.get(FRAME + checksum + FRAME..)?;

    let (kind, _crc, _length) = (field(record, 0x08)?, field(record, 0x10)?, field(record, 0x1a)?);
    let (_member, cluster) = (field(record, 0x08)?, field(record, 0x10)?);
    (kind == METADATA).then_some(cluster)
}
