//! The virtual address of the API on a control plane that leaves or restarts.

pub(crate) mod handover;

use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::error::Result;
use crate::host::Script;

/// The script waits for the pod to end, and for another control plane to take the address.
const TIMEOUT: Duration = Duration::from_secs(240);

/// Remove the pod of keepalived or kube-vip, and delete the virtual address from the host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseAddress {
    /// The virtual address.
    pub address: IpAddr,
}

#[async_trait]
impl Spec for ReleaseAddress {
    fn title(&self) -> String {
        format!("release the virtual address {}", self.address)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        handover::hand_over(ctx, host, notes).await?;

        let address = self.address.to_string();
        ctx.script(host, Script::ReleaseAddress, &[&address, host], TIMEOUT, &self.title()).await.map(drop)
    }
}

/// Deletes the virtual address from a host whose containers were killed. Only a pod that ends in order does that itself.
pub(super) async fn delete_after_kill(ctx: &Context, host: &str) -> Result<()> {
    let Some(address) = ctx.inventory.virtual_address() else { return Ok(()) };
    ctx.script(host, Script::ReleaseAddress, &[&address.to_string()], TIMEOUT, "delete the virtual address")
        .await
        .map(drop)
}
