//! The upgrade of a host.

pub(super) mod execute;
pub(super) mod rollback;

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::kubeadm::ImageNames;
use crate::cluster::state::control_plane::cluster::node_probe;
use crate::cluster::state::upgrade::{is_at_version, is_upgraded, upgrade_probe, upgrade_state};
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// The time to hash and copy a few binaries on a slow disk.
const COPY_TIMEOUT: Duration = Duration::from_secs(300);

/// Back up the binaries and the kubelet's configuration of a node in its content store. A rollback restores them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeepVersion {
    /// The version to which the node will be upgraded.
    pub version: String,
    /// Whether the backup includes containerd, runc and the configuration of containerd.
    #[serde(default)]
    pub runtime: bool,
}

#[async_trait]
impl Spec for KeepVersion {
    fn title(&self) -> String {
        "back up current binaries for rollback".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(kept_path(&self.version))]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(first, Answer::File(_))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::keep(ctx, host, &self.version, self.runtime).await
    }
}

/// The path of the list of files that a rollback from `version` restores.
#[must_use]
pub(crate) fn kept_path(version: &str) -> String {
    format!("/var/lib/provision/upgrade/before-{version}")
}

/// `kubeadm upgrade apply` or `kubeadm upgrade node`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KubeadmUpgrade {
    /// The version, like `v1.36.2`.
    pub version: String,
    /// Whether this control plane also upgrades the configuration of the cluster (`kubeadm upgrade apply`).
    pub first: bool,
    /// Whether the node is a control plane.
    pub control_plane: bool,
    /// The preflight errors to ignore.
    pub ignore_preflight_errors: Vec<String>,
    /// The image names that are written into the configuration of the cluster before the upgrade. Only the first
    /// control plane has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images: Option<ImageNames>,
    /// The static pods of the new version with the settings of the inventory. They restart together before kubeadm runs, so
    /// that it finds nothing to restart. Without them, kubeadm restarts one after the other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub static_pods: Option<Box<super::ControlPlaneSettings>>,
}

#[async_trait]
impl Spec for KubeadmUpgrade {
    fn title(&self) -> String {
        let command = if self.first { "apply" } else { "node to" };
        format!("run kubeadm upgrade {command} {}", self.version)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![upgrade_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        is_upgraded(first, &self.version, self.first, self.control_plane)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        if let Some(images) = &self.images {
            execute::images(ctx, host, images).await?;
        }
        execute::kubeadm(ctx, host, self, notes).await
    }
}

/// Upgrade kube-proxy and CoreDNS where `kubeadm upgrade` of the last control plane did not. The step runs on a
/// control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpgradeAddons {
    /// The configuration documents of kubeadm.
    pub config: String,
    /// The tag of the image of kube-proxy. `None` when kubeadm does not install kube-proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy_tag: Option<String>,
    /// The tag of the image of CoreDNS. `None` when kubeadm does not install CoreDNS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coredns_tag: Option<String>,
    /// How long the new pods may take to become ready, in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for UpgradeAddons {
    fn title(&self) -> String {
        "upgrade kube-proxy and CoreDNS".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![upgrade_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        upgrade_state(first).is_ok_and(|state| state.addons_are(self.proxy_tag.as_deref(), self.coredns_tag.as_deref()))
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::addons(ctx, host, self).await
    }
}

/// Wait until the node is Ready and its kubelet has this version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitNodeVersion {
    /// The name of the node object.
    pub node: String,
    /// The version, like `v1.36.2`.
    pub version: String,
    /// The control plane that reads the node object.
    pub through: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
    /// Whether to restore the backup of [`KeepVersion`] when the node does not become Ready.
    pub rollback: bool,
}

#[async_trait]
impl Spec for WaitNodeVersion {
    fn title(&self) -> String {
        format!("wait until {} is Ready at {}", self.node, self.version)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_probe(&self.node)]
    }
    fn node(&self) -> Option<&str> {
        Some(&self.node)
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        is_at_version(first, &self.node, &self.version)
    }
    fn through(&self) -> Option<&str> {
        Some(&self.through)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::wait(ctx, host, self, notes).await
    }
}
