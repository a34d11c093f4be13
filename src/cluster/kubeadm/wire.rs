//! The structure of kubeadm's configuration documents in its three API versions. v1beta2 and v1beta3 have extra
//! arguments as a map, v1beta4 as a list of names and values. The other fields that provision uses are the same in all
//! versions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::core::version::KubeadmApi;
use crate::inventory::REPEATED;

/// Extra arguments in the format of the API version.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(untagged)]
pub(super) enum Args {
    Map(BTreeMap<String, String>),
    List(Vec<Arg>),
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Arg {
    name: String,
    value: String,
}

impl Args {
    pub(super) fn new(api: KubeadmApi, args: BTreeMap<String, String>) -> Option<Self> {
        if args.is_empty() {
            return None;
        }
        Some(match api {
            KubeadmApi::V1Beta2 | KubeadmApi::V1Beta3 => Self::Map(args),
            KubeadmApi::V1Beta4 => {
                let each =
                    args.iter().flat_map(|(name, values)| values.split(REPEATED).map(move |value| (name, value)));
                Self::List(each.map(|(name, value)| Arg { name: name.clone(), value: value.to_owned() }).collect())
            }
        })
    }
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Taint {
    pub key: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub value: String,
    pub effect: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeRegistration {
    pub name: String,
    pub cri_socket: String,
    /// When omitted, kubeadm taints only control planes. An empty list means no taint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taints: Option<Vec<Taint>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubelet_extra_args: Option<Args>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LocalApiEndpoint {
    pub advertise_address: String,
    pub bind_port: u16,
}

/// A bootstrap token. kubeadm creates the token itself, because the configuration has none.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct BootstrapToken {
    pub ttl: &'static str,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct InitConfiguration {
    pub api_version: String,
    pub kind: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub bootstrap_tokens: Vec<BootstrapToken>,
    #[serde(rename = "localAPIEndpoint")]
    pub local_api_endpoint: LocalApiEndpoint,
    pub node_registration: NodeRegistration,
    /// From v1beta4 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<Timeouts>,
    /// From v1beta3 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patches: Option<Patches>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Patches {
    pub directory: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Timeouts {
    #[serde(rename = "kubernetesAPICall")]
    pub api_call: &'static str,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Networking {
    pub dns_domain: String,
    pub pod_subnet: String,
    pub service_subnet: String,
}

/// A file or directory of the host that a component's pod mounts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostPathMount {
    /// The name of the volume in the pod.
    pub name: String,
    /// The path on the host.
    pub host_path: String,
    /// The path at which the component finds it.
    pub mount_path: String,
    /// Whether the component cannot change it.
    #[serde(default)]
    pub read_only: bool,
    /// What the kubelet expects at `host_path`, or creates there.
    pub path_type: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Component {
    #[serde(rename = "certSANs", skip_serializing_if = "Vec::is_empty")]
    pub cert_sans: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extra_args: Option<Args>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub extra_volumes: Vec<HostPathMount>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LocalEtcd {
    pub data_dir: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_tag: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extra_args: Option<Args>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExternalEtcd {
    pub endpoints: Vec<String>,
    pub ca_file: String,
    pub cert_file: String,
    pub key_file: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Etcd {
    Local(LocalEtcd),
    External(ExternalEtcd),
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Dns {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_tag: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub disabled: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Proxy {
    pub disabled: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ClusterConfiguration {
    pub api_version: String,
    pub kind: &'static str,
    pub cluster_name: String,
    pub kubernetes_version: String,
    pub control_plane_endpoint: String,
    pub image_repository: String,
    pub networking: Networking,
    pub api_server: Component,
    pub controller_manager: Component,
    pub scheduler: Component,
    #[serde(with = "yaml_serde::with::singleton_map")]
    pub etcd: Etcd,
    pub dns: Dns,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub feature_gates: BTreeMap<String, bool>,
    #[serde(flatten)]
    pub certificates: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct JoinControlPlane {
    #[serde(rename = "localAPIEndpoint")]
    pub local_api_endpoint: LocalApiEndpoint,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct JoinConfiguration {
    pub api_version: String,
    pub kind: &'static str,
    pub node_registration: NodeRegistration,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<JoinControlPlane>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patches: Option<Patches>,
}
