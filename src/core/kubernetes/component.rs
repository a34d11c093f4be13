//! The components of Kubernetes that have flags and feature gates.

use std::fmt;

use serde::Deserialize;

/// The components that use only the API server of their own host, and so restart with it.
///
/// The watches of client-go wait up to a minute before each new try, and longer after each restart within two minutes
/// (`NewReflectorWithOptions` in tools/cache/reflector.go). A controller manager that keeps its Lease meanwhile sees no
/// heartbeats, and declares healthy nodes dead. One that starts reads everything again.
pub const LOCAL_CONTROLLERS: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];

/// A component that has flags and feature gates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Component {
    /// kube-apiserver
    KubeApiserver,
    /// kube-controller-manager
    KubeControllerManager,
    /// kube-scheduler
    KubeScheduler,
    /// kubelet
    Kubelet,
    /// kube-proxy
    KubeProxy,
}

impl Component {
    /// The table of the inventory with the settings of this component.
    #[must_use]
    pub fn table(self) -> &'static str {
        match self {
            Self::KubeApiserver => "apiserver",
            Self::KubeControllerManager => "controller_manager",
            Self::KubeScheduler => "scheduler",
            Self::Kubelet => "kubelet",
            Self::KubeProxy => "kube_proxy",
        }
    }
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::KubeApiserver => "kube-apiserver",
            Self::KubeControllerManager => "kube-controller-manager",
            Self::KubeScheduler => "kube-scheduler",
            Self::Kubelet => "kubelet",
            Self::KubeProxy => "kube-proxy",
        })
    }
}
