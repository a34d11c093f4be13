//! The site's own settings of hosts: files, hooks, registries, and patches of kubeadm.

pub(super) mod settings;

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::bundle::sources::RegistryAuth;
use super::nodes::host::Role;
use crate::core::Digest;
use crate::core::secret::SecretText;

/// `[[files]]`: a file on hosts. It needs one of `source`, `content` and `url`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteFile {
    /// The absolute path on the hosts.
    pub path: String,
    /// A text file on the operator's machine, relative to the inventory. The bundle does not contain it.
    #[serde(default)]
    pub source: Option<PathBuf>,
    /// The text itself.
    #[serde(default)]
    pub content: Option<String>,
    /// A URL that `bundle lock` pins, and whose content the bundle contains. `{arch}` is replaced by amd64 or arm64.
    #[serde(default)]
    pub url: Option<String>,
    /// The owner, like "root" or "chrony:chrony".
    #[serde(default = "root")]
    pub owner: String,
    /// The permissions in octal. Plans and journals do not show the content of a file that others cannot read.
    #[serde(default = "readable")]
    pub mode: String,
    /// A unit that restarts after a change of the file, like "rsyslog.service". Nodes then get the file in waves.
    #[serde(default)]
    pub restart: Option<String>,
    /// A command for `sh -c` as root after a change of the file, before the restart.
    #[serde(default)]
    pub run: Option<String>,
    /// Only for the hosts of these pools.
    #[serde(default)]
    pub pools: Vec<String>,
    /// Only for hosts with these roles. A host with the role "both" is a control plane and a worker.
    #[serde(default)]
    pub roles: Vec<Role>,
}

fn root() -> String {
    "root".into()
}

fn readable() -> String {
    "0644".into()
}

impl SiteFile {
    /// The permission bits. `None` when `mode` is not three or four octal digits.
    #[must_use]
    pub fn bits(&self) -> Option<u32> {
        let is_octal = (3..=4).contains(&self.mode.len()) && self.mode.bytes().all(|b| b.is_ascii_digit());
        u32::from_str_radix(&self.mode, 8).ok().filter(|_| is_octal)
    }

    /// The name of the content of `url` in lock and bundle. Another URL has another name.
    #[must_use]
    pub fn artifact(&self) -> Option<String> {
        let url = self.url.as_ref()?;
        let last = url.rsplit('/').next().unwrap_or_default();
        let name: String = last.chars().filter(|c| c.is_ascii_alphanumeric() || "-_.".contains(*c)).take(40).collect();
        Some(format!("{name}-{}", Digest::of(url.as_bytes()).short()))
    }
}

/// `[[hooks]]`: a command on a node, before or after a change of it. When it fails, the change stops.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hook {
    /// The name in plans and messages: a DNS label.
    pub name: String,
    /// When the command runs.
    pub when: HookTime,
    /// A command for `sh -c` as root. After an interruption it may run again.
    pub command: String,
    /// How long the command may take, in seconds.
    #[serde(default = "five_minutes")]
    pub timeout_s: u64,
    /// Only for the hosts of these pools.
    #[serde(default)]
    pub pools: Vec<String>,
    /// Only for hosts with these roles.
    #[serde(default)]
    pub roles: Vec<Role>,
}

fn five_minutes() -> u64 {
    300
}

/// When a hook runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HookTime {
    /// Before `kubeadm init` or `kubeadm join`.
    BeforeJoin,
    /// After the join.
    AfterJoin,
    /// After the drain, before the kubelet or the container runtime is replaced.
    BeforeUpgrade,
    /// When the upgraded node is Ready, before it is uncordoned.
    AfterUpgrade,
    /// After the drain of `provision node reboot`.
    BeforeReboot,
    /// When the node is back, before it is uncordoned.
    AfterReboot,
}

/// A further registry from which nodes pull images.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SiteRegistry {
    /// A PEM file with the CA of its certificate, relative to the inventory.
    pub ca_file: Option<PathBuf>,
    /// The login of the nodes, by HTTP basic authentication.
    pub auth: Option<RegistryAuth>,
    /// The value of the header `Authorization`, or the reason why there is none.
    #[serde(skip)]
    #[schemars(skip)]
    pub login: Option<Result<SecretText, String>>,
}

/// `[[kubeadm.patches]]`: a change of a static pod that kubeadm writes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Patch {
    /// The static pod.
    pub target: PatchTarget,
    /// A strategic merge patch of the Pod, like `{ spec.priority = 2000001000 }`.
    pub patch: BTreeMap<String, Value>,
    /// Images of the patch that are not locked, because the control planes pull them from a registry of the site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_images: Vec<String>,
}

/// A static pod of kubeadm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PatchTarget {
    Etcd,
    KubeApiserver,
    KubeControllerManager,
    KubeScheduler,
}

impl PatchTarget {
    /// The name of the static pod.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::KubeApiserver => "kube-apiserver",
            Self::KubeControllerManager => "kube-controller-manager",
            Self::KubeScheduler => "kube-scheduler",
        }
    }
}
