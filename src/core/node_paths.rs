//! The paths of files and directories on nodes that several parts of the program use.

/// The file that names the cluster to which a host belongs. provision writes it before it changes anything else on the
/// host.
pub const CLAIM_FILE: &str = "/etc/provision/cluster";
/// The file that records that a host was once a complete member. From then on `apply` never resets the host.
pub const JOINED_FILE: &str = "/etc/provision/joined";
/// The file of a node with the approvals that changes of its cluster need.
pub const APPROVALS_FILE: &str = "/etc/provision/approvals.json";
/// The file of a node with the signatures that bundles of its cluster need. Earlier versions refuse an [`APPROVALS_FILE`]
/// without approvals, so this is a file of its own.
pub const SIGNERS_FILE: &str = "/etc/provision/signers.json";

/// The file of a host with the saved plans that have begun there, and those that are used up. It is beside the lease,
/// because it must outlast the steps of a reset.
pub const PLANS_FILE: &str = "/var/lib/provision-lease/plans.json";

/// The file of a control plane with the serial number of the newest bundle that the cluster has used.
pub const BUNDLE_FILE: &str = "/etc/provision/bundle";
/// The name of the component that is the pod network, then its releases like `NAMESPACE/NAME`, one on each line. On a
/// control plane.
pub const POD_NETWORK_FILE: &str = "/etc/provision/pod-network";
/// The resolv.conf of a kubelet that cannot use the one of its host.
pub const RESOLV_CONF: &str = "/etc/provision/resolv.conf";
/// The start of the directory for the data of a control plane from before a restore. The time follows.
pub const BEFORE_RESTORE: &str = "/var/lib/provision/before-restore-";
/// The CNI configuration that provision writes on a node for the plugin `bridge`.
pub const CNI_CONF: &str = "/etc/cni/net.d/10-provision.conflist";
/// The routes and the other network settings that a node keeps.
pub const NETWORK_CONF: &str = "/etc/provision/network.conf";
/// The program that keeps what [`NETWORK_CONF`] lists.
pub const NETWORK_PROGRAM: &str = "/usr/local/bin/provision-network";
/// The settings of provision for NetworkManager.
pub const NETWORK_MANAGER_DROP_IN: &str = "/etc/NetworkManager/conf.d/90-provision.conf";
/// The settings of provision for systemd-networkd.
pub const NETWORKD_DROP_IN: &str = "/etc/systemd/networkd.conf.d/90-provision.conf";
/// The drop-in that restores the settings of the host before each start of the kubelet.
pub const BEFORE_KUBELET: &str = "/etc/systemd/system/kubelet.service.d/20-provision.conf";
/// The directory on control planes with a file for each CA that the cluster had before a rotation, named by its digest.
pub const FORMER_CAS: &str = "/etc/provision/former-cas";
/// The copies of a surviving member's data and of the CAs, from which a recovery rebuilds the cluster.
pub const RECOVERY_DIR: &str = "/var/lib/provision/recovery";
/// Exists until the cluster runs with these copies. Afterwards they are older than its data.
pub const RECOVERY_PENDING: &str = "/var/lib/provision/recovery/pending";
/// The script that runs the site's command for a scheduled backup.
pub const EXPORT_SCRIPT: &str = "/etc/provision/export-backup.sh";
/// The name of the last backup for which that command ran, and its exit status.
pub const EXPORT_RESULT: &str = "/var/lib/provision/backup-export";
/// The kernel settings of provision.
pub const SYSCTL_FILE: &str = "/etc/sysctl.d/90-provision.conf";
/// The path of containerd's configuration.
pub const CONTAINERD_CONFIG: &str = "/etc/containerd/config.toml";
/// The directory of kubeadm's files.
pub const KUBERNETES_DIR: &str = "/etc/kubernetes";
/// The administrator's kubeconfig on a control plane.
pub const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";
/// The kubelet's kubeconfig. It refers to [`KUBELET_CLIENT`], or contains a certificate itself.
pub const KUBELET_CONF: &str = "/etc/kubernetes/kubelet.conf";
/// The directory from which the kubelet reads static pods.
pub const MANIFEST_DIR: &str = "/etc/kubernetes/manifests";
/// The directory of kubeadm's certificates and keys.
pub const PKI_DIR: &str = "/etc/kubernetes/pki";
/// The certificate of the cluster's CA.
pub const CLUSTER_CA: &str = "/etc/kubernetes/pki/ca.crt";
/// The key of the cluster's CA.
pub const CLUSTER_CA_KEY: &str = "/etc/kubernetes/pki/ca.key";
/// The start of the directories with the state of a rotation: one for each CA, [`KEY_ROTATION`] and
/// [`TOKEN_KEY_ROTATION`].
pub const ROTATIONS: &str = "/etc/kubernetes/pki/rotation-";
/// The directory on a control plane with the state of the rotation of the key that encrypts Secrets in etcd.
pub const KEY_ROTATION: &str = "/etc/kubernetes/pki/rotation-encryption-key";
/// The directory on a control plane with the state of the rotation of [`TOKEN_KEY`].
pub const TOKEN_KEY_ROTATION: &str = "/etc/kubernetes/pki/rotation-service-account-key";
/// The key that signs the tokens of service accounts.
pub const TOKEN_KEY: &str = "/etc/kubernetes/pki/sa.key";
/// The public keys whose tokens the API server accepts.
pub const TOKEN_PUBLIC_KEYS: &str = "/etc/kubernetes/pki/sa.pub";
/// The directory of the certificates and keys on a host of etcd.
pub const ETCD_DIR: &str = "/etc/provision/etcd";
/// The directory on a control plane for the client certificate and key of an external etcd that `provision` built. It
/// is not below /etc/kubernetes, because that directory is deleted when a failed join is cleaned up.
pub const ETCD_CLIENT_DIR: &str = "/etc/provision/etcd-client";
/// The certificates and keys of the etcd that Kubespray and KubeKey install as a unit.
pub const SITE_ETCD_DIR: &str = "/etc/ssl/etcd";
/// The certificate and the key of its CA.
pub const SITE_ETCD_CA: [&str; 2] = ["/etc/ssl/etcd/ssl/ca.pem", "/etc/ssl/etcd/ssl/ca-key.pem"];
/// The settings of the scheduled backups: an inventory that lists only this host.
pub const SNAPSHOT_SETTINGS: &str = "/etc/provision/etcd-snapshot.toml";
/// The file that records that the member was once part of a healthy etcd.
pub const ETCD_FORMED: &str = "/etc/provision/etcd/formed";
/// The file with the initial members for a member that starts without data.
pub const ETCD_INITIAL: &str = "/etc/provision/etcd/initial.env";
/// The directory of the certificates and keys on a host of the registry.
pub const REGISTRY_DIR: &str = "/etc/provision/registry";
/// The directory on control planes of the files that their components read.
pub const COMPONENT_FILES: &str = "/etc/provision/files";
/// The path of the registry's CA on every node.
pub const REGISTRY_CA: &str = "/etc/provision/registry-ca.crt";
/// The file that marks a started renewal on a node. While it exists, some programs may not use the new certificates yet.
pub const RENEWING: &str = "/etc/provision/renewing";
/// The file that records that a restore of etcd has started on this control plane. Until the restore has ended, only it
/// may install a control plane here.
pub const RESTORING: &str = "/etc/provision/restoring";
/// The file that exists on control planes and hosts of etcd from `cluster stop` until `cluster start`.
pub const STOPPED: &str = "/etc/provision/stopped";
/// The directory of the snapshots of etcd from before upgrades and stops.
pub const SNAPSHOT_DIR: &str = "/var/lib/provision/snapshots";
/// The directory of the units that provision writes.
pub const UNIT_DIR: &str = "/etc/systemd/system";
/// The path of containerd's unit.
pub const CONTAINERD_UNIT: &str = "/etc/systemd/system/containerd.service";
/// The limits that containers inherit. Every drop-in of the site is read after this one.
pub const CONTAINERD_LIMITS: &str = "/etc/systemd/system/containerd.service.d/00-provision.conf";
/// The unit that writes a scheduled backup.
pub const SNAPSHOT_SERVICE_FILE: &str = "/etc/systemd/system/provision-etcd-snapshot.service";
/// The timer of scheduled backups on a control plane.
pub const SNAPSHOT_TIMER_FILE: &str = "/etc/systemd/system/provision-etcd-snapshot.timer";
/// The unit that writes the metrics of a control plane.
pub const METRICS_SERVICE_FILE: &str = "/etc/systemd/system/provision-node-metrics.service";
/// The timer of [`METRICS_SERVICE_FILE`].
pub const METRICS_TIMER_FILE: &str = "/etc/systemd/system/provision-node-metrics.timer";
/// The program of [`METRICS_SERVICE_FILE`].
pub const METRICS_PROGRAM: &str = "/usr/local/bin/provision-node-metrics";
/// The directory of files with metrics, which node_exporter reads. All users can read them.
pub const METRICS_DIR: &str = "/var/lib/provision/metrics";
/// The file with the metrics of a control plane.
pub const METRICS_FILE: &str = "/var/lib/provision/metrics/provision_node.prom";
/// The directory of new settings until they are installed.
pub const SETTINGS_STAGE: &str = "/run/provision/settings";
/// The path of containerd's binary.
pub const CONTAINERD_PROGRAM: &str = "/usr/local/bin/containerd";
/// The data directory of an etcd that kubeadm runs, and often of one that the site runs.
pub const ETCD_DATA_DIR: &str = "/var/lib/etcd";
/// The static pod of etcd.
pub const ETCD_MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
/// The path of etcd's binary.
pub const ETCD_PROGRAM: &str = "/usr/local/bin/etcd";
/// The etcd of the bundle on a member during a restore, until the snapshot is proved and the member gets that program.
pub const ETCD_TRIAL_PROGRAM: &str = "/usr/local/bin/provision-etcd-trial";
/// The path of this program on a host that serves the registry or creates backups.
pub const PROVISION_PROGRAM: &str = "/usr/local/bin/provision";
/// The version and the digest of that program, when it did not come from a bundle.
pub const PROGRAM_RECORD: &str = "/var/lib/provision/program";
/// The directory of the kubelet's certificates.
pub const KUBELET_PKI_DIR: &str = "/var/lib/kubelet/pki";
/// The kubelet's client certificate and its key, in the file that the kubelet renews by itself while the API answers.
pub const KUBELET_CLIENT: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";
/// The firewall rules that the host loads at every boot.
pub const FIREWALL_RULES: &str = "/etc/provision/firewall.nft";
/// The unit that loads the firewall rules. It is the last file that is removed with them.
pub const FIREWALL_UNIT_FILE: &str = "/etc/systemd/system/provision-firewall.service";
/// The file with the mode of SELinux from before provision set one. While it exists, installed files get their labels.
pub const SELINUX_BEFORE: &str = "/etc/provision/selinux-before";
/// The programs that fapolicyd trusts for provision. While the file exists, each installed program is added to it.
pub const TRUST_FILE: &str = "/etc/fapolicyd/trust.d/provision";
/// The directory of what provision keeps on a node, such as the files of failed inits and joins.
pub const STATE_DIR: &str = "/var/lib/provision";
/// The directory of the host's lease. It is not below [`STATE_DIR`], because `reset` deletes that directory while it holds
/// the lease.
pub const LEASE_DIR: &str = "/var/lib/provision-lease";
/// The last hashes of the journals of the operations that changed the host.
pub const JOURNAL_HEADS: &str = "/var/lib/provision-lease/journals";
/// The key with which a control plane signs its scheduled backups. It never leaves the node.
pub const BACKUP_SIGNING_KEY: &str = "/var/lib/provision/backup-signing.key";
/// The directory on a node that stores the blobs of the bundle, each under its digest.
pub const NODE_BLOB_DIR: &str = "/var/lib/provision/blobs/sha256";
/// The directory of the snapshot and of the data created from it, until the data is put into place.
pub const ETCD_RESTORE_DIR: &str = "/var/lib/provision/etcd-restore";
/// The pods that ran when a restore began to take an upgrade back, until that restore has ended.
pub const RUNNING_PODS: &str = "/var/lib/provision/running-pods";
/// The directory of the snapshot on the node until it is copied off the node. Only root can read it.
pub const ETCD_SNAPSHOT_DIR: &str = "/var/lib/provision/etcd-snapshot";
/// The directory of a node's keys, requests and signed certificates. It is not below /etc/kubernetes, because that
/// directory is removed after a failed join, and people would have to sign the certificates again.
pub const NODE_KEYS: &str = "/var/lib/provision/pki";
/// The directory on a control plane in which a drill restores a snapshot. Only root can read it.
pub const ETCD_DRILL_DIR: &str = "/var/lib/provision/etcd-drill";
/// The result of the last drill of a scheduled backup.
pub const DRILL_RESULT: &str = "/var/lib/provision/etcd-drill.json";
/// The directory of the scheduled backups on a control plane.
pub const BACKUP_DIR: &str = "/var/lib/provision-backups";
/// The list of the images that the registry serves, in the format of `bundle.json`.
pub const SERVED_BUNDLE: &str = "/var/lib/provision/registry/bundle.json";
/// The directory of the records of current settings.
pub const SETTINGS_DIR: &str = "/var/lib/provision/settings";
/// The backup of containerd's configuration. It exists until a change has proved healthy.
pub const RUNTIME_BEFORE: &str = "/var/lib/provision/settings/containerd-before/config.toml";
/// The record of the settings that a control plane last received.
pub const CONTROL_PLANE_KEPT: &str = "/var/lib/provision/settings/control-plane.yaml";
/// The record of the settings that kube-proxy last received.
pub const PROXY_KEPT: &str = "/var/lib/provision/settings/kube-proxy.yaml";
/// The record of the settings that a kubelet last received.
pub const KUBELET_KEPT: &str = "/var/lib/provision/settings/kubelet.yaml";
/// The directory in which the kubelet keeps the logs of containers.
pub const POD_LOG_DIR: &str = "/var/log/pods";
/// The directory of the records of the site's files on a host.
pub const SITE_RECORDS: &str = "/var/lib/provision/site";
/// The place of the content of a file of the site until it is installed.
pub const SITE_STAGE: &str = "/run/provision/site-file";
/// The settings of provision for systemd-timesyncd.
pub const TIMESYNCD_DROP_IN: &str = "/etc/systemd/timesyncd.conf.d/90-provision.conf";
/// The file that exists until a host that has to reboot has done so. /run is in memory.
pub const REBOOT_DUE: &str = "/run/provision/reboot-due";
/// The record of an unfinished update of packages: their names, and the line `.` when they are installed.
pub const PACKAGE_UPDATE: &str = "/var/lib/provision/package-update";
/// The file with the state of a host in an unfinished `node reboot`.
pub const REBOOTING: &str = "/var/lib/provision/rebooting";

