//! The properties of every phase, as a table.

use serde::{Deserialize, Serialize};

/// A phase; the order of the variants is the order of the phases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PhaseId {
    /// Read-only checks of the hosts.
    Preflight,
    /// Kernel modules, sysctls, swap and host names.
    Prepare,
    /// Copies the blobs to the content store of each node.
    Distribute,
    /// Packages of the operating system.
    Packages,
    /// Firewall rules, one control plane at a time.
    Firewall,
    /// Installs containerd, runc, the CNI plugins and the kubelet with their units.
    Runtime,
    /// The pod network's configuration on each node.
    Cni,
    /// The built-in registry, and the trust of all nodes in its CA.
    Registry,
    /// Imports the images into containerd.
    Images,
    /// Changes the static pods of the API endpoint: control planes one at a time, then workers in waves.
    Endpoint,
    /// An external etcd that provision builds, one member at a time.
    Etcd,
    /// Restores kube-proxy and CoreDNS, and changes the configuration of CoreDNS, in a running cluster.
    Dns,
    /// Saves the data of etcd before the running cluster changes.
    Snapshot,
    /// Upgrades the control planes, one at a time.
    UpgradeControlPlane,
    /// Upgrades the workers in waves.
    UpgradeWorker,
    /// Changes settings of the control planes, one at a time.
    SettingsControlPlane,
    /// Changes settings of the workers in waves.
    SettingsWorker,
    /// Creates etcd's data on one control plane from a backup, and clears the others.
    Restore,
    /// Runs `kubeadm init` on the first control plane.
    Init,
    /// Connects the nodes that kept running to the restored cluster.
    Reconnect,
    /// Joins the other control planes, one at a time.
    JoinControlPlane,
    /// Joins the workers.
    JoinWorker,
    /// Sets labels and taints, and approves the certificates of kubelets.
    Label,
    /// Applies manifests and installs charts.
    Addons,
    /// Tests the cluster.
    Verify,
    /// Removes what earlier bundles have left on the hosts.
    Prune,
    /// Installs signed certificates beside the keys of the nodes.
    Certificates,
    /// Starts etcd and the control planes of a stopped cluster.
    Start,
    /// Gives new certificates to control planes that do not serve because theirs expired.
    Recover,
    /// Starts the workers of a stopped cluster.
    StartWorker,
    /// Gives new certificates to workers.
    RenewWorker,
    /// Gives new certificates to control planes that serve, one at a time.
    RenewControlPlane,
    /// Waits until a cluster that was stopped works.
    Resume,
    /// Replaces a CA, one node at a time.
    RotateCa,
    /// Replaces the key that encrypts Secrets in etcd, one control plane at a time.
    RotateEncryptionKey,
    /// Replaces the key that signs the tokens of service accounts, one control plane at a time.
    RotateTokenKey,
    /// Reboots the control planes one at a time, and the workers in waves.
    Reboot,
    /// Takes a node out of service for a repair, or returns it to service.
    Repair,
    /// Defragments the members of etcd, one at a time.
    Defragment,
    /// Stops all containers of a cluster, and etcd.
    Stop,
    /// Removes nodes from the cluster, one after the other.
    Leave,
    /// Uninstalls Kubernetes from a host.
    Reset,
}

impl PhaseId {
    /// The name of the phase in plans and in the output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Preflight => "preflight",
            Self::Prepare => "prepare",
            Self::Distribute => "distribute",
            Self::Packages => "packages",
            Self::Firewall => "firewall",
            Self::Runtime => "runtime",
            Self::Registry => "registry",
            Self::Images => "images",
            Self::Endpoint => "endpoint",
            Self::Etcd => "etcd",
            Self::Dns => "dns",
            Self::Snapshot => "snapshot",
            Self::UpgradeControlPlane => "upgrade-control-plane",
            Self::UpgradeWorker => "upgrade-worker",
            Self::SettingsControlPlane => "settings-control-plane",
            Self::SettingsWorker => "settings-worker",
            Self::Restore => "restore",
            Self::Init => "init",
            Self::Reconnect => "reconnect",
            Self::JoinControlPlane => "join-control-plane",
            Self::JoinWorker => "join-worker",
            Self::Cni => "cni",
            Self::Label => "label",
            Self::Addons => "addons",
            Self::Verify => "verify",
            Self::Prune => "prune",
            Self::Certificates => "certificates",
            Self::Start => "start",
            Self::Recover => "recover",
            Self::StartWorker => "start-worker",
            Self::RenewWorker => "renew-worker",
            Self::RenewControlPlane => "renew-control-plane",
            Self::Resume => "resume",
            Self::RotateCa => "rotate-ca",
            Self::RotateEncryptionKey => "rotate-encryption-key",
            Self::RotateTokenKey => "rotate-token-key",
            Self::Reboot => "reboot",
            Self::Repair => "repair",
            Self::Defragment => "defragment",
            Self::Stop => "stop",
            Self::Leave => "leave",
            Self::Reset => "reset",
        }
    }
}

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

