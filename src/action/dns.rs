//! CoreDNS.

pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::cluster::nodes_probe;
use crate::cluster::state::dns::{dns_probe, is_spread};
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Move a pod of CoreDNS to another node when all its pods run on one node. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SpreadDns {
    /// How long the pods may take to become available, in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for SpreadDns {
    fn title(&self) -> String {
        "spread CoreDNS over the nodes".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![nodes_probe(), dns_probe()]
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        is_spread(answers)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::spread(ctx, host, self, notes).await
    }
}
