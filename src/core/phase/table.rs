//! Every phase, as one row of a table.

use serde::{Deserialize, Serialize};

use super::{Limit, PhaseSpec, Scope, Turns};

/// A row has the name, the title, the [`Scope`], the [`Limit`], the [`Turns`], and the fields of [`PhaseSpec`] that are true.
macro_rules! phases {
    ($(
        $(#[$doc:meta])*
        $id:ident($name:literal, $title:literal, $scope:ident, $limit:ident, $turns:ident $(, $flag:ident)*),
    )*) => {
        /// A phase; the order of the variants is the order of the phases.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum PhaseId {
            $($(#[$doc])* #[serde(rename = $name)] $id,)*
        }

        /// All phases, in their order.
        pub const PHASES: [PhaseId; [$($name),*].len()] = [$(PhaseId::$id),*];

        impl PhaseId {
            /// The name of the phase in plans and in the output.
            #[must_use]
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$id => $name,)*
                }
            }

            /// How the phase treats the hosts that serve.
            #[must_use]
            pub fn turns(self) -> Turns {
                match self {
                    $(Self::$id => Turns::$turns,)*
                }
            }
        }

        /// The properties of the phase `id`.
        #[must_use]
        pub const fn spec(id: PhaseId) -> PhaseSpec {
            match id {
                $(PhaseId::$id => PhaseSpec { $($flag: true,)* ..plain(id, $title, Scope::$scope, Limit::$limit) },)*
            }
        }
    };
}

const fn plain(id: PhaseId, title: &'static str, scope: Scope, concurrency: Limit) -> PhaseSpec {
    PhaseSpec { id, title, scope, concurrency, after_images: false, isolated: false }
}

