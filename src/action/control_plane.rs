//! The static pods of control planes.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, cluster};
use super::{Notes, Spec};
use crate::cluster::state::control_plane::cluster::{control_plane_health, control_plane_probe};
use crate::cluster::state::control_plane::static_pods::{pending_restart, static_pods_probes};
use crate::core::error::Result;
use crate::host::{Answer, Probe};
use crate::inventory::Node;

/// Wait until the API server, the controller manager and the scheduler of this control plane are healthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitControlPlane {
    /// The name of the node object.
    pub node: String,
    /// The address of the control plane.
    pub address: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

impl WaitControlPlane {
    /// The wait for the control plane on this node.
    #[must_use]
    pub fn of(node: &Node, timeout_s: u64) -> Self {
        Self { node: node.name.clone(), address: node.address.to_string(), timeout_s }
    }
}

#[async_trait]
impl Spec for WaitControlPlane {
    fn title(&self) -> String {
        format!("wait until the control plane on {} is healthy", self.node)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![control_plane_probe(&self.address)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        control_plane_health(first).is_ok_and(|h| h.iter().all(|(_, v)| v == "ok"))
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let what = format!("the control plane on {} is not healthy", self.node);
        cluster::wait(ctx, host, self, &what, self.timeout_s, notes).await
    }
}

/// Wait until the kubelet of a control plane has synced its static pods. A new kubelet restarts each of them some
/// seconds after its service has started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitStaticPods {
    /// The name of the node object.
    pub node: String,
    /// How long static pods must have run, in seconds. This omits the components that the kubelet has replaced.
    pub stable_s: u64,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for WaitStaticPods {
    fn title(&self) -> String {
        format!("wait until static pods of {} have settled", self.node)
    }
    fn probes(&self) -> Vec<Probe> {
        static_pods_probes(&self.node)
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        pending_restart(answers, self.stable_s).is_none()
    }
    fn last_seen(&self, answers: &[Answer]) -> Option<String> {
        pending_restart(answers, self.stable_s)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let what = format!("static pods of {} have not settled", self.node);
        cluster::wait(ctx, host, self, &what, self.timeout_s, notes).await
    }
}

/// Stop these containers of kube-system on the host. The kubelet starts them again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestartPods {
    /// The names of the containers.
    pub components: Vec<String>,
}

#[async_trait]
impl Spec for RestartPods {
    fn title(&self) -> String {
        format!("restart {}", self.components.join(", "))
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Unit("kubelet.service".into())]
    }
    // Nothing on the host shows that a pod was restarted.
    fn is_done(&self, _: &Answer, _: &[Answer]) -> bool {
        false
    }
    fn is_confirmed(&self) -> bool {
        false
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        cluster::restart_pods(ctx, host, &self.components).await
    }
}
