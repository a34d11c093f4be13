//! What the cluster needs while workers are skipped.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::execute::daemon_set::rollout;
use super::{Notes, Spec, drain};
use crate::cluster::state::control_plane::cluster::nodes_probe;
use crate::cluster::state::upgrade::is_cordoned;
use crate::core::error::Result;
use crate::core::ranges::compress;
use crate::host::{Answer, Probe, Query};

/// Cordon nodes that miss an upgrade, so that they get no pods when they return without the new images. Their own upgrade
/// uncordons them. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HoldNodes {
    /// The names of the node objects.
    pub nodes: Vec<String>,
    /// The version to which they will be upgraded.
    pub version: String,
}

#[async_trait]
impl Spec for HoldNodes {
    fn title(&self) -> String {
        format!("cordon the skipped {}", compress(self.nodes.iter().map(String::as_str)))
    }
    fn probes(&self) -> Vec<Probe> {
        vec![nodes_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        self.nodes.iter().all(|node| is_cordoned(first, node, &self.version))
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        for node in &self.nodes {
            drain::execute::cordon(ctx, host, node, &self.version).await?;
        }
        Ok(())
    }
}

/// Complete the rollout of a DaemonSet of kube-system. Its controller stops at a node that is down, and then the step
/// replaces the old pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RollOut {
    /// The name of the DaemonSet.
    pub name: String,
    /// The nodes whose pods do not count, besides those that are not Ready.
    pub skipped: Vec<String>,
    /// How long one pod may take, in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for RollOut {
    fn title(&self) -> String {
        format!("replace the old pods of {}", self.name)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::OldPods.probe(&["kube-system", &self.name, &self.skipped.join(" ")])]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(|pods| pods.ends_with("end\n") && !pods.lines().any(|line| line.starts_with("old ")))
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let command = rollout("kube-system", &self.name, &self.skipped.join(" "), self.timeout_s);
        let hint = "`kubectl -n kube-system get pods -o wide` shows the pod that does not start; then run apply again";
        ctx.must(host, command, &self.title()).await.map(drop).map_err(|e| e.hint(hint))
    }
}
