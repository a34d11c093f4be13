//! What the copy of kubeadm's configuration in a backup says about its cluster.

use serde_json::Value;

use super::manifest::ENCRYPTION_CONFIG;
use crate::core::limits;
use crate::core::version::KubeVersion;

/// The settings that a restore depends on. They are from the cluster, also where a manifest has those of an inventory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configured {
    pub version: Option<KubeVersion>,
    /// Whether the API servers have an encryption configuration.
    pub encrypts: bool,
}

impl Configured {
    /// Reads the ConfigMap kubeadm-config as JSON. A damaged copy says nothing, and so prevents no restore.
    #[must_use]
    pub fn read(config_map: &[u8]) -> Self {
        let object =
            limits::check_json(config_map).ok().and_then(|()| serde_json::from_slice::<Value>(config_map).ok());
        let text =
            object.as_ref().and_then(|object| object["data"]["ClusterConfiguration"].as_str()).unwrap_or_default();
        let version = text.lines().find_map(|line| line.strip_prefix("kubernetesVersion:"));
        Self { version: version.and_then(release), encrypts: text.contains(ENCRYPTION_CONFIG) }
    }
}

/// The release in a tag or a version, like `v1.36.2+site`.
#[must_use]
pub fn release(text: &str) -> Option<KubeVersion> {
    text.trim_matches([' ', '"', 'v']).split(['+', '-', '_']).next()?.parse().ok()
}