/// All files that provision writes to a host outside its own directories.
pub const INSTALLED_FILES: &[&str] = &[
    "/etc/systemd/system/containerd.service",
    CONTAINERD_LIMITS,
    "/etc/systemd/system/kubelet.service",
    "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf",
    "/etc/systemd/system/provision-pod-routes.service",
    "/etc/systemd/system/provision-registry.service",
    "/etc/systemd/system/provision-etcd-snapshot.service",
    "/etc/systemd/system/provision-etcd-snapshot.timer",
    METRICS_SERVICE_FILE,
    METRICS_TIMER_FILE,
    METRICS_PROGRAM,
    FIREWALL_UNIT_FILE,
    PROVISION_PROGRAM,
    TRUST_FILE,
    BEFORE_KUBELET,
    NETWORK_PROGRAM,
    NETWORK_MANAGER_DROP_IN,
    NETWORKD_DROP_IN,
    "/etc/sysctl.d/90-provision.conf",
    "/etc/modules-load.d/provision.conf",
    "/etc/apt/sources.list.d/provision.sources",
    "/etc/yum.repos.d/provision.repo",
    "/etc/containerd/config.toml",
    "/etc/cni/net.d/10-provision.conflist",
    "/etc/kubernetes/manifests/haproxy.yaml",
    "/etc/kubernetes/manifests/haproxy-next.yaml",
    "/etc/kubernetes/manifests/keepalived.yaml",
    "/etc/kubernetes/manifests/kube-vip.yaml",
    "/usr/local/bin/kubeadm",
    "/usr/local/bin/kubelet",
    "/usr/local/bin/kubectl",
    "/usr/local/bin/crictl",
    "/etc/systemd/system/provision-etcd.service",
    "/usr/local/bin/etcd",
    ETCD_TRIAL_PROGRAM,
    "/usr/local/bin/etcdctl",
    "/usr/local/bin/etcdutl",
    "/usr/local/bin/helm",
    "/usr/local/bin/containerd",
    "/usr/local/bin/containerd-shim",
    "/usr/local/bin/containerd-shim-runc-v1",
    "/usr/local/bin/containerd-shim-runc-v2",
    "/usr/local/bin/containerd-stress",
    "/usr/local/bin/ctr",
    "/usr/local/sbin/runc",
];
