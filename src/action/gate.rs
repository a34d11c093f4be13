//! The health gate after a wave of upgraded workers.

pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::control_plane::cluster::nodes_probe;
use crate::cluster::state::upgrade::are_through;
use crate::core::error::Result;
use crate::host::{Answer, Probe};
use crate::inventory;

/// Wait until a wave of workers is healthy and the gates of the inventory pass. Otherwise all nodes of the wave are
/// rolled back to their previous version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gate {
    /// The names of the node objects of the wave.
    pub nodes: Vec<String>,
    /// The version to which the nodes were upgraded.
    pub version: String,
    /// How long all checks must pass without a failure, in seconds.
    pub soak_s: u64,
    /// How long it may take until all checks pass, in seconds.
    pub timeout_s: u64,
    /// The gates of the inventory.
    pub gates: Vec<inventory::Gate>,
}

#[async_trait]
impl Spec for Gate {
    fn title(&self) -> String {
        format!("wait for {} to stay healthy for {} s", self.nodes.join(", "), self.soak_s)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![nodes_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        are_through(first, &self.nodes)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::pass(ctx, host, self, notes).await
    }
}

/// Wait until nodes are healthy and the gates of the inventory pass. Nothing is rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitGates {
    /// The names of the node objects.
    pub nodes: Vec<String>,
    /// How long all checks must pass without a failure, in seconds.
    pub soak_s: u64,
    /// How long it may take until all checks pass, in seconds.
    pub timeout_s: u64,
    /// The gates of the inventory.
    pub gates: Vec<inventory::Gate>,
}

impl WaitGates {
    /// The wait for these nodes with the settings of `[upgrade]`.
    #[must_use]
    pub fn of(nodes: Vec<String>, upgrade: &inventory::Upgrade) -> Self {
        Self { nodes, soak_s: upgrade.soak_s, timeout_s: upgrade.gate_timeout_s, gates: upgrade.gates.clone() }
    }
}

#[async_trait]
impl Spec for WaitGates {
    fn title(&self) -> String {
        format!("wait for {} to stay healthy for {} s", self.nodes.join(", "), self.soak_s)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let hint = "no further node was changed; the next run continues with them, so repair the cause first";
        execute::soak(ctx, host, self, None, notes).await.map_err(|e| e.hint(hint))
    }
}
