//! Backups of etcd, and drills with them. The data passes through the [`Context`], because a plan contains no
//! secrets.

pub(crate) mod execute;
pub(crate) mod running;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::Digest;
use crate::core::error::Result;

/// Save a snapshot of etcd on a control plane, and verify it. It is that of the host's own member, if it has one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SaveSnapshot {}

#[async_trait]
impl Spec for SaveSnapshot {
    fn title(&self) -> String {
        "take a snapshot and verify it".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::save(ctx, host).await
    }
}

/// Read the other files that are needed to restore a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReadBackupFiles {}

#[async_trait]
impl Spec for ReadBackupFiles {
    fn title(&self) -> String {
        "read the CAs and kubeadm's configuration".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::read_files(ctx, host).await
    }
}

/// Copy the snapshot that [`SaveSnapshot`] saved into the backup, and verify its digest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FetchSnapshot {}

#[async_trait]
impl Spec for FetchSnapshot {
    fn title(&self) -> String {
        "copy the snapshot off the node".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::copy(ctx, host, notes).await
    }
}

/// Copy the snapshot of a backup to the host, for a drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SendSnapshot {
    /// The path on the host.
    pub path: String,
    /// The size in bytes.
    pub size: u64,
}

#[async_trait]
impl Spec for SendSnapshot {
    fn title(&self) -> String {
        "copy the snapshot to the node".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::upload(ctx, host, self, notes).await
    }
}

/// Restore a snapshot into an etcd that only the drill uses, and read it. The etcd that serves is not used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DrillSnapshot {
    /// The path on the host.
    pub path: String,
    /// The digest that the file must have.
    pub digest: Digest,
}

#[async_trait]
impl Spec for DrillSnapshot {
    fn title(&self) -> String {
        "restore the snapshot and read it".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::drill(ctx, host, self).await
    }
}
