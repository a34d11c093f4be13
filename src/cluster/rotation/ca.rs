//! The CAs that kubeadm creates.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::cluster::kubeadm::{Authority, authority};
use crate::core::kubernetes::LOCAL_CONTROLLERS;
use crate::core::node_paths::ROTATIONS;

/// A CA that kubeadm created, with all certificates that it signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterCa {
    /// CA of the API servers, the kubelets and their clients
    Kubernetes,
    /// CA of the API aggregation layer
    FrontProxy,
    /// CA of etcd on the control planes
    Etcd,
}

impl ClusterCa {
    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kubernetes => "kubernetes",
            Self::FrontProxy => "front-proxy",
            Self::Etcd => "etcd",
        }
    }

    /// The path of the certificate. During a rotation the file contains two.
    #[must_use]
    pub fn cert(self) -> &'static str {
        match self {
            Self::Kubernetes => "/etc/kubernetes/pki/ca.crt",
            Self::FrontProxy => "/etc/kubernetes/pki/front-proxy-ca.crt",
            Self::Etcd => "/etc/kubernetes/pki/etcd/ca.crt",
        }
    }

    /// The path of the key.
    #[must_use]
    pub fn key(self) -> &'static str {
        match self {
            Self::Kubernetes => "/etc/kubernetes/pki/ca.key",
            Self::FrontProxy => "/etc/kubernetes/pki/front-proxy-ca.key",
            Self::Etcd => "/etc/kubernetes/pki/etcd/ca.key",
        }
    }

    /// The directory that exists on a node until its rotation has ended. It is below `/etc/kubernetes/pki`, so that
    /// `kubeadm reset` removes it.
    #[must_use]
    pub fn dir(self) -> String {
        format!("{ROTATIONS}{}", self.name())
    }

    /// Whether workers have certificates of this CA.
    #[must_use]
    pub fn on_workers(self) -> bool {
        self == Self::Kubernetes
    }

    /// The name of this CA in certificate signing requests.
    #[must_use]
    pub(crate) fn authority(self) -> Authority {
        match self {
            Self::Kubernetes => Authority::Cluster,
            Self::FrontProxy => Authority::FrontProxy,
            Self::Etcd => Authority::Etcd,
        }
    }

    /// Whether this CA must have signed the certificate in `path`.
    #[must_use]
    pub fn signs(self, path: &str) -> bool {
        authority(path).as_deref() == Some(self.cert())
    }

    /// The static pods that read the CA or its certificates when they start, in the order of their restart. A
    /// controller manager and a scheduler may restart together, because those of other control planes take over.
    #[must_use]
    pub fn components(self) -> &'static [&'static [&'static str]] {
        match self {
            Self::Kubernetes | Self::FrontProxy => &[&["kube-apiserver"], &LOCAL_CONTROLLERS],
            Self::Etcd => &[&["etcd"], &["kube-apiserver"], &LOCAL_CONTROLLERS],
        }
    }
}
