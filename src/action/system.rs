//! Settings of the kernel.

pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::system::kernel::{ModuleState, module_probe, module_state, swap_is_off};
use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};

/// Load a kernel module. A module that is built into the kernel needs no change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadModule {
    /// The name, such as `br_netfilter`.
    pub module: String,
}

#[async_trait]
impl Spec for LoadModule {
    fn title(&self) -> String {
        format!("load module {}", self.module)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![module_probe(&self.module)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(module_state(first), Ok(ModuleState::Present))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::load_module(ctx, host, &self.module).await
    }
}

/// Set a sysctl at run time. A file in `/etc/sysctl.d` keeps the value after a reboot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetSysctl {
    /// The key, separated by dots.
    pub key: String,
    /// The value as `/proc/sys` shows it.
    pub value: String,
}

#[async_trait]
impl Spec for SetSysctl {
    fn title(&self) -> String {
        format!("set {} = {}", self.key, self.value)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Sysctl(self.key.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(first, Answer::Sysctl(now) if *now == self.value)
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        match answers.first() {
            Some(Answer::Sysctl(now)) if *now != self.value => {
                Some(format!("{} is {now}, not {}", self.key, self.value))
            }
            _ => None,
        }
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::set_sysctl(ctx, host, &self.key, &self.value).await
    }
}

/// Turn swap off and remove it from `/etc/fstab`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SwapOff {}

#[async_trait]
impl Spec for SwapOff {
    fn title(&self) -> String {
        "turn swap off".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::Swap.probe(&[])]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        swap_is_off(first)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::swap_off(ctx, host).await
    }
}
