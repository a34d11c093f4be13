//! The rotation of a CA in a running cluster. The plan has these actions only for the hosts that need them, and each one
//! checks itself what it changed.

pub mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, restart_kubelet};
use super::{Notes, Spec};
use crate::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use crate::core::error::Result;

/// Store the old and the new CA with their keys on a control plane. The first one creates the new CA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoreCas {
    /// The CA to replace.
    pub ca: ClusterCa,
}

#[async_trait]
impl Spec for StoreCas {
    fn title(&self) -> String {
        format!("store the old and the new {} CA", self.ca.name())
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::store(ctx, host, self.ca).await
    }
}

/// Check that all control planes are healthy, because they have to serve the cluster while this host changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckControlPlanes {}

#[async_trait]
impl Spec for CheckControlPlanes {
    fn title(&self) -> String {
        "check the other control planes".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::others_are_healthy(ctx, host).await
    }
}

/// Write the CAs that a node trusts, and its certificates, as they are after a phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteTrust {
    /// The CA to replace.
    pub ca: ClusterCa,
    /// The phase.
    pub phase: RotationPhase,
}

#[async_trait]
impl Spec for WriteTrust {
    fn title(&self) -> String {
        let trusted = match self.phase {
            RotationPhase::Trust => "trust both CAs",
            RotationPhase::Switch => "use certificates of the new CA",
            RotationPhase::Drop => "trust only the new CA",
        };
        trusted.to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::write_trust(ctx, host, self.ca, self.phase).await
    }
}

/// Restart the kubelet, and wait until the node and its pods are ready again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestartKubelet {
    /// The control plane that reads the node object.
    pub through: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for RestartKubelet {
    fn title(&self) -> String {
        "restart the kubelet".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        restart_kubelet(ctx, host, &self.through, host, self.timeout_s).await
    }
}

/// Check that a node has completed a phase, and record it there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordPhase {
    /// The CA to replace.
    pub ca: ClusterCa,
    /// The phase.
    pub phase: RotationPhase,
}

#[async_trait]
impl Spec for RecordPhase {
    fn title(&self) -> String {
        format!("record that the phase {} is complete", self.phase.word())
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::record(ctx, host, self.ca, self.phase).await
    }
}

/// Publish the trusted CAs to joining hosts, service accounts and aggregated API servers, and restart pods that are too
/// old to trust them. Then record that the cluster has completed the phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublishCas {
    /// The CA to replace.
    pub ca: ClusterCa,
    /// The phase.
    pub phase: RotationPhase,
    /// What happens to older pods outside kube-system.
    pub workloads: Workloads,
}

#[async_trait]
impl Spec for PublishCas {
    fn title(&self) -> String {
        "publish the CAs to joining hosts and service accounts, and restart older pods".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::publish(ctx, host, self, notes).await
    }
}

/// Remove the state of the rotation from a node, with the key of the old CA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveOldCa {
    /// The CA that was replaced.
    pub ca: ClusterCa,
}

#[async_trait]
impl Spec for RemoveOldCa {
    fn title(&self) -> String {
        format!("delete the old {} CA", self.ca.name())
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::remove(ctx, host, self.ca).await
    }
}
