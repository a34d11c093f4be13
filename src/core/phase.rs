//! The properties of a phase. `table` has their values.

mod table;

pub use table::{PHASES, PhaseId, spec};

/// How a phase treats the hosts that serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turns {
    /// It may change all hosts at once, so it must take none of them out of service.
    None,
    /// Hosts take turns. Before a step disturbs one, the engine waits until etcd can spare it and no earlier change runs
    /// on it.
    Checked,
    /// As `Checked`, but the engine does not ask etcd, because these steps may repair it or must come before its repair.
    OwnChecks,
    /// The hosts that it changes join, leave, do not serve, or all stop.
    Impossible,
}

/// The hosts on which a phase runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Every host of the inventory.
    AllHosts,
    /// The first control plane.
    FirstControlPlane,
    /// All control planes.
    ControlPlanes,
    /// All control planes except the first.
    OtherControlPlanes,
    /// The hosts that are not control planes.
    Workers,
    /// The hosts of an external etcd that provision builds, and its clients.
    EtcdHosts,
    /// The whole cluster, through one control plane.
    Cluster,
}

/// How many steps of a phase may run at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// One step at a time on all hosts, in the order of the plan. When a step fails, the rest of the phase does not
    /// run.
    InOrder,
    /// As many steps as the concurrency of the operation allows, but only one on each host.
    Concurrent,
}

/// The properties of one phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PhaseSpec {
    /// The phase.
    pub id: PhaseId,
    /// The title in the output.
    pub title: &'static str,
    /// The hosts on which it runs.
    pub scope: Scope,
    /// How many of its steps may run at the same time.
    pub concurrency: Limit,
    /// Whether its steps start only when all hosts have their images. A host whose kubeadm fails halfway because of an
    /// image leaves a cluster to repair. An image that is missing before that leaves nothing to repair. The hosts of a new
    /// cluster wait only for their own images.
    pub after_images: bool,
    /// Whether a failure concerns only its host: later phases start, and the operation reports the failure at its end.
    pub isolated: bool,
}
