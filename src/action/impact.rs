//! What an action means for a node that serves. The planner, the lint and the engine derive the turn of a node from it.

use super::{Action, Disruption};
use crate::cluster::rotation::{ClusterCa, RotationPhase};
use crate::cluster::state::ETCD_UNIT;

/// These serve no request themselves: the rules of kube-proxy stay in the kernel while it restarts.
const CLIENTS: [&str; 3] = ["kube-proxy", "kube-controller-manager", "kube-scheduler"];

/// What must surround an action, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// It may run on all hosts at the same time.
    Nothing,
    /// Pods of the site start again on any node, so nodes that are down must be cordoned.
    Workloads,
    /// It may take its host out of service, so it needs a turn.
    Host,
    /// It needs a turn in which the node is drained.
    Drained,
}

impl Action {
    /// The impact follows from the [`Disruption`] in the table of actions. The arms before the last one are exceptions.
    #[must_use]
    pub fn impact(&self) -> Impact {
        match self {
            // A command of the site may do anything.
            Self::RunHook(_) => Impact::Host,
            Self::PlaceFile(file) if file.restart.as_deref() == Some("kubelet.service") => Impact::Drained,
            Self::PlaceFile(file) if file.run.is_some() || file.restart.is_some() => Impact::Host,
            Self::RemovePlacedFile(file) if file.through.is_some() => Impact::Host,
            Self::UpdatePackages(_) => Impact::Drained,
            // An adoption changes the units, and keeps the values of all settings.
            Self::KubeletSettings(settings) if settings.units.is_empty() => Impact::Drained,
            // No pod stops with a timer, the registry or the unit of the routes.
            Self::Unit(unit) if unit.name.starts_with("provision-") && unit.name != ETCD_UNIT => Impact::Nothing,
            Self::Unit(unit) if !unit.restarts() && unit.active != Some(false) => Impact::Nothing,
            Self::RestartPods(pods) if pods.components.iter().all(|c| CLIENTS.contains(&c.as_str())) => Impact::Nothing,
            Self::PublishCas(cas) if cas.ca == ClusterCa::Kubernetes && cas.phase != RotationPhase::Switch => {
                Impact::Workloads
            }
            Self::ReplaceTokens(_) | Self::RestartOlderPods(_) => Impact::Workloads,
            // These change objects of kube-system through the API, and Kubernetes rolls them out.
            Self::ProxySettings(_)
            | Self::PublishCas(_)
            | Self::RepairAddon(_)
            | Self::RollOut(_)
            | Self::SpreadDns(_)
            | Self::UpgradeAddons(_)
            | Self::WriteCorefile(_) => Impact::Nothing,
            _ => match self.disruption() {
                Disruption::None | Disruption::Quiet | Disruption::Membership | Disruption::RemovesRelease => {
                    Impact::Nothing
                }
                Disruption::MovesPods => Impact::Workloads,
                Disruption::RestartsService => Impact::Host,
                Disruption::Reboots | Disruption::StopsPods | Disruption::Destructive => Impact::Drained,
            },
        }
    }

    /// Whether the action itself fails when its host does not work afterwards. A wait must follow every other action
    /// that needs a turn.
    #[must_use]
    pub fn checks_its_host(&self) -> bool {
        match self {
            Self::PlaceFile(file) => file.through.is_some(),
            // On a worker, kubeadm only writes the configuration of the kubelet.
            Self::KubeadmUpgrade(upgrade) => !upgrade.control_plane,
            Self::ControlPlaneSettings(_)
            | Self::KubeletSettings(_)
            | Self::RemovePlacedFile(_)
            | Self::ReplaceEndpointPod(_)
            | Self::RestartKubelet(_)
            | Self::RunHook(_)
            | Self::RuntimeSettings(_)
            | Self::UseEncryptionKeys(_) => true,
            _ => false,
        }
    }
}
