//! `[security]`: the profile of settings that protect the cluster.
//!
//! The profile fills in settings that the inventory does not have, so everything that reads an inventory sees only
//! usual settings. The inventory's own settings have precedence.

pub(super) mod access;
pub(super) mod oidc;
pub(super) mod pod_security;
pub(super) mod profile;

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::network::firewall::Firewall;
use access::Access;
use oidc::Oidc;
use pod_security::PodSecurity;

/// The argument of the API server that names the file with the keys for objects in etcd.
pub(super) const ENCRYPTION: &str = "encryption-provider-config";
/// The oldest version of TLS that a hardened component accepts.
pub(super) const TLS: &str = "VersionTLS12";
/// The cipher suites for TLS 1.2 in the CIS Kubernetes Benchmark. Those of TLS 1.3 are all strong.
pub const STRONG_CIPHERS: [&str; 6] = [
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
];

/// `[security]`
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Security {
    /// The settings that protect the cluster. Without this key: "baseline".
    pub profile: Profile,
    /// A file with an `EncryptionConfiguration`, relative to the inventory, for Secrets in etcd, or "none". Only the control
    /// planes and the backups of etcd have copies of it. Default: `CLUSTER.keys/encryption.yaml`, which `apply` creates.
    pub encryption: Option<PathBuf>,
    /// With the profile "baseline": `false` turns off the audit log in `/var/log/kubernetes/audit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audit_log: Option<bool>,
    /// With the profile "hardened": the Pod Security Standard of namespaces without labels of their own.
    pub pod_security: PodSecurity,
    /// With the profile "hardened": the namespaces whose pods no standard restricts, besides kube-system.
    pub exempt_namespaces: Vec<String>,
    /// With the profile "hardened": allows arguments that disable a protection, as a warning and not an error.
    pub allow_weak_arguments: Option<WeakArguments>,
    /// Logins with an identity provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc: Option<Oidc>,
    /// Which connections the hosts accept. Without this table: what the rules of the site allow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub firewall: Option<Firewall>,
    /// SELinux on the nodes. Without this table: as the site has set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selinux: Option<Selinux>,
    /// With the profile "hardened" and a registry: every start of a container pulls its image, so that a pod cannot use
    /// an image that is on the node only because another pod had the credentials. No pod starts while the registry is down.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub always_pull_images: bool,
    /// Who signs the certificates with which kubelets serve logs, `kubectl exec` and metrics. Without this key:
    /// "self-signed".
    #[serde(skip_serializing_if = "KubeletCertificates::are_self_signed")]
    pub kubelet_certificates: KubeletCertificates,
    /// What groups of people may do.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub access: Vec<Access>,
    /// Items of `provision audit` whose failure the site accepts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waivers: Vec<Waiver>,
}

/// `[security.selinux]`: the mode of SELinux on the nodes. Installed programs get the labels of the node's policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Selinux {
    /// The mode, now and after a reboot.
    pub mode: SelinuxMode,
}

/// A mode of SELinux.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SelinuxMode {
    /// Violations of the policy are denied.
    Enforcing,
    /// Violations of the policy are only logged.
    Permissive,
}

impl SelinuxMode {
    /// The name in `/etc/selinux/config`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Enforcing => "enforcing",
            Self::Permissive => "permissive",
        }
    }
}

/// `[[security.waivers]]`: an accepted failure of an item of `provision audit`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Waiver {
    /// The number of the item, like "1.2.5" or "V-242393".
    pub item: String,
    /// Why the site accepts it.
    pub reason: String,
    /// Who decided it.
    pub owner: String,
    /// The last day on which the waiver is valid, like "2027-06-30".
    pub until: String,
}

/// A profile of settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// The defaults of kubeadm, and an audit log.
    #[default]
    Baseline,
    /// The settings of the CIS Kubernetes Benchmark, and a Pod Security Standard.
    Hardened,
}

/// Who signs the serving certificates of kubelets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum KubeletCertificates {
    /// Each kubelet signs its own certificate, so no client can verify it.
    #[default]
    SelfSigned,
    /// The CA of the cluster. provision approves a request only for the names and addresses that the inventory lists for
    /// the node.
    Cluster,
}

impl KubeletCertificates {
    fn are_self_signed(&self) -> bool {
        *self == Self::SelfSigned
    }
}

/// The exact text that allows weak arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum WeakArguments {
    /// The only accepted value.
    #[serde(rename = "I accept arguments that disable a protection")]
    Accepted,
}
