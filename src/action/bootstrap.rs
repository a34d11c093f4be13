//! The repair of a kubelet that has lost its client certificate and its key.

use std::time::Duration;

use async_trait::async_trait;
use secrecy::ExposeSecret as _;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::join::execute::{create_token, delete_token};
use super::{Notes, Spec};
use crate::cluster::state::{local_state_probe, node_state};
use crate::core::error::Result;
use crate::host::{Answer, Command, Probe, Script};

/// The script reads the lease of the kubelet 60 times, for at most 6 s each.
const TIMEOUT: Duration = Duration::from_secs(400);

/// Restart the kubelet with a bootstrap token, with which it requests a certificate. Its pods keep running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BootstrapKubelet {
    /// The control plane that creates the token.
    pub through: String,
}

#[async_trait]
impl Spec for BootstrapKubelet {
    fn title(&self) -> String {
        "restart the kubelet with a new certificate".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![local_state_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        node_state(first).is_ok_and(|state| !state.lost_certificate)
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let token = create_token(ctx, &self.through).await?;
        let command = Command::script(Script::BootstrapKubelet, &[host]).stdin(format!("{}\n", token.expose_secret()));
        let result = ctx.must(host, command.timeout(TIMEOUT), &self.title()).await;
        delete_token(ctx, &self.through, &token).await;

        result.map(drop).map_err(|error| {
            error.hint("`kubectl get csr` shows whether its request was approved; then run apply again")
        })
    }
}
