//! Removes Kubernetes from hosts.

pub(super) mod execute;
mod remains;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use self::remains::Remnant;
use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::nodes::node_state::{NodeState, is_complete, node_state, node_state_probe};
use crate::cluster::state::system::runtimes::{other_runtimes, runtimes_probe};
use crate::core::error::{Error, Result};
use crate::core::node_paths::{ETCD_DATA_DIR, ETCD_MANIFEST};
use crate::host::{Answer, Probe};
use crate::inventory::Leftovers;

/// Clear the state that a failed init or join left, so that kubeadm can run again. Never planned for a complete
/// member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResetPartial {
    /// The name of the node object.
    pub node: String,
    /// Whether the node is, or may be, a member of etcd.
    pub control_plane: bool,
    /// The paths that stay, because the site may own them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<String>,
}

#[async_trait]
impl Spec for ResetPartial {
    fn title(&self) -> String {
        "clean up after a failed init or join".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_state_probe(&self.node)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        let Ok(state) = node_state(first).map(|state| without(state, &self.keeps)) else { return false };
        // A join of a killed run may have ended, or the API may answer again, since the facts were gathered.
        if is_complete(&state, self.control_plane) {
            return true;
        }
        state.running.is_none()
            && !(state.kubelet_conf
                || state.bootstrap_conf
                || state.admin_conf
                || state.etcd_data
                || !state.ca.is_empty())
            && state.manifests.is_empty()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        // The step also runs when its probe failed. The host may have completed its join since the plan.
        let state = node_state(&ctx.probe(host, node_state_probe(&self.node)).await?).map_err(|e| {
            Error::failed("failed to read the state of the join; nothing was removed")
                .on(host)
                .source(e)
                .hint("run apply again when `systemctl status` answers on the host")
        })?;
        if is_complete(&state, self.control_plane) {
            return Ok(());
        }
        execute::partial(ctx, host, self, notes).await
    }
}

/// Uninstall Kubernetes from the host: run `kubeadm reset`, and remove containers, mounts, interfaces, rules, units
/// and files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResetHost {
    /// The name of the node object.
    pub node: String,
    /// The files of provision to remove.
    pub files: Vec<String>,
    /// The units to stop and remove.
    pub units: Vec<String>,
    /// The directories to empty. `/etc/kubernetes`, `/opt/cni/bin`, and a link to or a mount of a directory with another
    /// name lose only the entries that provision, kubeadm and their programs write.
    pub dirs: Vec<String>,
    /// Whether the data of etcd stays unless another control plane has removed the member of the host.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaves_etcd_first: bool,
    /// What the components of the platform left.
    #[serde(default, skip_serializing_if = "Leftovers::is_empty")]
    pub leftovers: Leftovers,
    /// The paths that stay, because the site may own them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<String>,
}

#[async_trait]
impl Spec for ResetHost {
    fn title(&self) -> String {
        "reset the host".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_state_probe(&self.node), runtimes_probe(), remains::probe(self)]
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        let Ok(state) = node_state(first).map(|state| without(state, &self.keeps)) else { return false };
        let Some(other) = answers.get(1).and_then(other_runtimes) else { return false };
        let Some(remains) = answers.get(2).and_then(remains::read) else { return false };
        // Some of the paths belong to the other runtime. If provision never changed the host, all of them do.
        let removed = if other.names.is_empty() {
            remains.is_empty()
        } else {
            // The directory of the claim is emptied last, and the claim is not its last entry.
            state.claim.is_none()
                && !remains
                    .iter()
                    .any(|left| matches!(left, Remnant::Directory("/etc/provision") | Remnant::Leftover(_)))
                && !(state.bootstrap_conf || state.admin_conf || state.etcd_data)
                && state.ca.is_empty()
        };
        !state.kubelet_conf && state.manifests.is_empty() && !other.saved && removed
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::host(ctx, host, self, notes).await
    }
}

/// The state without what the paths in `keeps` contribute to it.
fn without(mut state: NodeState, keeps: &[String]) -> NodeState {
    let is_kept = |path: &str| keeps.iter().any(|kept| kept == path);
    state.etcd_data &= !is_kept(ETCD_DATA_DIR);
    state.manifests.retain(|name| name != "etcd" || !is_kept(ETCD_MANIFEST));
    state
}
