//! The reboot of a host.

mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::error::Result;
use crate::core::node_paths::REBOOT_DUE;
use crate::host::{Answer, Probe};

/// Reboot the host, and wait until it answers again. Only a reboot removes its file [`REBOOT_DUE`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reboot {
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for Reboot {
    fn title(&self) -> String {
        "reboot the host".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(REBOOT_DUE.into())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        *first == Answer::Absent
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::reboot(ctx, host, self, notes).await
    }
}
