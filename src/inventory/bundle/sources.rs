//! `[sources]`: the base URLs of downloads, and the logins for their hosts.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[sources]`: the base URLs of downloads, for sites with proxies of their own.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Sources {
    /// kubeadm, kubelet, kubectl: `{base}/v{V}/bin/linux/{arch}/{name}`.
    pub kubernetes: String,
    /// `{base}/v{V}/containerd-static-{V}-linux-{arch}.tar.gz`, or the name without `-static` when the source has only
    /// that one.
    pub containerd: String,
    /// `{base}/v{V}/runc.{arch}`
    pub runc: String,
    /// `{base}/v{V}/cni-plugins-linux-{arch}-v{V}.tgz`
    pub cni_plugins: String,
    /// `{base}/v{V}/crictl-v{V}-linux-{arch}.tar.gz`
    pub crictl: String,
    /// `{base}/v{V}/etcd-v{V}-linux-{arch}.tar.gz`
    pub etcd: String,
    /// `{base}/helm-v{V}-linux-{arch}.tar.gz`
    pub helm: String,
    /// `{base}/v{V}/provision-linux-{arch}`: `provision` for the hosts of a built-in registry and for control planes
    /// with scheduled backups. Default: the bundle contains the running program, and the hosts must have its
    /// architecture.
    pub provision: Option<String>,
    /// The base URL that replaces a registry, by registry host (as in an image's name), like
    /// `"registry.k8s.io" = "https://mirror.example/k8s"`. `http://` is allowed, and the bundle records it.
    pub registries: BTreeMap<String, String>,
    /// The logins, by host (with the port when the URL has one): a registry as in an image's name, the mirror of a
    /// registry, a download site, a chart repository or a package repository. A login is sent to its own host only. A
    /// mirror without a login gets the login of the registry that it replaces.
    pub auth: BTreeMap<String, RegistryAuth>,
    /// A PEM file, relative to the inventory, with certificates to trust in addition to the system's CAs: those of a
    /// CA, or of a server itself.
    pub ca_file: Option<PathBuf>,
    /// Docker's `config.json` or Podman's `auth.json`, like "~/.docker/config.json". Registries and mirrors without an
    /// entry in `auth` use its logins and credential helpers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub docker_config: Option<PathBuf>,
    /// The client certificates, by host (with the port when the URL has one), like that of an entitlement for
    /// "cdn.redhat.com".
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub client_certificates: BTreeMap<String, ClientCertificate>,
}

impl Sources {
    /// The paths that are relative to the inventory.
    pub(in crate::inventory) fn files_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let pairs = self.client_certificates.values_mut().flat_map(|c| [&mut c.cert_file, &mut c.key_file]);
        self.ca_file.iter_mut().chain(&mut self.docker_config).chain(pairs)
    }
}

/// A certificate with which `bundle lock` and `bundle build` log in to a host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientCertificate {
    /// A PEM file, relative to the inventory, with the certificate and then its intermediate CAs.
    pub cert_file: PathBuf,
    /// A PEM file, relative to the inventory, with its private key, without a passphrase.
    pub key_file: PathBuf,
}

impl Default for Sources {
    fn default() -> Self {
        Self {
            kubernetes: "https://dl.k8s.io/release".into(),
            containerd: "https://github.com/containerd/containerd/releases/download".into(),
            runc: "https://github.com/opencontainers/runc/releases/download".into(),
            cni_plugins: "https://github.com/containernetworking/plugins/releases/download".into(),
            crictl: "https://github.com/kubernetes-sigs/cri-tools/releases/download".into(),
            etcd: "https://github.com/etcd-io/etcd/releases/download".into(),
            helm: "https://get.helm.sh".into(),
            provision: None,
            registries: BTreeMap::new(),
            auth: BTreeMap::new(),
            ca_file: None,
            docker_config: None,
            client_certificates: BTreeMap::new(),
        }
    }
}

/// How to log in to a host; the secret itself is never in the inventory.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RegistryAuth {
    /// The user name.
    pub user: String,
    /// The environment variable with the password.
    #[serde(default)]
    pub password_env: Option<String>,
    /// The file with the password.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
}
