//! Whether the pods that run now can be copied into the snapshot of a rollback. Pure.

use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};
use crate::inventory::Inventory;

pub(crate) const EXACT_HINT: &str =
    "pass --exact to restore only the backup: the pods that it lacks then stop at once, and applications have downtime";

/// What prevents the copy, or makes it unsafe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacle {
    NoEtcd,
    Encrypted,
    /// See <https://github.com/projectcalico/calico/issues/4374>.
    Calico,
    Volumes,
}

impl Obstacle {
    /// The probe, for a host that reaches etcd.
    pub(crate) fn probe(inv: &Inventory) -> Probe {
        Query::RunningPods.probe(&[&key_prefix(inv)])
    }

    /// The first obstacle in the answer to [`Self::probe`].
    pub(crate) fn read(answer: &Answer) -> Result<Option<Self>> {
        let fields = answer.fields()?;
        if !fields.flag("etcd")? {
            return Ok(Some(Self::NoEtcd));
        }

        for (key, obstacle) in [("encrypted", Self::Encrypted), ("calico", Self::Calico), ("volumes", Self::Volumes)] {
            if fields.flag(key)? {
                return Ok(Some(obstacle));
            }
        }
        Ok(None)
    }

    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::NoEtcd => "the host cannot read them from etcd",
            Self::Encrypted => "they are encrypted in etcd",
            Self::Calico => "Calico would forget their addresses, and give them to other pods",
            Self::Volumes => "the backup does not have the present attachments of their volumes",
        }
    }
}

/// The prefix of the cluster's keys in etcd, without a slash at its end.
pub(crate) fn key_prefix(inv: &Inventory) -> String {
    let prefix = inv.apiserver.extra_args.get("etcd-prefix").map_or("registry", |own| own.trim_matches('/'));
    if prefix.is_empty() { String::new() } else { format!("/{prefix}") }
}