impl PhaseId {
    /// How the phase treats the hosts that serve.
    #[must_use]
    pub fn turns(self) -> Turns {
        use PhaseId as P;
        match self {
            P::Preflight | P::Prepare | P::Distribute | P::Packages | P::Firewall | P::Runtime | P::Cni => Turns::None,
            P::Registry | P::Images | P::Dns | P::Snapshot | P::Label | P::Addons | P::Verify => Turns::None,
            P::Prune | P::Certificates | P::Resume => Turns::None,
            P::UpgradeControlPlane | P::UpgradeWorker | P::SettingsControlPlane | P::SettingsWorker => Turns::Checked,
            P::RenewControlPlane | P::RotateCa | P::RotateEncryptionKey | P::RotateTokenKey | P::Reboot => {
                Turns::Checked
            }
            P::Repair => Turns::Checked,
            P::Endpoint | P::Etcd | P::Defragment => Turns::OwnChecks,
            P::Init | P::JoinControlPlane | P::JoinWorker | P::Leave | P::Reset => Turns::Impossible,
            P::Restore | P::Reconnect | P::Recover | P::RenewWorker | P::Stop | P::Start | P::StartWorker => {
                Turns::Impossible
            }
        }
    }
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

/// All phases, in their order.
pub const PHASES: [PhaseId; 42] = [
    PhaseId::Preflight,
    PhaseId::Prepare,
    PhaseId::Distribute,
    PhaseId::Packages,
    PhaseId::Firewall,
    PhaseId::Runtime,
    PhaseId::Cni,
    PhaseId::Registry,
    PhaseId::Images,
    PhaseId::Endpoint,
    PhaseId::Etcd,
    PhaseId::Dns,
    PhaseId::Snapshot,
    PhaseId::UpgradeControlPlane,
    PhaseId::UpgradeWorker,
    PhaseId::SettingsControlPlane,
    PhaseId::SettingsWorker,
    PhaseId::Restore,
    PhaseId::Init,
    PhaseId::Reconnect,
    PhaseId::JoinControlPlane,
    PhaseId::JoinWorker,
    PhaseId::Label,
    PhaseId::Addons,
    PhaseId::Verify,
    PhaseId::Prune,
    PhaseId::Certificates,
    PhaseId::Start,
    PhaseId::Recover,
    PhaseId::StartWorker,
    PhaseId::RenewWorker,
    PhaseId::RenewControlPlane,
    PhaseId::Resume,
    PhaseId::RotateCa,
    PhaseId::RotateEncryptionKey,
    PhaseId::RotateTokenKey,
    PhaseId::Reboot,
    PhaseId::Repair,
    PhaseId::Defragment,
    PhaseId::Stop,
    PhaseId::Leave,
    PhaseId::Reset,
];

/// The properties of the phase `id`.
#[must_use]
pub const fn spec(id: PhaseId) -> PhaseSpec {
    use Limit::{Concurrent, InOrder};
    use Scope::{AllHosts, Cluster, ControlPlanes, EtcdHosts, FirstControlPlane, OtherControlPlanes, Workers};
    let (title, scope, concurrency, after_images) = match id {
        PhaseId::Preflight => ("Check the hosts", AllHosts, Concurrent, false),
        PhaseId::Prepare => ("Prepare the hosts", AllHosts, Concurrent, false),
        PhaseId::Distribute => ("Distribute the bundle", AllHosts, Concurrent, false),
        PhaseId::Packages => ("Install packages", AllHosts, Concurrent, false),
        // The steps name the order of the control planes themselves.
        PhaseId::Firewall => ("Load the firewall rules", AllHosts, Concurrent, false),
        PhaseId::Runtime => ("Install the runtime", AllHosts, Concurrent, false),
        PhaseId::Registry => ("Set up the registry", AllHosts, Concurrent, false),
        PhaseId::Images => ("Import the images", AllHosts, Concurrent, false),
        // The steps name their order themselves.
        PhaseId::Endpoint => ("Change the API endpoint", AllHosts, Concurrent, true),
        // Two members that restart at the same time could cost etcd its quorum.
        PhaseId::Etcd => ("Set up etcd", EtcdHosts, InOrder, true),
        PhaseId::Dns => ("Configure DNS and Services", Cluster, InOrder, true),
        PhaseId::Snapshot => ("Save etcd's data", Cluster, InOrder, true),
        // Only one control plane may be unavailable at a time, because etcd needs its quorum.
        PhaseId::UpgradeControlPlane => ("Upgrade the control planes", ControlPlanes, InOrder, true),
        PhaseId::UpgradeWorker => ("Upgrade the workers", Workers, Concurrent, true),
        PhaseId::SettingsControlPlane => ("Change settings of the control planes", ControlPlanes, InOrder, true),
        PhaseId::SettingsWorker => ("Change settings of the workers", Workers, Concurrent, true),
        PhaseId::Restore => ("Restore etcd's data", ControlPlanes, InOrder, true),
        PhaseId::Init => ("Start the first control plane", FirstControlPlane, InOrder, true),
        PhaseId::Reconnect => ("Connect the nodes to the restored cluster", AllHosts, Concurrent, false),
        // etcd accepts only one learner at a time.
        PhaseId::JoinControlPlane => ("Join the control planes", OtherControlPlanes, InOrder, true),
        PhaseId::JoinWorker => ("Join the workers", Workers, Concurrent, true),
        PhaseId::Cni => ("Set up the pod network", AllHosts, Concurrent, false),
        PhaseId::Label => ("Set labels and taints", Cluster, Concurrent, false),
        // The order of the inventory, because a chart may depend on an earlier one.
        PhaseId::Addons => ("Apply manifests and charts", Cluster, InOrder, true),
        PhaseId::Verify => ("Verify the cluster", Cluster, Concurrent, false),
        PhaseId::Prune => ("Remove old files and images", AllHosts, Concurrent, false),
        PhaseId::Certificates => ("Install certificates", AllHosts, Concurrent, false),
        PhaseId::Start => ("Start the control planes", AllHosts, Concurrent, false),
        PhaseId::Recover => ("Recover control planes with expired certificates", ControlPlanes, InOrder, false),
        PhaseId::StartWorker => ("Start the workers", Workers, Concurrent, false),
        PhaseId::RenewWorker => ("Renew certificates of the workers", Workers, Concurrent, false),
        PhaseId::RenewControlPlane => ("Renew certificates of the control planes", ControlPlanes, InOrder, false),
        PhaseId::Resume => ("Wait for the cluster", AllHosts, Concurrent, false),
        PhaseId::RotateCa => ("Rotate a CA", AllHosts, InOrder, false),
        PhaseId::RotateEncryptionKey => ("Rotate the encryption key", ControlPlanes, InOrder, false),
        PhaseId::RotateTokenKey => ("Rotate the key of service accounts", ControlPlanes, InOrder, false),
        // The steps name their order themselves.
        PhaseId::Reboot => ("Reboot the nodes", AllHosts, Concurrent, false),
        PhaseId::Repair => ("Take a node out or back", AllHosts, InOrder, false),
        PhaseId::Defragment => ("Defragment etcd", EtcdHosts, InOrder, false),
        PhaseId::Stop => ("Stop the cluster", AllHosts, Concurrent, false),
        // Each removal must leave etcd its quorum, and the other nodes need time to take over the pods.
        PhaseId::Leave => ("Remove nodes", AllHosts, InOrder, false),
        PhaseId::Reset => ("Reset the hosts", AllHosts, Concurrent, false),
    };
    // A worker that gets no certificate must not keep the control planes from theirs.
    let isolated = matches!(id, PhaseId::StartWorker | PhaseId::RenewWorker);
    PhaseSpec { id, title, scope, concurrency, after_images, isolated }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phase_table_has_the_order_of_the_phase_ids() {
        assert!(PHASES.is_sorted());
        for id in PHASES {
            assert_eq!(spec(id).id, id);
        }
    }
}
