//! Settings of a running cluster: the control plane, the kubelets, containerd and kube-proxy.

pub(super) mod execute;
pub(super) mod runtime;

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec, WriteFile, encryption};
use crate::cluster::kubeadm;
use crate::cluster::kubeadm::{ClusterSettings, StaticPods, has_all};
use crate::cluster::state::files::file::{is_file_except_comments, text};
use crate::cluster::state::system::unit::is_as_wanted;
use crate::core::error::Result;
use crate::core::limits::yaml;
use crate::core::node_paths::{
    CONTAINERD_CONFIG, CONTAINERD_PROGRAM, CONTAINERD_UNIT, CONTROL_PLANE_KEPT, KUBELET_KEPT, PROXY_KEPT,
    RUNTIME_BEFORE,
};
use crate::host::{Answer, Probe, Query, UnitState};

const COMPONENTS: [&str; 4] = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];

fn content(path: &str) -> Probe {
    Probe::Content(path.to_owned())
}

/// Whether the record in an answer has the wanted settings. A host without a record agrees.
fn agrees(record: Option<&Answer>, wanted: &str) -> bool {
    record.and_then(text).is_none_or(|kept| kept == wanted)
}

/// Like [`agrees`] for the record of a control plane.
fn planes_agree(record: Option<&Answer>, wanted: &str) -> bool {
    let wanted = kubeadm::ControlPlaneSettings::read(wanted);
    record.and_then(text).is_none_or(|kept| wanted.is_some_and(|w| w.is_kept(&kept)))
}

/// Write the settings of the inventory into the cluster's own configuration, from which kubeadm configures joining
/// and upgraded nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UploadSettings {
    /// The configuration documents of kubeadm.
    pub config: String,
    /// The settings of the control plane, in the format in which hosts keep a record of them.
    pub control_plane: String,
    /// The settings of this host's kubelet, in the format in which hosts keep a record of them.
    pub kubelet: String,
    /// The name of the ConfigMap with the kubelet's configuration.
    pub kubelet_map: String,
    /// The tag of the image of CoreDNS. `None` when the step does not change CoreDNS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coredns_tag: Option<String>,
}

impl UploadSettings {
    /// Whether the cluster's own configuration already has the settings.
    pub(crate) fn has_uploaded(&self, answer: &Answer) -> bool {
        let (Some(found), Some(pods), Some(nodes)) = (
            cluster(answer),
            kubeadm::ControlPlaneSettings::read(&self.control_plane),
            kubeadm::KubeletSettings::read(&self.kubelet),
        ) else {
            return false;
        };
        let dns = found.cluster.as_ref().and_then(|c| c["dns"]["imageTag"].as_str());
        pods.is_in(&found)
            && found.kubelet.as_ref().is_some_and(|have| has_all(&nodes.config, have))
            && self.coredns_tag.as_deref().is_none_or(|tag| dns == Some(tag))
    }
}

#[async_trait]
impl Spec for UploadSettings {
    fn title(&self) -> String {
        "write the cluster's configuration".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::ClusterSettings.probe(&[&self.kubelet_map]), content(CONTROL_PLANE_KEPT), content(KUBELET_KEPT)]
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        planes_agree(answers.get(1), &self.control_plane)
            && agrees(answers.get(2), &self.kubelet)
            && self.has_uploaded(first)
    }
    // The step itself verifies the cluster's configuration. The probe also reads files that only later steps write.
    fn is_confirmed(&self) -> bool {
        false
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        // This step comes before all others that use the new settings.
        encryption::execute::refuse_lost_key(ctx, host, &self.config).await?;
        execute::upload(ctx, host, self).await
    }
}

/// Change the static pods and the certificate of a control plane to the settings of the inventory. Components that
/// do not start with the new settings are rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ControlPlaneSettings {
    /// The name of the node object.
    pub node: String,
    /// The address of the control plane.
    pub address: String,
    /// The other control planes, which must be healthy: their names and addresses.
    pub others: BTreeMap<String, String>,
    /// The configuration documents of kubeadm.
    pub config: String,
    /// The settings, in the format in which the host keeps a record of them.
    pub wanted: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for ControlPlaneSettings {
    fn title(&self) -> String {
        "change settings of the control plane".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        let manifests = COMPONENTS.iter().map(|c| Probe::Content(format!("/etc/kubernetes/manifests/{c}.yaml")));
        [CONTROL_PLANE_KEPT, "/etc/kubernetes/pki/apiserver.crt"].map(content).into_iter().chain(manifests).collect()
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        planes_agree(Some(first), &self.wanted)
            && control_plane_behind(&self.wanted, answers)
                .is_some_and(|(certificate, pods)| !certificate && pods.is_empty())
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        encryption::execute::refuse_lost_key(ctx, host, &self.config).await?;
        execute::control_plane(ctx, host, self, None, notes).await
    }
}

