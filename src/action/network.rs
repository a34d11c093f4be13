//! The test of the pod network.

pub(super) mod execute;
pub(super) mod namespace;
pub(super) mod test_pods;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Run a test pod on every node, and send requests between all of them over the pod network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TestPodNetwork {
    /// The image of the test pods.
    pub image: String,
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// Whether to test also that a network policy blocks the requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub policies: bool,
    /// The policy of isolated namespaces. With it, a test pod must reach the API and no other pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<serde_json::Value>,
    /// Whether the test pods also connect to their Service by its name. They always do when the site has its own DNS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dns: bool,
    /// Servers outside the cluster to which the test pods connect, as `HOST:PORT`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outside: Vec<String>,
    /// Whether the test fails when a process in a test pod cannot signal its child. Otherwise the step only notes that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub signals: bool,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for TestPodNetwork {
    fn title(&self) -> String {
        let what = if self.policies { "pod network and policies" } else { "the pod network" };
        format!("test {what} on {} nodes", self.nodes.len())
    }
    fn probes(&self) -> Vec<Probe> {
        vec![namespace::probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        namespace::is_deleted(first)
    }
    // Nothing on the hosts shows that a test succeeded.
    fn is_confirmed(&self) -> bool {
        false
    }
    fn always_runs(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::test(ctx, host, self, notes).await
    }
}
