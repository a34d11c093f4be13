//! The types of the inventory: the keys that a user writes, with defaults from serde.
//!
//! These types contain no spans and read no files: [`super::parse`] reads them and [`super::validate`] validates them.
//! The JSON Schema in `inventories/inventory.schema.json` is generated from them.

use std::collections::BTreeMap;
use std::path::PathBuf;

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
use super::endpoint::Endpoint;
use super::etcd::Etcd;
use super::etcd::backup::Backup;
use super::file::diagnostic::Diagnostic;
use super::monitoring::Monitoring;
use super::network::dns::Dns;
use super::network::pod_network::{Cni, KubeProxy, Network};
use super::nodes::host::{Host, HostSettings};
use super::nodes::selection::HostSelection;
use super::notify::Notify;
use super::preflight::Check;
use super::protection::state::Protection;
use super::registry::Registry;
use super::security::Security;
use super::settings::control_plane::Component;
use super::settings::kubeadm::Kubeadm;
use super::settings::kubelet::Kubelet;
use super::site::{Hook, SiteFile};
use super::ssh_config::SshFound;
use super::system::containerd::Runtime;
use super::system::packages::Packages;
use super::upgrade::{Share, Upgrade};
use super::verify::Verify;
use crate::core::secret::SecretText;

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
    /// The state of the defaults that protect the data of the cluster.
    #[serde(skip)]
    #[schemars(skip)]
    pub protection: Protection,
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
    pub fn ignores(&self, check: Check) -> bool {
        check.can_be_ignored() && self.ignore.iter().any(|name| name == check.name())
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
