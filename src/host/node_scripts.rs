//! The shell scripts that run on nodes. Each is in the folder of its topic, and describes its arguments at the top.
//!
//! A line of a table has the variant, the name in journals and errors, and the files below `src` that are joined.

use serde::{Deserialize, Serialize};

macro_rules! scripts {
    ($(#[$doc:meta])* $kind:ident; $($variant:ident $name:literal: $($file:literal),+;)*) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum $kind {
            $($variant,)*
        }

        impl $kind {
            /// All scripts of this kind.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// The name in journals and errors.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// The text, for a POSIX shell. It begins with `prelude.sh`.
            #[must_use]
            pub fn text(self) -> &'static str {
                match self { $(Self::$variant => concat!(include_str!("prelude.sh"), $(include_str!(concat!("../", $file)),)+),)* }
            }
        }
    };
}

scripts! {
    /// A script that runs as a command, and may change its host.
    Script;
    ApiAnswers "api-answers": "action/join/api_answers.sh";
    ApiPut "api-put": "cluster/api/put.sh";
    Append "append": "action/execute/append.sh";
    ApproveCertificates "approve-certificates": "action/serving/approve_certificates.sh";
    BootstrapKubelet "bootstrap-kubelet": "action/settings/kubelet_up.sh", "action/bootstrap/kubelet.sh";
    CheckComponent "check-component": "action/checks/check.sh";
    Clear "clear":
        "action/reset/arguments.sh",
        "host/remove.sh",
        "action/execute/copy_tree.sh",
        "action/reset/data_dirs.sh",
        "action/reset/set_aside.sh",
        "action/reset/reset.sh";
    ClearPlane "clear-plane":
        "action/reset/arguments.sh",
        "host/remove.sh",
        "action/execute/copy_tree.sh",
        "action/reset/data_dirs.sh",
        "action/reset/set_aside.sh",
        "action/power/select.sh",
        "action/restore/clear_plane.sh";
    ClusterInfo "cluster-info": "action/restore/cluster_info.sh";
    ControlPlaneSettings "control-plane-settings":
        "host/remove.sh",
        "action/settings/static_pod_tasks.sh",
        "action/execute/kubeadm_flushed.sh",
        "action/settings/settings_control_plane.sh";
    CopyEtcdData "copy-etcd-data":
        "host/remove.sh",
        "cluster/state/etcd/access.sh",
        "cluster/state/etcd/own_member.sh",
        "action/execute/etcd_util.sh",
        "action/backup/trial.sh",
        "action/recovery/copy_data.sh";
    CopyKeys "copy-keys": "action/recovery/copy_keys.sh";
    Definitions "definitions":
        "host/remove.sh",
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/addons/values.sh",
        "action/addons/render.sh",
        "action/addons/definitions.sh";
    Drain "drain": "action/drain/drain.sh";
    DryRun "dry-run":
        "host/remove.sh",
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/addons/values.sh",
        "action/addons/render.sh",
        "action/addons/dry_run.sh";
    EncryptedObjects "encrypted-objects":
        "cluster/state/etcd/access.sh",
        "cluster/state/settings/api_flags.sh",
        "action/encryption/execute/objects.sh";
    EtcdDrill "etcd-drill":
        "host/remove.sh",
        "cluster/state/settings/api_flags.sh",
        "action/execute/etcd_util.sh",
        "action/backup/trial.sh",
        "action/backup/drill.sh";
    EtcdDrillSpace "etcd-drill-space": "action/backup/drill_space.sh";
    EtcdMaintain "etcd-maintain": "cluster/state/etcd/access.sh", "action/etcd_space/maintain.sh";
    EtcdMember "etcd-member": "cluster/state/etcd/access.sh", "action/etcd/etcd_member.sh";
    EtcdMemberPlace "etcd-member-place": "host/remove.sh", "action/execute/copy_tree.sh", "action/restore/member_place.sh";
    EtcdPlace "etcd-place": "host/remove.sh", "action/execute/copy_tree.sh", "action/restore/etcd_place.sh";
    EtcdProve "etcd-prove":
        "host/remove.sh",
        "cluster/state/etcd/access.sh",
        "action/execute/etcd_util.sh",
        "action/backup/trial.sh",
        "action/restore/running_pods.sh",
        "action/restore/prove.sh";
    EtcdSnapshot "etcd-snapshot":
        "host/remove.sh",
        "cluster/state/etcd/access.sh",
        "action/execute/etcd_util.sh",
        "action/backup/snapshot.sh";
    EtcdStage "etcd-stage": "host/remove.sh", "action/execute/etcd_util.sh", "action/restore/etcd_stage.sh";
    EtcdTakeOver "etcd-take-over": "cluster/state/etcd/access.sh", "action/etcd/take_over.sh";
    FirewallConfirm "firewall-confirm": "action/firewall/firewall_previous.sh", "action/firewall/firewall_confirm.sh";
    FirewallRemove "firewall-remove": "action/firewall/firewall_previous.sh", "action/firewall/firewall_remove.sh";
    FirewallTry "firewall-try": "action/firewall/firewall_previous.sh", "action/firewall/firewall_try.sh";
    FirewallUndo "firewall-undo": "action/firewall/firewall_previous.sh", "action/firewall/firewall_undo.sh";
    FirstBackup "first-backup": "action/protection/first_backup.sh";
    Fsync "fsync": "cluster/facts/fsync.sh";
    Gate "gate": "action/gate/command.sh";
    Hook "hook": "action/site/hook.sh";
    Import "import":
        "host/remove.sh",
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/images/unpacked.sh",
        "action/images/tar.sh",
        "action/images/import.sh";
    Install "install":
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/files/hashed.sh",
        "action/files/trust.sh",
        "action/files/install.sh";
    Keep "keep": "host/sha256.sh", "action/upgrade/keep.sh";
    Kubeadm "kubeadm": "action/execute/kubeadm_flushed.sh", "action/execute/kubeadm.sh";
    KubeadmUpgrade "kubeadm-upgrade":
        "host/remove.sh",
        "action/execute/kubeadm_flushed.sh",
        "action/upgrade/kubeadm_upgrade.sh";
    KubeletRestart "kubelet-restart": "action/settings/kubelet_up.sh", "action/settings/kubelet_restart.sh";
    KubeletSettings "kubelet-settings":
        "action/settings/kubelet_up.sh",
        "action/settings/keep_serving.sh",
        "action/execute/kubeadm_flushed.sh",
        "action/settings/settings_kubelet.sh";
    Lease "lease": "host/remove.sh", "host/lease.sh";
    LeftOver "left-over": "action/execute/left_over.sh";
    MakeKeys "make-keys": "action/execute/program.sh";
    KeepObjects "keep-objects":
        "cluster/state/addons/unknown_kinds.sh",
        "action/addons/objects.sh",
        "action/addons/keep_objects.sh";
    Manifest "manifest":
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "cluster/state/addons/unknown_kinds.sh",
        "action/addons/objects.sh",
        "action/addons/manifest.sh";
    PackagesDeb "packages-deb":
        "host/remove.sh",
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/packages/older_deb.sh",
        "action/packages/packages_pool.sh",
        "action/packages/packages_apt.sh",
        "action/packages/reboot_due.sh";
    PackagesRpm "packages-rpm":
        "host/remove.sh",
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/packages/older_rpm.sh",
        "action/packages/packages_pool.sh",
        "action/packages/packages_dnf.sh",
        "action/packages/reboot_due.sh";
    PlaceCertificates "place-certificates": "cluster/state/certificates/place_certificates.sh";
    PlaceFile "place-file":
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/files/trust.sh",
        "action/site/use.sh",
        "action/site/place.sh";
    ProxySettings "proxy-settings": "cluster/state/addons/daemon_pods.sh", "action/absent/roll.sh", "action/settings/settings_proxy.sh";
    Prune "prune": "action/prune/prune.sh";
    RecordChecks "record-checks": "action/checks/record.sh";
    RecordEncryption "record-encryption": "action/protection/record_encryption.sh";
    RelayEnd "relay-end": "action/relay/stop.sh", "action/relay/end.sh";
    RelayFetch "relay-fetch": "action/relay/stop.sh", "action/relay/fetch.sh";
    RelayStart "relay-start": "host/sha256.sh", "action/relay/stop.sh", "action/relay/start.sh";
    ReadPiece "read-piece": "action/execute/read_piece.sh";
    Release "release":
        "host/remove.sh",
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/addons/values.sh",
        "action/addons/release.sh";
    ReleaseAddress "release-address": "action/power/select.sh", "action/virtual_address/release.sh";
    RemoveLeftovers "remove-leftovers":
        "action/reset/arguments.sh",
        "host/remove.sh",
        "action/reset/iptables.sh",
        "action/reset/network.sh",
        "action/reset/leftovers.sh";
    RemovePlacedFile "remove-placed-file": "action/site/use.sh", "action/site/remove.sh";
    RemoveTree "remove-tree": "host/remove.sh", "action/execute/remove_tree.sh";
    RepairAddon "repair-addon": "action/kubeadm_addons/repair.sh";
    ReplaceEndpointPod "replace-endpoint-pod": "action/endpoint/replace_pod.sh";
    ReplaceTokens "replace-tokens": "action/token_key/replace_tokens.sh";
    RestoreRuntime "restore-runtime": "host/remove.sh", "action/other_runtime/restore.sh";
    RollOut "roll-out": "cluster/state/addons/daemon_pods.sh", "action/absent/roll.sh", "action/absent/roll_out.sh";
    Rollback "rollback": "host/sha256.sh", "action/files/trust.sh", "action/settings/drop_ins.sh", "action/upgrade/rollback.sh";
    RotationKeep "rotation-keep": "action/rotation/execute/keep.sh";
    RotationKubeconfig "rotation-kubeconfig": "action/renewal/kubeconfig.sh";
    RotationKubeletPem "rotation-kubelet-pem": "action/renewal/kubelet_pem.sh";
    RotationPlaceKey "rotation-place-key": "action/rotation/execute/place_key.sh";
    RotationPublish "rotation-publish": "action/rotation/execute/publish.sh";
    RuntimeSettings "runtime-settings": "host/remove.sh", "action/settings/drop_ins.sh", "action/settings/settings_runtime.sh";
    SaveRuntime "save-runtime": "host/remove.sh", "cluster/state/system/other_runtimes.sh", "action/other_runtime/save.sh";
    ServedCertificates "served-certificates": "action/renewal/served.sh";
    SetSelinux "set-selinux":
        "cluster/state/system/selinux_common.sh",
        "action/selinux/selinux_config.sh",
        "action/selinux/set_selinux.sh";
    SettingsBack "settings-back": "action/settings/static_pod_tasks.sh", "action/settings/settings_back.sh";
    SignCertificates "sign-certificates": "action/execute/program.sh";
    SiteFirewall "site-firewall": "cluster/state/network/site_firewall_common.sh", "action/firewall/site_firewall.sh";
    Snapshot "snapshot": "host/remove.sh", "cluster/state/etcd/access.sh", "action/upgrade/snapshot.sh";
    StaticPodRecreate "static-pod-recreate":
        "host/remove.sh",
        "action/settings/static_pod_tasks.sh",
        "action/renewal/recreate_static_pod.sh";
    StaticPodRestart "static-pod-restart": "action/execute/restart.sh";
    StopContainers "stop-containers": "action/power/select.sh", "action/power/stop.sh";
    StoredResources "stored-resources": "action/encryption/execute/resources.sh";
    Swapoff "swapoff": "action/system/swapoff.sh";
    Sysctl "sysctl": "action/system/sysctl.sh";
    Systemctl "systemctl":
        "action/settings/static_pod_tasks.sh",
        "action/units/static_pods.sh",
        "action/units/systemctl.sh";
    TestPodNetwork "test-pod-network": "action/network/test_pod_network.sh";
    TestPolicies "test-policies": "action/network/test_policies.sh";
    TrustPrograms "trust-programs": "host/sha256.sh", "action/files/trust.sh", "action/files/trust_programs.sh";
    Uninstall "uninstall":
        "action/reset/arguments.sh",
        "host/remove.sh",
        "action/reset/data_dirs.sh",
        "action/reset/shared_files.sh",
        "cluster/state/system/selinux_common.sh",
        "cluster/state/network/site_firewall_common.sh",
        "action/reset/iptables.sh",
        "action/reset/network.sh",
        "action/selinux/selinux_config.sh",
        "action/reset/uninstall.sh";
    UninstallRelease "uninstall-release": "action/addons/uninstall_release.sh";
    Unpack "unpack":
        "host/sha256.sh",
        "action/files/check_blob.sh",
        "action/files/hashed.sh",
        "action/files/trust.sh",
        "action/files/unpack.sh";
    UpgradeAddons "upgrade-addons": "cluster/state/addons/daemon_pods.sh", "action/absent/roll.sh", "action/upgrade/upgrade_addons.sh";
    UploadSettings "upload-settings": "action/settings/settings_upload.sh";
    UseOwnApiServer "use-own-api-server": "action/endpoint/own_api_server.sh";
    StopRelease "stop-release": "action/addons/stop_release.sh";
    Why "why": "action/execute/why.sh";
    WhyJob "why-job": "action/execute/why_job.sh";
}

