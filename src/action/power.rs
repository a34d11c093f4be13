//! The stop and the start of a whole cluster.

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, cluster};
use super::{Notes, Spec};
use crate::cluster::state::control_plane::cluster::node_probe;
use crate::cluster::state::node_object;
use crate::core::StepNote;
use crate::core::error::Result;
use crate::core::refusal::listed_up_to;
use crate::host::{Answer, Command, Probe, Query, Script};

/// The seconds between the step that powers a host off and its shutdown. The command releases its leases meanwhile.
pub const POWER_OFF_DELAY_S: u64 = 30;
const POWER_OFF_UNIT: &str = "provision-power-off";
/// The seconds that the script needs beyond the longest grace period.
const STOP_MARGIN_S: u64 = 240;

/// A group of containers, in the order in which they stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pods {
    /// The controller manager and the scheduler.
    Controllers,
    /// All outside these namespaces.
    Workloads(Vec<String>),
    /// All except the API server, its endpoint and etcd.
    System,
    /// All except etcd.
    Api,
    /// All.
    Etcd,
}

impl Pods {
    /// The name of the group, then its namespaces.
    #[must_use]
    pub fn words(&self) -> Vec<&str> {
        match self {
            Self::Controllers => vec!["controllers"],
            Self::Workloads(except) => std::iter::once("workloads").chain(except.iter().map(String::as_str)).collect(),
            Self::System => vec!["system"],
            Self::Api => vec!["api"],
            Self::Etcd => vec!["etcd"],
        }
    }
}

/// Stop containers with their stop signals, on a host whose kubelet does not run. Their pods stay in the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StopContainers {
    pub pods: Pods,
    /// The longest grace period in seconds.
    pub grace_s: u32,
}

#[async_trait]
impl Spec for StopContainers {
    fn title(&self) -> String {
        match self.pods {
            Pods::Controllers => "stop the controller manager and the scheduler",
            Pods::Workloads(_) => "stop the containers of workloads",
            Pods::System => "stop the containers of the system",
            Pods::Api => "stop the containers that serve the API",
            Pods::Etcd => "stop etcd",
        }
        .to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::Containers.probe(&self.pods.words())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(|text| text.trim() == "end")
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let (grace, timeout) = (self.grace_s.to_string(), Duration::from_secs(u64::from(self.grace_s) + STOP_MARGIN_S));
        let args = [&[grace.as_str()][..], &self.pods.words()].concat();
        let output = ctx.script(host, Script::StopContainers, &args, timeout, &self.title()).await.map_err(|e| {
            e.hint("run the command again: it continues; to continue without a worker, set `maintenance` for its host")
        })?;
        let killed: Vec<String> = output.text().lines().map(|pod| pod.chars().take(128).collect()).collect();
        if !killed.is_empty() {
            notes(StepNote::Text(format!("killed after their grace period: {}", listed_up_to(10, killed))));
        }
        Ok(())
    }
}

/// Make the host power off after [`POWER_OFF_DELAY_S`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PowerOff {}

#[async_trait]
impl Spec for PowerOff {
    fn title(&self) -> String {
        format!("power off in {POWER_OFF_DELAY_S} s")
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Unit(format!("{POWER_OFF_UNIT}.timer"))]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(first, Answer::Unit(timer) if timer.active == "active")
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let (unit, delay) = (format!("--unit={POWER_OFF_UNIT}"), format!("--on-active={POWER_OFF_DELAY_S}"));
        let later = ["systemd-run", &unit, &delay, "--timer-property=AccuracySec=1s", "systemctl", "poweroff"];
        ctx.must(host, Command::new(later), "schedule the power-off").await.map(drop)
    }
}

/// Wait until a node is Ready and its kubelet answers. The condition alone may be that of before a stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitKubelet {
    /// The name of the node object.
    pub node: String,
    /// The control plane that reads it.
    pub through: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for WaitKubelet {
    fn title(&self) -> String {
        format!("wait until the kubelet of {} answers", self.node)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_probe(&self.node), Query::Kubelet.probe(&[&self.node])]
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        node_object(first, &self.node).is_some_and(|node| node.ready)
            && answers.get(1).is_some_and(|health| health.output().is_ok_and(|text| text.trim() == "ok"))
    }
    fn through(&self) -> Option<&str> {
        Some(&self.through)
    }
    async fn execute(&self, ctx: &Context, _: &str, notes: Notes<'_>) -> Result<()> {
        let what = format!("node {} is not Ready, or its kubelet does not answer", self.node);
        cluster::wait(ctx, &self.through, self, &what, self.timeout_s, notes).await
    }
}
