//! Manifests and Helm releases.

pub(super) mod execute;
mod objects;
mod watch;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, cluster};
use super::{Notes, Spec};
use crate::cluster::state::Workloads;
use crate::cluster::state::addons::manifest_objects::ManifestObjects;
use crate::cluster::state::addons::releases::{is_released, manifest_probe, release_probe};
use crate::cluster::state::addons::removal::ReleaseName;
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::refusal::listed;
use crate::host::{Answer, Probe};
use crate::inventory::{PodSecurity, Ready};

/// Apply a manifest from the content store. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApplyManifest {
    /// The name of the manifest in the inventory.
    pub name: String,
    /// The digest of the file.
    pub digest: Digest,
    /// Whether to use server-side apply, which is not reliable before Kubernetes 1.22.
    pub server_side: bool,
    /// The namespace of objects that name none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

#[async_trait]
impl Spec for ApplyManifest {
    fn title(&self) -> String {
        format!("apply manifest {}", self.name)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![manifest_probe(&self.name, &self.digest, self.server_side, self.namespace.as_deref())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(str::is_empty)
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::manifest(ctx, host, self).await
    }
}

/// Apply the definitions in the directories `crds` of a chart from the content store. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApplyDefinitions {
    /// The release, whose values decide which subcharts count.
    pub release: ReleaseName,
    /// The digest of the packed chart.
    pub digest: Digest,
    /// As for [`HelmRelease`].
    pub mark: String,
}

#[async_trait]
impl Spec for ApplyDefinitions {
    fn title(&self) -> String {
        format!("apply the definitions of release {}", self.release)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::definitions(ctx, host, self, notes).await
    }
}

/// Install or upgrade a Helm release from the content store. The step runs on a control plane. The values come from
/// the inventory when the step runs. No plan contains them, because they may be secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HelmRelease {
    /// The name of the release.
    pub release: String,
    /// The namespace of the release.
    pub namespace: String,
    /// The digest of the packed chart.
    pub digest: Digest,
    /// The description of the release. It identifies the chart and the values, so that a probe can compare them.
    pub mark: String,
    /// The descriptions that the release has in a cluster with more workers. It keeps them: a worker that leaves may
    /// return, and new volumes would keep their fewer copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_marks: Vec<String>,
    /// How long helm waits until the release runs, in seconds.
    pub timeout_s: u64,
    /// Whether helm rolls back a failed installation or upgrade.
    pub atomic: bool,
    /// Whether to use server-side apply, as for manifests.
    pub server_side: bool,
    /// Whether helm skips the validation of the values against the schema of the chart.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_schema: bool,
    /// The Pod Security Standard of the namespace. `None`: its labels stay as they are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_security: Option<PodSecurity>,
}

#[async_trait]
impl Spec for HelmRelease {
    fn title(&self) -> String {
        format!("install release {} in {}", self.release, self.namespace)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![release_probe(&self.release, &self.namespace)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        [&self.mark].into_iter().chain(&self.kept_marks).any(|mark| is_released(first, mark))
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::release(ctx, host, self, notes).await
    }
}

/// Create the objects of a release again that were deleted since its installation. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeepObjects {
    /// The release.
    pub release: ReleaseName,
}

#[async_trait]
impl Spec for KeepObjects {
    fn title(&self) -> String {
        format!("complete the objects of release {}", self.release)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![ManifestObjects::release_probe(&self.release.namespace, &self.release.name)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(ManifestObjects::read(first), Ok(ManifestObjects::Recorded { missing, .. }) if missing.is_empty())
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        match ManifestObjects::read(answers.first()?).ok()? {
            ManifestObjects::Unrecorded => Some("its objects are not recorded yet".into()),
            ManifestObjects::Recorded { missing, .. } => {
                Some(listed(missing.iter().map(String::as_str).collect::<Vec<_>>()))
            }
        }
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        objects::keep_objects(ctx, host, &self.release, notes).await
    }
}

/// Wait until the states hold that a component declares as ready. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitComponent {
    /// The name of the component.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
    /// The states.
    pub ready: Vec<Ready>,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for WaitComponent {
    fn title(&self) -> String {
        format!("wait until {} is ready", self.name)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Workloads::probe(&self.namespace, &self.ready)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        Workloads::read(first).is_ok_and(|state| state.unready.is_empty())
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        Workloads::read(answers.first()?).ok()?.unready.into_iter().next()
    }
    fn last_seen(&self, answers: &[Answer]) -> Option<String> {
        Workloads::read(answers.first()?).ok().map(|state| state.unready.join("\n"))
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let resources = Ready::resources(&self.ready);
        let what = format!("{} is not ready ({})", self.name, resources.join(", "));
        let hint = format!("`kubectl -n {} describe {}` shows why", self.namespace, resources.join(","));
        cluster::wait(ctx, host, self, &what, self.timeout_s, notes).await.map_err(|e| e.hint(hint))
    }
}

/// Uninstall a Helm release with its objects. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UninstallRelease {
    /// The release.
    pub release: ReleaseName,
    /// How long helm waits until the objects are deleted, in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for UninstallRelease {
    fn title(&self) -> String {
        format!("uninstall release {}", self.release)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![self.release.probe(false)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(|said| said.trim() == "absent")
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::uninstall(ctx, host, self, notes).await
    }
}
