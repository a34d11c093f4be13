//! The types of the inventory: the keys that a user writes, with defaults from serde.
//!
//! These types contain no spans and read no files: [`super::parse`] reads them and [`super::validate`] validates them.
//! The JSON Schema in `inventories/inventory.schema.json` is generated from them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::addons::charts::{Chart, RawManifest, Tools};
use super::addons::platform::Platform;
use super::bundle::distribution::Distribution;
use super::bundle::git::GitRepository;
use super::bundle::images::Images;
use super::bundle::sources::Sources;
use super::bundle::trust::Trust;
use super::certificates::Certificates;
use super::cluster_version::ClusterVersion;
use super::etcd::Etcd;
use super::etcd::backup::Backup;
use super::file::diagnostic::Diagnostic;
use super::monitoring::Monitoring;
use super::network::dns::Dns;
use super::nodes::host::{Host, HostSettings};
use super::nodes::selection::HostSelection;
use super::notify::Notify;
use super::registry::Registry;
use super::security::Security;
use super::settings::control_plane::Component;
use super::settings::kubeadm::Kubeadm;
use super::settings::kubelet::Kubelet;
use super::site::{Hook, SiteFile, SiteRegistry};
use super::ssh_config::SshFound;
use super::system::packages::Packages;
use super::upgrade::{Share, Upgrade};
use super::verify::Verify;
use crate::core::secret::SecretText;
use crate::core::version::Release;

