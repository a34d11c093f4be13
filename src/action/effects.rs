//! The check that a node works.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, cluster};
use super::{Notes, Spec};
use crate::cluster::state::network::effects::{Effect, effects_probe, faults};
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Wait until the network and the runtime of a node have the effects that its settings must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckNode {
    /// What must hold.
    pub effects: Vec<Effect>,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for CheckNode {
    fn title(&self) -> String {
        "check routes, Services and runtime".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![effects_probe(&self.effects)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        faults(&self.effects, Some(first)).is_empty()
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        // A host that joins is not probed.
        let answer = answers.first().filter(|answer| **answer != Answer::Absent)?;
        Some(faults(&self.effects, Some(answer)).join("; ")).filter(|all| !all.is_empty())
    }
    fn last_seen(&self, answers: &[Answer]) -> Option<String> {
        self.difference(answers)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        cluster::wait(ctx, host, self, "the node does not work", self.timeout_s, notes).await.map_err(|e| {
            e.hint(
                "`journalctl -u provision-pod-routes`, `ip rule` and `nft list ruleset` on the host show what \
                 interferes; `verify.skip` omits a check that your network forbids",
            )
        })
    }
}
