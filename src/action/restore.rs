//! The restore of etcd from a backup. The backup itself is in the [`Context`], because a plan contains no secrets.

pub(super) mod execute;
pub(super) mod stage;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::Digest;
use crate::core::error::Result;

/// The label of a node whose programs may have seen later revisions than the restored etcd has.
pub const MISSED_RESTORE: &str = "provision.dev/missed-restore";

/// Send the snapshot to the host of a member, and create etcd's data from it there. Nothing that runs is changed, so a
/// snapshot that cannot be restored is detected before the old state is removed. On the first host, a temporary etcd proves
/// that the snapshot has a cluster and accepts a write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StageSnapshot {
    /// The digest of the snapshot. `None` for the copy that an earlier step of a recovery has made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<Digest>,
    /// The URL at which the new member of etcd accepts other members.
    pub peer: String,
    /// The etcd of which the member is a part. `None` when it is the only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<InitialCluster>,
    /// Whether the pods that controllers run now replace those of the snapshot, with their ReplicaSets and EndpointSlices.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_pods: bool,
}

/// The members that are restored together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InitialCluster {
    /// Each member as `NAME=PEER_URL`.
    pub members: Vec<String>,
    /// etcd derives the id of the cluster from it, so members of the previous etcd are not accepted.
    pub token: String,
}

#[async_trait]
impl Spec for StageSnapshot {
    fn title(&self) -> String {
        let pods = if self.keeps_pods { " and the running pods" } else { "" };
        format!("create etcd's data from the snapshot{pods}")
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        stage::stage(ctx, host, self, notes).await
    }
}

/// Stop what remains of a control plane, and move its data of etcd and its keys to another directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClearControlPlane {
    /// The directory that keeps the data and the keys.
    pub aside: String,
    /// Whether the other pods of the host continue to run, with their volumes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_pods: bool,
}

#[async_trait]
impl Spec for ClearControlPlane {
    fn title(&self) -> String {
        let pods = if self.keeps_pods { "; other pods keep running" } else { "" };
        format!("back up and clear the old control plane{pods}")
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::clear_plane(ctx, host, self, notes).await
    }
}

/// Put the data that [`StageSnapshot`] created and the files of the backup into place. `kubeadm init` may run afterwards.
/// On the hosts of etcd, [`PlaceMember`] puts the data into place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlaceBackup {
    /// When the backup was taken (RFC 3339 in UTC).
    pub taken_at: String,
}

#[async_trait]
impl Spec for PlaceBackup {
    fn title(&self) -> String {
        "put the data and the CAs into place".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::place(ctx, host).await
    }
}

/// Stop the member that runs as a unit, move its data to another directory, and put the data that [`StageSnapshot`]
/// created into place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlaceMember {
    /// The directory that keeps the previous data.
    pub aside: String,
}

#[async_trait]
impl Spec for PlaceMember {
    fn title(&self) -> String {
        "stop etcd and replace its data".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::place_member(ctx, host, self).await
    }
}

/// With external CAs: replace the key for service account tokens among the node's own keys with that of the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreTokenKey {}

#[async_trait]
impl Spec for RestoreTokenKey {
    fn title(&self) -> String {
        "restore the key for service account tokens".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::token_key(ctx, host).await
    }
}

/// Delete node objects of the snapshot that cannot be current hosts, with their pods:
///
/// - the other control planes, because the annotations of their pods would lead kubeadm to an etcd that no longer exists;
/// - hosts without Kubernetes, because kubeadm joins no host while a node of its name seems to exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForgetLostNodes {
    /// The hosts without Kubernetes.
    pub bare: Vec<String>,
    /// The workers that the restore skips. Their nodes get the label [`MISSED_RESTORE`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed: Vec<String>,
}

#[async_trait]
impl Spec for ForgetLostNodes {
    fn title(&self) -> String {
        "delete the node objects of lost hosts".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::forget_lost(ctx, host, self, notes).await
    }
}

/// Publish the API endpoint of the inventory to joining hosts. The snapshot contains the one of its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublishEndpoint {
    /// The URL of the API.
    pub url: String,
}

#[async_trait]
impl Spec for PublishEndpoint {
    fn title(&self) -> String {
        "publish the API endpoint to joining hosts".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::publish_endpoint(ctx, host, self).await
    }
}

/// Restart the kubelet if the restored cluster lacks its node, because a kubelet registers only when it starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegisterNode {
    /// The control plane that reads the node object.
    pub through: String,
}

#[async_trait]
impl Spec for RegisterNode {
    fn title(&self) -> String {
        "restart the kubelet if the backup lacks its node".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::register(ctx, host, &self.through, notes).await
    }
}

/// Restart the owners of pods in kube-system that may use the API and are older than the restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestartOlderPods {
    /// Pods that were created before this time are older (RFC 3339 in UTC).
    pub since: String,
}

#[async_trait]
impl Spec for RestartOlderPods {
    fn title(&self) -> String {
        "restart pods of kube-system that are older than the restore".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::restart_older(ctx, host, self, notes).await
    }
}