/// An inventory file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Inventory {
    /// Other inventory files, relative to this one. Each overrides those before it, and this file overrides them all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub include: Vec<PathBuf>,
    /// The cluster itself.
    pub cluster: Cluster,
    /// Pod and service networks.
    #[serde(default)]
    pub network: Network,
    /// How pods resolve names outside the cluster.
    #[serde(default, skip_serializing_if = "Dns::is_default")]
    pub dns: Dns,
    /// How clients and nodes reach the API.
    pub endpoint: Endpoint,
    /// Where etcd runs.
    #[serde(default)]
    pub etcd: Etcd,
    /// Who signs the cluster's certificates.
    #[serde(default)]
    pub certificates: Certificates,
    /// Container runtime settings.
    #[serde(default)]
    pub runtime: Runtime,
    /// The pod network plugin.
    #[serde(default)]
    pub cni: Cni,
    /// Settings of kubeadm itself.
    #[serde(default)]
    pub kubeadm: Kubeadm,
    /// Extra API server settings.
    #[serde(default)]
    pub apiserver: Component,
    /// Extra controller manager settings.
    #[serde(default)]
    pub controller_manager: Component,
    /// Extra scheduler settings.
    #[serde(default)]
    pub scheduler: Component,
    /// Kubelet settings of every node.
    #[serde(default)]
    pub kubelet: Kubelet,
    /// kube-proxy settings.
    #[serde(default)]
    pub kube_proxy: KubeProxy,
    /// The limits of the preflight checks.
    #[serde(default)]
    pub preflight: Preflight,
    /// How the finished cluster is tested.
    #[serde(default)]
    pub verify: Verify,
    /// How a running cluster is upgraded: waves, drain and gates.
    #[serde(default)]
    pub upgrade: Upgrade,
    /// Where `bundle lock` and `bundle build` fetch from.
    #[serde(default)]
    pub sources: Sources,
    /// Where the nodes pull images from.
    #[serde(default)]
    pub registry: Registry,
    /// How the files of the bundle reach the hosts.
    #[serde(default, skip_serializing_if = "Distribution::is_default")]
    pub distribution: Distribution,
    /// Programs that only some inventories need.
    #[serde(default)]
    pub tools: Tools,
    /// The components of a production cluster, installed before the charts.
    #[serde(default)]
    pub platform: Platform,
    /// Helm releases, in the order of their installation.
    #[serde(default)]
    pub charts: Vec<Chart>,
    /// Files of Kubernetes objects, applied before the charts.
    #[serde(default)]
    pub manifests: Vec<RawManifest>,
    /// More images for the bundle.
    #[serde(default, skip_serializing_if = "Images::is_empty")]
    pub images: Images,
    /// git repositories that the bundle contains.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub git: Vec<GitRepository>,
    /// The directory of the inventory file. Paths are relative to it: see [`Self::locate`].
    #[serde(skip)]
    #[schemars(skip)]
    pub dir: PathBuf,
    /// The relative paths of logins and keyrings that start at the working directory instead.
    #[serde(skip)]
    #[schemars(skip)]
    pub(super) in_working_dir: Vec<PathBuf>,
    /// The digests of the files that the validation has read, by their paths in the inventory.
    #[serde(skip)]
    #[schemars(skip)]
    pub(super) files_read: BTreeMap<PathBuf, crate::core::Digest>,
    /// Packages of the operating system.
    #[serde(default)]
    pub packages: Packages,
    /// The settings that protect the cluster.
    #[serde(default)]
    pub security: Security,
    /// Whose signatures a bundle needs before `plan` and `apply` use it.
    #[serde(default)]
    pub trust: Trust,
    /// The webhook that is called when an operation begins and ends.
    #[serde(default)]
    pub notify: Notify,
    /// What control planes report to Prometheus.
    #[serde(default)]
    pub monitoring: Monitoring,
    /// Who can read backups of etcd, and how many are kept.
    #[serde(default)]
    pub backup: Backup,
    /// Settings of every host that a pool or the host itself does not set.
    #[serde(default)]
    pub defaults: HostSettings,
    /// Settings of the hosts of a pool. They override `defaults`, and the host's own settings override them.
    #[serde(default)]
    pub pools: BTreeMap<String, HostSettings>,
    /// Files of the site on the hosts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<SiteFile>,
    /// Commands on a node before and after its join, upgrade and reboot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hooks: Vec<Hook>,
    /// The texts of the operator's files that go to hosts, by their paths in the inventory.
    #[serde(skip)]
    #[schemars(skip)]
    pub site_texts: BTreeMap<PathBuf, SecretText>,
    /// The hosts that this run selects and skips: see [`Self::limit`] and [`Self::skip`].
    #[serde(skip)]
    #[schemars(skip)]
    pub selection: HostSelection,
    /// The settings at the versions of `upgrade.through`: see [`Self::chain`].
    #[serde(skip)]
    #[schemars(skip)]
    pub(super) steps: Vec<Inventory>,
    /// The first name of a host that this machine does not resolve. Addresses are then placeholders.
    #[serde(skip)]
    #[schemars(skip)]
    pub unresolved: Option<String>,
    /// The nodes of a kubeadm cluster that `apply` may take over, each with the digest of the files that `provision adopt`
    /// read on it. Keep the table afterwards: the CNI plugins of these nodes are not changed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub adopt: BTreeMap<String, String>,
    /// For each node of `adopt`, the digests of the files that `provision adopt` copied from it, by path. The adoption of a
    /// node is refused when one of them has changed since.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub adopt_files: BTreeMap<String, BTreeMap<String, String>>,
    /// The hosts.
    #[serde(default)]
    pub hosts: Vec<Host>,
    /// The spare hosts that their pools do not need. They are removed from `hosts` when the inventory is loaded.
    #[serde(skip)]
    #[schemars(skip)]
    pub spares: Vec<Host>,
    /// The settings that `ssh_config` supplies, by the name of the host. They are read when the inventory is loaded.
    #[serde(skip)]
    #[schemars(skip)]
    pub ssh: BTreeMap<String, SshFound>,
    /// The warnings about settings that disable a protection of the profile "hardened", and that the inventory does not
    /// accept. Only a running cluster may have them.
    #[serde(skip)]
    #[schemars(skip)]
    pub weakened: Vec<Diagnostic>,
    /// The warnings about other settings that only a running cluster may have.
    #[serde(skip)]
    #[schemars(skip)]
    pub unfit_for_new_cluster: Vec<Diagnostic>,
}

/// `[cluster]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// A DNS label that names the cluster.
    pub name: String,
    /// The Kubernetes version, like "1.36.2".
    #[schemars(with = "String")]
    pub version: ClusterVersion,
    /// Allows a minor version that is newer than those that this provision supports, like "1.38". It gets the defaults
    /// and the checks of the newest supported one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_untested_version: Option<String>,
    /// The architectures of the nodes, as Go and OCI name them.
    #[serde(default = "default_arch")]
    pub arch: Vec<Arch>,
}

/// A CPU architecture, as Go and OCI name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Arch {
    /// x86_64
    Amd64,
    /// aarch64
    Arm64,
}

impl Arch {
    /// The name that Go and OCI use, like `amd64`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }
    /// Converts the output of `uname -m`. `None` for any other architecture.
    #[must_use]
    pub fn from_uname(machine: &str) -> Option<Self> {
        match machine {
            "x86_64" | "amd64" => Some(Self::Amd64),
            "aarch64" | "arm64" => Some(Self::Arm64),
            _ => None,
        }
    }
}