/// Change the arguments and the configuration of a node's kubelet to those of the inventory. A kubelet that does
/// not start with them is rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KubeletSettings {
    /// The name of the node object.
    pub node: String,
    /// The control plane that reads the state of the node.
    pub through: String,
    /// The settings, in the format in which the host keeps a record of them.
    pub wanted: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
    /// In an adoption: the files of the unit, which change and are rolled back together with the settings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub units: Vec<WriteFile>,
}

#[async_trait]
impl Spec for KubeletSettings {
    fn title(&self) -> String {
        if self.units.is_empty() { "change settings of the kubelet" } else { "restart the kubelet with its new unit" }
            .into()
    }
    fn probes(&self) -> Vec<Probe> {
        let own = [KUBELET_KEPT, "/var/lib/kubelet/config.yaml", "/var/lib/kubelet/kubeadm-flags.env"];
        own.into_iter().chain(self.units.iter().map(|file| file.path.as_str())).map(content).collect()
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        let of = |at: usize| answers.get(at).and_then(text).unwrap_or_default();
        let wanted = kubeadm::KubeletSettings::read(&self.wanted);
        agrees(Some(first), &self.wanted)
            && wanted.is_some_and(|w| w.is_on(&of(1), &of(2)))
            && self.units.iter().enumerate().all(|(at, file)| of(at + 3) == file.content)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::kubelet(ctx, host, self, notes).await
    }
}

/// Change the configuration and the unit of a node's containerd, and restart it. Containers continue to run.
/// containerd is rolled back when it does not start, or when the node is not healthy with the change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuntimeSettings {
    /// The name of the node object.
    pub node: String,
    /// The control plane that reads the state of the node.
    pub through: String,
    /// The content of containerd's configuration file.
    pub config: String,
    /// The content of containerd's unit.
    pub unit: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for RuntimeSettings {
    fn title(&self) -> String {
        "change settings of containerd".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        let files =
            [CONTAINERD_CONFIG, CONTAINERD_UNIT, CONTAINERD_PROGRAM, RUNTIME_BEFORE].map(|f| Probe::File(f.into()));
        let mut all =
            vec![content(CONTAINERD_CONFIG), content(CONTAINERD_UNIT), Probe::Unit("containerd.service".into())];
        all.extend(files);
        all
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        match answers {
            [config, unit, Answer::Unit(service), files @ .., before] => {
                // A drop-in that systemd has not read needs no restart, and has a step of its own.
                let service = Answer::Unit(UnitState { needs_reload: false, ..service.clone() });
                is_file_except_comments(config, &self.config, 0o644)
                    && is_file_except_comments(unit, &self.unit, 0o644)
                    && is_as_wanted(&service, true, Some(true), files)
                    && *before == Answer::Absent
            }
            _ => false,
        }
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        runtime::settings(ctx, host, self, notes).await
    }
}

/// Change the configuration of kube-proxy and restart its pods one after the other. The step runs on a control
/// plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProxySettings {
    /// The configuration documents of kubeadm.
    pub config: String,
    /// The settings, in the format in which the host keeps a record of them.
    pub wanted: String,
    /// The name of the ConfigMap with the kubelet's configuration.
    pub kubelet_map: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for ProxySettings {
    fn title(&self) -> String {
        "change settings of kube-proxy".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::ClusterSettings.probe(&[&self.kubelet_map]), content(PROXY_KEPT)]
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        agrees(answers.get(1), &self.wanted) && proxy_has(&self.wanted, first)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::proxy(ctx, host, self, notes).await
    }
}

fn cluster(answer: &Answer) -> Option<ClusterSettings> {
    answer.output().ok().map(ClusterSettings::read)
}

/// Whether the configuration of kube-proxy has all settings of `wanted`.
fn proxy_has(wanted: &str, answer: &Answer) -> bool {
    let wanted = yaml::from_str(wanted).ok();
    let have = cluster(answer).and_then(|c| c.proxy);
    wanted.zip(have).is_some_and(|(wanted, have)| has_all(&wanted, &have))
}

/// Whether a control plane needs a new certificate, and which of its components need new manifests.
pub(crate) fn control_plane_behind(wanted: &str, answers: &[Answer]) -> Option<(bool, Vec<String>)> {
    let wanted = kubeadm::ControlPlaneSettings::read(wanted)?;
    let of = |at: usize| answers.get(at).and_then(text);
    let manifests: Vec<(&str, String)> =
        COMPONENTS.iter().enumerate().filter_map(|(n, c)| Some((*c, of(n + 2)?))).collect();
    let certificate = of(1).unwrap_or_default();
    let found = StaticPods::read(manifests.iter().map(|(c, t)| (*c, t.as_str())), certificate.as_bytes());
    let before = of(0);
    Some((wanted.wants_certificate(before.as_deref(), &found), wanted.behind(before.as_deref(), &found)))
}
