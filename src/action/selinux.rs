//! The mode of SELinux, and the labels of installed programs.

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::error::Result;
use crate::core::node_paths::SELINUX_BEFORE;
use crate::host::{Answer, Probe, Query, Script};
use crate::inventory::SelinuxMode;

const TIMEOUT: Duration = Duration::from_secs(120);

/// Set the mode of SELinux, now and after a reboot, and give installed programs the labels of the policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetSelinux {
    /// The mode.
    pub mode: SelinuxMode,
}

#[async_trait]
impl Spec for SetSelinux {
    fn title(&self) -> String {
        format!("set SELinux to {}", self.mode.as_str())
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::Selinux.probe(&[self.mode.as_str()])]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(str::is_empty)
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        answers.first()?.transcript().0.lines().next().map(|line| line.chars().take(80).collect())
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let done = ctx.script(host, Script::SetSelinux, &[self.mode.as_str()], TIMEOUT, &self.title()).await;
        done.map(drop)
            .map_err(|e| e.hint("enable SELinux, and install the packages policycoreutils and container-selinux"))
    }
}

/// Restore the mode of SELinux that the host had at boot before provision set one. The current mode stays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreSelinux {}

#[async_trait]
impl Spec for RestoreSelinux {
    fn title(&self) -> String {
        "restore SELinux's mode for the next boot".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(SELINUX_BEFORE.into())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        *first == Answer::Absent
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        ctx.script(host, Script::SetSelinux, &[], TIMEOUT, &self.title()).await.map(drop)
    }
}