fn default_arch() -> Vec<Arch> {
    vec![Arch::Amd64]
}

/// `[network]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    /// Pod networks: one, or one IPv4 and one IPv6 for dual stack.
    #[schemars(with = "Vec<super::formats::CidrText>")]
    pub pods: Vec<IpNet>,
    /// Service networks: one, or one IPv4 and one IPv6 for dual stack.
    #[schemars(with = "Vec<super::formats::CidrText>")]
    pub services: Vec<IpNet>,
    /// The prefix length of each node's share of the (IPv4) pod network.
    pub node_prefix: u8,
    /// The prefix length of each node's share of the IPv6 pod network.
    pub node_prefix_v6: u8,
    /// The cluster's DNS domain.
    pub domain: String,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            pods: vec![IpNet::V4(ipnet::Ipv4Net::new_assert([10, 244, 0, 0].into(), 16))],
            services: vec![IpNet::V4(ipnet::Ipv4Net::new_assert([10, 96, 0, 0].into(), 16))],
            node_prefix: 24,
            node_prefix_v6: 64,
            domain: "cluster.local".into(),
        }
    }
}

/// `[endpoint]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Endpoint {
    /// How clients and nodes reach the API.
    pub mode: EndpointMode,
    /// The name (or, for a VIP and `external`, the address) of the endpoint, as written into kubeconfigs and
    /// certificates. With `haproxy` and `local`, every node resolves this name to itself through /etc/hosts. Default
    /// with `first-node`: the address of the first control plane.
    #[serde(default)]
    pub host: Option<String>,
    /// The endpoint's port. Default: 6443, or 8443 with the haproxy modes (the API servers use 6443).
    #[serde(default)]
    pub port: Option<u16>,
    /// The network interface that carries a virtual address (keepalived-haproxy, kube-vip). Default: on each control
    /// plane, the interface that has its `address`.
    #[serde(default)]
    pub interface: Option<String>,
    /// The virtual router id of keepalived, 1 to 255.
    #[serde(default)]
    pub virtual_router_id: Option<u8>,
    /// The image of the balancer's static pod. The default depends on the mode.
    #[serde(default)]
    pub image: Option<String>,
    /// The image of keepalived in mode keepalived-haproxy, when it is not the default.
    #[serde(default)]
    pub keepalived_image: Option<String>,
    /// With `local`: replace the balancers of Kubespray or KubeKey by the haproxy of `provision`, in the waves of an upgrade.
    /// Without it, a worker keeps its balancer as long as that lists exactly the control planes, and until an upgrade.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace_balancers: bool,
}

/// How clients and nodes reach the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum EndpointMode {
    /// The address of the first control plane. The endpoint is lost with that host.
    FirstNode,
    /// A load balancer that other people operate.
    External,
    /// A local TCP balancer on every node, as a static pod.
    Haproxy,
    /// A virtual address held by keepalived in front of haproxy on the control planes.
    KeepalivedHaproxy,
    /// A virtual address held by kube-vip on the control planes.
    KubeVip,
    /// Port 6443 of every node: the API server on a control plane, and a TCP balancer on a worker, as with Kubespray.
    Local,
}

impl EndpointMode {
    /// Whether every node resolves the name of the endpoint to itself, so that only nodes can use it.
    #[must_use]
    pub fn is_on_every_node(self) -> bool {
        matches!(self, Self::Haproxy | Self::Local)
    }
}

/// `[runtime]`
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Runtime {
    /// containerd's version, like "2.1.4". The default fits the Kubernetes version.
    pub containerd_version: Option<String>,
    /// runc's version, like "1.3.0".
    pub runc_version: Option<String>,
    /// The CNI plugins' version, like "1.7.1".
    pub cni_plugins_version: Option<String>,
    /// crictl's version. An empty string omits crictl.
    pub crictl_version: Option<String>,
    /// The cgroup driver of kubelet and containerd.
    pub cgroup_driver: CgroupDriver,
    /// The setting of the same name in containerd's CRI plugin (needed in nested containers).
    pub restrict_oom_score_adj: bool,
    /// Additional settings for containerd's config.toml, like those of plugins. They override the settings of
    /// `provision`.
    pub containerd_config: BTreeMap<String, serde_json::Value>,
    /// Registry mirrors: registry host to mirror URLs, tried in order.
    pub mirrors: BTreeMap<String, Vec<String>>,
    /// The CAs and logins of further registries and of mirrors, by their host, like "harbor.example:8443".
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub registries: BTreeMap<String, SiteRegistry>,
    /// Allows hosts with a container runtime that `provision` did not install, like Docker. `apply` replaces containerd
    /// and its configuration. `reset` restores them, and keeps the data of containerd.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_other_runtime: Option<OtherRuntime>,
}