phases! {
    /// Read-only checks of the hosts.
    Preflight("preflight", "Check the hosts", AllHosts, Concurrent, None),
    /// Kernel modules, sysctls, swap and host names.
    Prepare("prepare", "Prepare the hosts", AllHosts, Concurrent, None),
    /// Copies the blobs to the content store of each node.
    Distribute("distribute", "Distribute the bundle", AllHosts, Concurrent, None),
    /// Packages of the operating system.
    Packages("packages", "Install packages", AllHosts, Concurrent, None),
    /// Firewall rules, one control plane at a time.
    // The steps name the order of the control planes themselves.
    Firewall("firewall", "Load the firewall rules", AllHosts, Concurrent, None),
    /// Installs containerd, runc, the CNI plugins and the kubelet with their units.
    Runtime("runtime", "Install the runtime", AllHosts, Concurrent, None),
    /// The pod network's configuration on each node.
    Cni("cni", "Set up the pod network", AllHosts, Concurrent, None),
    /// The built-in registry, and the trust of all nodes in its CA.
    Registry("registry", "Set up the registry", AllHosts, Concurrent, None),
    /// Imports the images into containerd.
    Images("images", "Import the images", AllHosts, Concurrent, None),
    /// Changes the static pods of the API endpoint: control planes one at a time, then workers in waves.
    // The steps name their order themselves.
    Endpoint("endpoint", "Change the API endpoint", AllHosts, Concurrent, OwnChecks, after_images),
    /// An external etcd that provision builds, one member at a time.
    // Two members that restart at the same time could cost etcd its quorum.
    Etcd("etcd", "Set up etcd", EtcdHosts, InOrder, OwnChecks, after_images),
    /// Restores kube-proxy and CoreDNS, and changes the configuration of CoreDNS, in a running cluster.
    Dns("dns", "Configure DNS and Services", Cluster, InOrder, None, after_images),
    /// Saves the data of etcd before the running cluster changes.
    Snapshot("snapshot", "Save etcd's data", Cluster, InOrder, None, after_images),
    /// Upgrades the control planes, one at a time.
    // Only one control plane may be unavailable at a time, because etcd needs its quorum.
    UpgradeControlPlane(
        "upgrade-control-plane", "Upgrade the control planes", ControlPlanes, InOrder, Checked, after_images
    ),
    /// Upgrades the workers in waves.
    UpgradeWorker("upgrade-worker", "Upgrade the workers", Workers, Concurrent, Checked, after_images),
    /// Changes settings of the control planes, one at a time.
    SettingsControlPlane(
        "settings-control-plane", "Change settings of the control planes", ControlPlanes, InOrder, Checked, after_images
    ),
    /// Changes settings of the workers in waves.
    SettingsWorker("settings-worker", "Change settings of the workers", Workers, Concurrent, Checked, after_images),
    /// Creates etcd's data on one control plane from a backup, and clears the others.
    Restore("restore", "Restore etcd's data", ControlPlanes, InOrder, Impossible, after_images),
    /// Runs `kubeadm init` on the first control plane.
    Init("init", "Start the first control plane", FirstControlPlane, InOrder, Impossible, after_images),
    /// Connects the nodes that kept running to the restored cluster.
    Reconnect("reconnect", "Connect the nodes to the restored cluster", AllHosts, Concurrent, Impossible),
    /// Joins the other control planes, one at a time.
    // etcd accepts only one learner at a time.
    JoinControlPlane(
        "join-control-plane", "Join the control planes", OtherControlPlanes, InOrder, Impossible, after_images
    ),
    /// Joins the workers.
    JoinWorker("join-worker", "Join the workers", Workers, Concurrent, Impossible, after_images),
    /// Sets labels and taints, and approves the certificates of kubelets.
    Label("label", "Set labels and taints", Cluster, Concurrent, None),
    /// Applies manifests and installs charts.
    // The order of the inventory, because a chart may depend on an earlier one.
    Addons("addons", "Apply manifests and charts", Cluster, InOrder, None, after_images),
    /// Tests the cluster.
    Verify("verify", "Verify the cluster", Cluster, Concurrent, None),
    /// Encrypts the Secrets from before the encryption, and creates the first backup.
    Protect("protect", "Protect the data", ControlPlanes, Concurrent, None),
    /// Removes what earlier bundles have left on the hosts.
    Prune("prune", "Remove old files and images", AllHosts, Concurrent, None),
    /// Installs signed certificates beside the keys of the nodes.
    Certificates("certificates", "Install certificates", AllHosts, Concurrent, None),
    /// Starts etcd and the control planes of a stopped cluster.
    Start("start", "Start the control planes", AllHosts, Concurrent, Impossible),
    /// Gives new certificates to control planes that do not serve because theirs expired.
    Recover("recover", "Recover control planes with expired certificates", ControlPlanes, InOrder, Impossible),
    /// Starts the workers of a stopped cluster.
    // A worker that gets no certificate must not keep the control planes from theirs.
    StartWorker("start-worker", "Start the workers", Workers, Concurrent, Impossible, isolated),
    /// Gives new certificates to workers.
    // A worker that gets no certificate must not keep the control planes from theirs.
    RenewWorker("renew-worker", "Renew certificates of the workers", Workers, Concurrent, Impossible, isolated),
    /// Gives new certificates to control planes that serve, one at a time.
    RenewControlPlane(
        "renew-control-plane", "Renew certificates of the control planes", ControlPlanes, InOrder, Checked
    ),
    /// Waits until a cluster that was stopped works.
    Resume("resume", "Wait for the cluster", AllHosts, Concurrent, None),
    /// Replaces a CA, one node at a time.
    RotateCa("rotate-ca", "Rotate a CA", AllHosts, InOrder, Checked),
    /// Replaces the key that encrypts Secrets in etcd, one control plane at a time.
    RotateEncryptionKey("rotate-encryption-key", "Rotate the encryption key", ControlPlanes, InOrder, Checked),
    /// Replaces the key that signs the tokens of service accounts, one control plane at a time.
    RotateTokenKey("rotate-token-key", "Rotate the key of service accounts", ControlPlanes, InOrder, Checked),
    /// Reboots the control planes one at a time, and the workers in waves.
    // The steps name their order themselves.
    Reboot("reboot", "Reboot the nodes", AllHosts, Concurrent, Checked),
    /// Takes a node out of service for a repair, or returns it to service.
    Repair("repair", "Take a node out or back", AllHosts, InOrder, Checked),
    /// Defragments the members of etcd, one at a time.
    Defragment("defragment", "Defragment etcd", EtcdHosts, InOrder, OwnChecks),
    /// Stops all containers of a cluster, and etcd.
    Stop("stop", "Stop the cluster", AllHosts, Concurrent, Impossible),
    /// Removes nodes from the cluster, one after the other.
    // Each removal must leave etcd its quorum, and the other nodes need time to take over the pods.
    Leave("leave", "Remove nodes", AllHosts, InOrder, Impossible),
    /// Uninstalls Kubernetes from a host.
    Reset("reset", "Reset the hosts", AllHosts, Concurrent, Impossible),
}