scripts! {
    /// A script that runs as a probe, and only reads.
    Query;
    AdoptCluster "adopt-cluster": "cluster/adoption/say.sh", "cluster/adoption/cluster.sh";
    AdoptManifests "adopt-manifests": "cluster/adoption/manifests.sh";
    AdoptNode "adopt-node":
        "cluster/adoption/say.sh",
        "cluster/state/files/site_balancer.sh",
        "cluster/adoption/node.sh",
        "cluster/adoption/files.sh",
        "cluster/adoption/etcd.sh";
    Api "api": "cluster/api/request.sh", "cluster/api/get.sh";
    Audit "audit": "cluster/state/settings/api_flags.sh", "cluster/state/settings/audit.sh";
    Bounded "bounded": "cluster/state/etcd/access.sh", "ops/support/bounded.sh";
    Certs "certs": "cluster/state/certificates/kubeconfigs.sh", "cluster/state/certificates/certs.sh";
    Checked "checked": "cluster/state/addons/checked.sh";
    ClusterSettings "cluster-settings": "cluster/state/settings/cluster_settings.sh";
    ClusterStatus "cluster-status": "cluster/api/request.sh", "cluster/state/etcd/access.sh", "cluster/state/control_plane/status.sh";
    Configz "configz": "cluster/api/request.sh", "cluster/state/settings/configz.sh";
    Containers "containers": "action/power/select.sh", "action/power/containers.sh";
    ControlPlane "control-plane": "cluster/api/request.sh", "cluster/state/control_plane/control_plane.sh";
    Corefile "corefile": "cluster/state/network/dns/corefile.sh";
    Dns "dns": "cluster/state/network/dns.sh";
    DryRun "dry-run": "cluster/drain/forecast/dry_run.sh";
    Effects "effects": "cluster/state/network/effects.sh";
    Encrypted "encrypted": "cluster/encryption/encrypted.sh";
    Etcd "etcd": "cluster/state/etcd/access.sh", "cluster/state/etcd/etcd.sh";
    EtcdCluster "etcd-cluster": "cluster/state/etcd/access.sh", "cluster/state/etcd/own_member.sh", "cluster/state/etcd/cluster_id.sh";
    EtcdHost "etcd-host": "cluster/state/system/unit_states.sh", "cluster/state/etcd/host.sh";
    EtcdQuorum "etcd-quorum": "cluster/state/etcd/access.sh", "cluster/state/etcd/quorum.sh";
    EtcdSpace "etcd-space": "cluster/state/etcd/access.sh", "cluster/state/etcd/space.sh";
    ExternalEtcd "external-etcd": "cluster/state/etcd/external.sh";
    Facts "facts": "cluster/state/system/module_state.sh", "cluster/state/system/other_runtimes.sh", "cluster/facts/site.sh", "cluster/facts/facts.sh";
    Firewall "firewall": "cluster/state/network/firewall.sh";
    FirewallTable "firewall-table": "cluster/state/network/firewall_table.sh";
    Identity "identity": "cluster/state/certificates/identity.sh";
    KubeadmAddons "kubeadm-addons": "cluster/state/addons/kubeadm_addons.sh";
    KubeadmStatus "kubeadm-status": "cluster/state/control_plane/kubeadm_status.sh";
    Kubelet "kubelet": "cluster/api/request.sh", "cluster/state/nodes/kubelet.sh";
    KubeletVersion "kubelet-version": "cluster/state/nodes/kubelet_version.sh";
    LeaseObject "lease-object": "cluster/api/request.sh", "cluster/state/control_plane/lease_object.sh";
    Manifest "manifest": "cluster/state/addons/manifest.sh";
    ManifestObjects "manifest-objects": "cluster/state/addons/unknown_kinds.sh", "cluster/state/addons/manifest_objects.sh";
    Module "module": "cluster/state/system/module_state.sh", "cluster/state/system/module.sh";
    Names "names": "cluster/api/names.sh";
    NetworkPrograms "network-programs": "cluster/state/network/network_programs.sh";
    NodeKeys "node-keys": "cluster/state/certificates/node_keys.sh";
    NodeState "node-state": "cluster/api/request.sh", "cluster/state/system/unit_states.sh", "cluster/state/nodes/node_state.sh";
    Nodes "nodes": "cluster/api/request.sh", "cluster/state/nodes/nodes.sh";
    OldPods "old-pods": "cluster/state/addons/daemon_pods.sh", "cluster/state/addons/old_pods.sh";
    PackagesDeb "packages-deb": "cluster/state/system/packages_deb.sh";
    PackagesRpm "packages-rpm": "cluster/state/system/packages_rpm.sh";
    PlaceCertificates "place-certificates": "cluster/state/certificates/place_certificates.sh";
    Reach "reach": "cluster/state/network/reach.sh";
    Release "release": "cluster/state/addons/release.sh";
    ReleaseObjects "release-objects": "cluster/state/addons/release_objects.sh";
    Releases "releases": "cluster/state/addons/releases.sh";
    Remains "remains":
        "action/reset/arguments.sh",
        "host/remove.sh",
        "action/reset/data_dirs.sh",
        "action/reset/iptables.sh",
        "action/reset/network.sh",
        "action/reset/remains.sh";
    RemovedApis "removed-apis": "cluster/drain/forecast/removed_apis.sh";
    Resolver "resolver": "cluster/state/network/dns/resolver.sh";
    Rotation "rotation": "cluster/state/certificates/kubeconfigs.sh", "cluster/state/certificates/rotation.sh";
    Runtimes "runtimes": "cluster/state/system/other_runtimes.sh", "cluster/state/system/runtimes.sh";
    Selinux "selinux": "cluster/state/system/selinux_common.sh", "cluster/state/system/selinux.sh";
    RunningPods "running-pods": "cluster/state/etcd/access.sh", "cluster/state/etcd/running_pods.sh";
    Serving "serving": "cluster/state/certificates/serving.sh";
    SimulateDeb "simulate-deb": "cluster/state/system/simulate_deb.sh";
    SimulateRpm "simulate-rpm": "cluster/state/system/simulate_rpm.sh";
    SiteFirewall "site-firewall": "cluster/state/network/site_firewall_common.sh", "cluster/state/network/site_firewall.sh";
    Snapshot "snapshot": "cluster/state/etcd/snapshot.sh";
    Starts "starts": "cluster/state/control_plane/starts.sh";
    StaticPods "static-pods": "cluster/api/request.sh", "cluster/state/control_plane/static_pods.sh";
    Stored "stored": "cluster/state/files/stored.sh";
    Survivor "survivor":
        "cluster/state/etcd/access.sh",
        "cluster/state/etcd/own_member.sh",
        "action/execute/etcd_util.sh",
        "cluster/state/etcd/survivor.sh";
    Swap "swap": "cluster/state/system/swap.sh";
    Unmanaged "unmanaged": "cluster/state/files/site_balancer.sh", "cluster/state/files/unmanaged.sh";
    Upgrade "upgrade": "cluster/state/system/unit_states.sh", "cluster/state/upgrade.sh";
    Vitals "vitals": "cluster/state/etcd/access.sh", "cluster/state/etcd/own_member.sh", "cluster/state/control_plane/vitals.sh";
    Workloads "workloads": "cluster/state/addons/workloads.sh";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_files_of_every_script_have_valid_syntax() -> std::io::Result<()> {
        let scripts = Script::ALL.iter().map(|script| (script.name(), script.text()));
        for (name, text) in scripts.chain(Query::ALL.iter().map(|query| (query.name(), query.text()))) {
            let out = std::process::Command::new("sh").args(["-n", "-c", text]).output()?;
            assert!(out.status.success(), "{name}: {}", String::from_utf8_lossy(&out.stderr));
        }
        Ok(())
    }
}