impl Runtime {
    /// The directory of containerd's data, if the inventory moves it.
    #[must_use]
    pub fn containerd_root(&self) -> Option<&str> {
        self.containerd_config.get("root")?.as_str().filter(|root| root.starts_with('/'))
    }

    /// The version of config.toml for a release of containerd 2. From 2.3 on, containerd refuses to start with a drop-in of
    /// a higher version than this one, and tools like the GPU operator write version 4.
    #[must_use]
    pub fn config_version(&self, containerd: &str) -> u32 {
        let has_4 = containerd.parse::<Release>().is_ok_and(|release| (release.major(), release.minor()) >= (2, 3));
        if has_4 && self.table_of_version_3().is_none() { 4 } else { 3 }
    }

    /// A table of `containerd_config` that version 4 has moved to a plugin. containerd converts it only in version 3.
    pub(super) fn table_of_version_3(&self) -> Option<&'static str> {
        let has_level_only = |table: &serde_json::Value| {
            table.as_object().is_some_and(|keys| keys.keys().all(|key| key == "level" || key == "format"))
        };
        let is_set = |name: &&str| self.containerd_config.get(*name).is_some_and(|table| !has_level_only(table));
        ["grpc", "ttrpc", "debug", "metrics"].into_iter().find(is_set)
    }
}

/// The exact text that allows hosts with another container runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OtherRuntime {
    /// The only accepted value.
    #[serde(rename = "I accept that containerd is replaced")]
    Accepted,
}

/// The cgroup driver of kubelet and containerd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CgroupDriver {
    /// systemd's (the default of kubeadm).
    #[default]
    Systemd,
    /// Direct use of cgroupfs.
    Cgroupfs,
}

/// `[cni]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Cni {
    /// The pod network plugin.
    pub plugin: CniPlugin,
    /// With "bridge": the MTU of pod interfaces. Default: 1500, or the lower MTU of the node's own interface.
    pub mtu: Option<u32>,
    /// With "bridge": whether packets of pods leave the cluster with the address of their node. Default: true. Set it to
    /// false where the routers of the site have routes to the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub masquerade: Option<bool>,
}

impl Default for Cni {
    fn default() -> Self {
        Self { plugin: CniPlugin::Bridge, mtu: None, masquerade: None }
    }
}

/// A pod network plugin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CniPlugin {
    /// bridge + host-local with static routes between the nodes: for nodes on one flat L2 network.
    Bridge,
    /// No plugin: install one yourself. Until then nodes may stay NotReady, and `verify` does not wait for them.
    None,
}

/// `[kube_proxy]`
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct KubeProxy {
    /// Merged into the KubeProxyConfiguration.
    pub config: BTreeMap<String, serde_json::Value>,
}

/// `[preflight]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Preflight {
    /// The names of checks whose failure becomes a warning.
    pub ignore: Vec<String>,
    /// The minimum memory of a control plane, in MiB.
    pub control_plane_memory_mib: u64,
    /// The minimum memory of a worker, in MiB.
    pub worker_memory_mib: u64,
    /// The minimum free disk space for the data of containerd, in MiB. On a host with only etcd, for the data of etcd.
    pub free_disk_mib: u64,
    /// The maximum clock difference between hosts, in milliseconds.
    pub clock_skew_ms: u64,
    /// How many workers `--skip-unreachable` may skip: a number, or a share of the workers, rounded down to at least one.
    #[schemars(with = "super::formats::ShareText")]
    pub max_unreachable: Share,
}

impl Preflight {
    /// Whether the failure of this check is only a warning.
    #[must_use]
    pub fn ignores(&self, check: &str) -> bool {
        self.ignore.iter().any(|own| own == check)
    }
}

impl Default for Preflight {
    fn default() -> Self {
        Self {
            ignore: Vec::new(),
            control_plane_memory_mib: 1700,
            worker_memory_mib: 900,
            free_disk_mib: 5120,
            clock_skew_ms: 2000,
            max_unreachable: Share::Percent(10),
        }
    }
}
