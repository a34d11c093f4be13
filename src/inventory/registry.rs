//! `[registry]`: where the nodes pull images from when they do not have them.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::bundle::sources::RegistryAuth;
use crate::core::secret::SecretText;

/// `[registry]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Registry {
    /// Where images come from. In every mode, the images that the cluster itself needs are imported on every node
    /// beforehand. Images that only charts and manifests name are imported beforehand only with "preload".
    pub mode: RegistryMode,
    /// The base URLs of external registries that `bundle push` filled, or of `provision serve` on some hosts. All of
    /// them must have the same images. Each node starts with a different one, so nodes can still pull images after the
    /// loss of one. The prefix of `bundle push` is not part of the URL: set it in `prefix`.
    pub urls: Vec<String>,
    /// The PREFIX of `bundle push REGISTRY/PREFIX`: it comes before every repository's name.
    pub prefix: Option<String>,
    /// A PEM file, on the machine that runs provision, with the CA of the registry's certificate. It is copied to the
    /// nodes. Default: the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// With mode "external": the login of the nodes, by HTTP basic authentication. The password itself is never in the
    /// inventory; `apply` writes the password to files on the nodes that only root can read.
    pub auth: Option<RegistryAuth>,
    /// Whether the kubelets get the logins of `auth` and of `runtime.registries`, in /var/lib/kubelet/config.json.
    /// Registries that accept only the tokens of their token service need that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tokens: bool,
    /// With mode "builtin": the hosts of the inventory that each serve all images of the bundle. With two or more,
    /// nodes can still pull images after the loss of one.
    pub hosts: Vec<String>,
    /// With mode "builtin": the port on which `hosts` serve the images, at their own address.
    pub port: u16,
    /// The content of `ca_file`, read when the inventory is loaded.
    #[serde(skip)]
    #[schemars(skip)]
    pub ca: Option<String>,
    /// The value of the HTTP header `Authorization` with which the nodes log in, built from `auth` when the inventory
    /// is loaded, or the reason why there is none.
    #[serde(skip)]
    #[schemars(skip)]
    pub login: Option<Result<SecretText, String>>,
}

impl Default for Registry {
    fn default() -> Self {
        Self {
            mode: RegistryMode::default(),
            urls: Vec::new(),
            prefix: None,
            ca_file: None,
            auth: None,
            tokens: false,
            hosts: Vec::new(),
            // Not 5000, which docker-registry and similar programs use.
            port: 5443,
            ca: None,
            login: None,
        }
    }
}

impl Registry {
    /// Whether this host serves the bundle's images.
    #[must_use]
    pub fn is_served_by(&self, host: &str) -> bool {
        self.mode == RegistryMode::Builtin && self.hosts.iter().any(|h| h == host)
    }
}

/// Where images come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RegistryMode {
    /// Only from the bundle, over SSH.
    #[default]
    Preload,
    /// From a registry that exists already: containerd pulls from it instead of from the registries that the bundle's
    /// images name.
    External,
    /// From the hosts in `hosts`, which run `provision serve` as a systemd unit, with TLS and a CA of their own.
    Builtin,
}
