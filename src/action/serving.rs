//! The serving certificates of kubelets, when the CA of the cluster signs them.

pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::{Kubelet, Serving, serving_probes};
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Approve the requests of kubelets for serving certificates that match the inventory, and wait until each kubelet
/// serves with a certificate of the cluster's CA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApproveServing {
    /// The kubelets, with what each may request.
    pub kubelets: Vec<Kubelet>,
    /// The control plane that reads and approves the requests.
    pub through: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for ApproveServing {
    fn title(&self) -> String {
        "approve serving certificates of kubelets".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        serving_probes(&self.kubelets)
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        Serving::read(answers, &self.kubelets).is_some_and(|found| found.is_complete())
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        /// How many nodes the reason of the step lists.
        const NAMED: usize = 5;
        let problems = Serving::read(answers, &self.kubelets)?.problems();
        let names: Vec<&str> = problems.keys().take(NAMED).map(String::as_str).collect();
        let more = if problems.len() > NAMED { ", ..." } else { "" };
        (!names.is_empty()).then(|| names.join(", ") + more)
    }
    fn through(&self) -> Option<&str> {
        Some(&self.through)
    }
    async fn execute(&self, ctx: &Context, _: &str, notes: Notes<'_>) -> Result<()> {
        execute::approve(ctx, self, notes).await
    }
}
