//! The copies with which a recovery of etcd begins. The steps of a restore follow.

pub(crate) mod execute;

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, snapshot_script};
use super::{Notes, Spec};
use crate::backup::pki_files;
use crate::core::StepNote;
use crate::core::error::Result;
use crate::core::node_paths::RECOVERY_DIR;
use crate::host::Script;

/// Long enough for a slow disk to write 8 GiB, the limit of etcd, and to read them several times.
const TIMEOUT: Duration = Duration::from_secs(1200);

/// Copy the database of the host's member of etcd, whether that runs or not, and verify the copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopyEtcdData {
    /// The path of a snapshot on the host that is copied instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
}

#[async_trait]
impl Spec for CopyEtcdData {
    fn title(&self) -> String {
        format!("copy {} to {RECOVERY_DIR}", self.snapshot.as_deref().unwrap_or("etcd's data"))
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let args = [RECOVERY_DIR, self.snapshot.as_deref().unwrap_or_default()];
        let copied = snapshot_script(ctx, host, Script::CopyEtcdData, &args, TIMEOUT, &self.title()).await;
        let hint = "if the data is damaged, name another member with --from, or restore a backup";

        if copied.map_err(|error| error.hint(hint))?.text().lines().any(|line| line == "log=unread") {
            let warning = "Warning: the write-ahead log of the member was not replayed, so its last writes may be lost";
            notes(StepNote::Text(warning.into()));
        }
        Ok(())
    }
}

/// Copy the CAs and the key for service account tokens of a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopyKeys {}

#[async_trait]
impl Spec for CopyKeys {
    fn title(&self) -> String {
        format!("copy the CAs to {RECOVERY_DIR}")
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let args = [vec![RECOVERY_DIR], pki_files(&ctx.inventory)].concat();
        ctx.script(host, Script::CopyKeys, &args, TIMEOUT, &self.title()).await.map(drop)
    }
}
