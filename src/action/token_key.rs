//! The rotation of the key that signs the tokens of service accounts. No action contains a key. The plan has these actions
//! only for the hosts that need them.

pub mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::rotation::{RotationPhase, Workloads};
use crate::core::error::Result;

/// Store the new key and the old public key on a control plane. The first one creates the new key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoreTokenKey {}

#[async_trait]
impl Spec for StoreTokenKey {
    fn title(&self) -> String {
        "store the new key of service accounts".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::store(ctx, host).await
    }
}

/// Write the key that signs tokens and the keys whose tokens are accepted, as they are after a phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteTokenKeys {
    /// The phase.
    pub phase: RotationPhase,
}

#[async_trait]
impl Spec for WriteTokenKeys {
    fn title(&self) -> String {
        let title = match self.phase {
            RotationPhase::Trust => "accept tokens of both keys",
            RotationPhase::Switch => "sign tokens with the new key",
            RotationPhase::Drop => "accept only tokens of the new key",
        };
        title.to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::write_keys(ctx, host, self.phase).await
    }
}

/// Replace the tokens in Secrets and restart the pods that may have a token of the old key. Then record it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplaceTokens {
    /// What happens to Secrets and pods outside kube-system.
    pub workloads: Workloads,
}

#[async_trait]
impl Spec for ReplaceTokens {
    fn title(&self) -> String {
        "replace the tokens of the old key".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::replace_tokens(ctx, host, self.workloads, notes).await
    }
}

/// Remove the state of the rotation from a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EndTokenKeyRotation {}

#[async_trait]
impl Spec for EndTokenKeyRotation {
    fn title(&self) -> String {
        "delete the files of the rotation".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::remove(ctx, host).await
    }
}
