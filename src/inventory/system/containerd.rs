//! containerd and the programs beside it: `[runtime]`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::core::version::Release;
use crate::inventory::site::SiteRegistry;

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
    pub(in crate::inventory) fn table_of_version_3(&self) -> Option<&'static str> {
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
