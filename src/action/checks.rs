//! The checks of a component.

mod execute;
mod objects;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::Digest;
use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};
use crate::inventory::ComponentCheck;

/// How a note begins when a check passes without a part of what it shows.
pub const UNCHECKED: &str = "not checked";

/// Check that a component does its job. The step runs on a control plane, and records a pass at the newest revisions of
/// the component's releases. So the checks are due after each change of a release, until they have passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckComponent {
    /// The name of the component.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
    /// The names of its releases.
    pub releases: Vec<String>,
    pub checks: Vec<ComponentCheck>,
    /// The image of the test pods.
    pub image: String,
    /// The timeout of each check in seconds.
    pub timeout_s: u64,
}

impl CheckComponent {
    /// The arguments of the scripts that read and write the record: the namespace, the releases and the record.
    fn record(&self) -> [String; 3] {
        let checks = serde_json::json!(self.checks).to_string();
        [self.namespace.clone(), self.releases.join(","), Digest::of(checks.as_bytes()).short().to_owned()]
    }
}

#[async_trait]
impl Spec for CheckComponent {
    fn title(&self) -> String {
        format!("check that {} works", self.name)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::Checked.probe(&self.record().each_ref().map(String::as_str))]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(|said| said.trim() == "passed")
    }
    fn always_runs(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::all(ctx, host, self, notes).await
    }
}
