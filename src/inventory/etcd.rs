//! `[etcd]`: where etcd runs.

pub(super) mod backup;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::core::node_paths::{ETCD_DATA_DIR, ETCD_MANIFEST, ETCD_PROGRAM};

/// `[etcd]`
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Etcd {
    /// Stacked on the control planes, or external.
    pub mode: EtcdMode,
    /// The tag of the etcd image, when it is not the default of kubeadm.
    pub image_tag: Option<String>,
    /// The release of etcdctl, and of etcd itself on `hosts`, like "3.6.8".
    pub version: Option<String>,
    /// Extra arguments of etcd (stacked, or on `hosts`).
    pub extra_args: BTreeMap<String, String>,
    /// With mode "external": the hosts of the inventory on which `provision` builds the etcd cluster, with a CA of its
    /// own. These hosts have the role "etcd" or are control planes, and their number is odd. With `hosts`, do not set
    /// `endpoints`, `ca_file`, `cert_file` and `key_file`.
    pub hosts: Vec<String>,
    /// Client URLs of an external etcd.
    pub endpoints: Vec<String>,
    /// The path of the external etcd's CA certificate on every control plane.
    pub ca_file: Option<String>,
    /// The path of the client certificate on every control plane.
    pub cert_file: Option<String>,
    /// The path of the client key on every control plane.
    pub key_file: Option<String>,
}

impl Etcd {
    /// Whether `provision` manages this etcd: with kubeadm on the control planes, or as systemd units on `hosts`.
    #[must_use]
    pub fn is_ours(&self) -> bool {
        self.mode == EtcdMode::Stacked || !self.hosts.is_empty()
    }

    /// Whether this host runs a member as a systemd unit.
    #[must_use]
    pub fn runs_on(&self, host: &str) -> bool {
        self.mode == EtcdMode::External && self.hosts.iter().any(|h| h == host)
    }

    /// The paths of a host that an etcd of the site may own, although provision and kubeadm use them for their etcd.
    #[must_use]
    pub fn site_paths(&self, control_plane: bool) -> Vec<String> {
        let paths: &[&str] = match self.mode {
            EtcdMode::Stacked if control_plane => &[],
            EtcdMode::Stacked => &[ETCD_DATA_DIR, ETCD_PROGRAM],
            EtcdMode::External if self.is_ours() => &[ETCD_DATA_DIR],
            EtcdMode::External => &[
                ETCD_DATA_DIR,
                ETCD_PROGRAM,
                ETCD_MANIFEST,
                "/etc/kubernetes/pki/etcd",
                "/etc/kubernetes/pki/apiserver-etcd-client.crt",
                "/etc/kubernetes/pki/apiserver-etcd-client.key",
            ],
        };
        let named = [&self.ca_file, &self.cert_file, &self.key_file].into_iter().flatten().filter(|_| !self.is_ours());
        paths.iter().map(|path| (*path).to_owned()).chain(named.cloned()).collect()
    }
}

/// Where etcd runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EtcdMode {
    /// A member on every control plane, created by kubeadm.
    #[default]
    Stacked,
    /// Outside of Kubernetes: a cluster that exists already (`endpoints`), or one that `provision` builds (`hosts`).
    External,
}
