//! The actions of a plan: what each one probes, when it has nothing left to do, and what it changes.
//!
//! The file of an action holds its data and its pure part, [`Spec`]. The folder of the same name has the code and the
//! scripts that change hosts. A new action needs a struct that implements [`Spec`], and a line in the table below.

mod absent;
mod addons;
pub(crate) mod backup;
mod bootstrap;
mod certificates;
mod checks;
mod control_plane;
mod dns;
mod drain;
mod effects;
pub mod encryption;
mod endpoint;
mod etcd;
mod etcd_space;
pub mod execute;
mod files;
mod firewall;
mod gate;
mod images;
mod impact;
mod join;
mod kubeadm_addons;
mod leave;
mod network;
mod nodes;
mod other_runtime;
mod packages;
mod power;
mod protection;
pub mod prune;
mod reboot;
pub(crate) mod recovery;
mod registry;
pub(crate) mod relay;
mod renewal;
mod repair;
mod reset;
mod restore;
pub mod rotation;
mod selinux;
mod serving;
mod settings;
mod site;
mod spec;
mod system;
pub mod token_key;
mod trust;
mod units;
mod upgrade;
mod virtual_address;

use serde::{Deserialize, Serialize};

use self::execute::context::WrittenFile;

pub use absent::{HoldNodes, RollOut};
pub use addons::{ApplyDefinitions, ApplyManifest, HelmRelease, KeepObjects, UninstallRelease, WaitComponent};
pub use backup::{DrillSnapshot, FetchSnapshot, ReadBackupFiles, SaveSnapshot, SendSnapshot};
pub use bootstrap::BootstrapKubelet;
pub use certificates::{CreateKeys, PlaceCertificates, ShareServiceAccounts};
pub use checks::{CheckComponent, UNCHECKED};
pub use control_plane::{RestartPods, WaitControlPlane, WaitStaticPods};
pub use dns::{Replaces, SpreadDns, WriteCorefile};
pub use drain::{Cordon, Drain, Evacuate, Uncordon};
pub use effects::CheckNode;
pub use encryption::{
    CheckEncryption, EncryptObjects, RemoveEncryptionKey, SaveEncryptionKey, StoreEncryptionKeys, UseEncryptionKeys,
};
pub use endpoint::{ReplaceEndpointPod, StandbyPod, UseOwnApiServer};
pub use etcd::{EtcdClient, EtcdEnter, EtcdIdentity, EtcdSnapshot, TakeOverEtcd, WaitEtcdMembers};
pub use etcd_space::{CompactEtcd, DefragmentEtcd, DisarmEtcd, WaitEtcdQuorum};
pub(crate) use files::blob_path;
pub use files::{
    InstallBlob, PutBlob, RemoveFile, RemoveOtherFiles, UnpackBlob, UnpackMember, WriteBlock, WriteFile,
    WriteSecretFile,
};
pub use firewall::{FIREWALL_UNIT, LoadFirewall, OpenFirewall, RemoveFirewall};
pub use gate::{Gate, WaitGates};
pub use images::ImportImage;
pub use impact::Impact;
pub use join::{KubeadmInit, KubeadmJoin};
pub use kubeadm_addons::{RepairAddon, WaitAddons};
pub use leave::{ForgetNode, LeaveEtcd};
pub use network::TestPodNetwork;
pub(crate) use network::test_pods::test_pod_warning;
pub(crate) use nodes::same_taint;
pub use nodes::{NodeMeta, WaitNodeReady};
pub use other_runtime::SaveOtherRuntime;
pub use packages::{InstallPackages, LocalFile, UpdatePackages};
pub use power::{POWER_OFF_DELAY_S, Pods, PowerOff, StopContainers, WaitKubelet};
pub use protection::{FirstBackup, InstallProgram, RecordEncryption};
pub use prune::Prune;
pub use reboot::Reboot;
pub use recovery::{CopyEtcdData, CopyKeys};
pub use registry::{RegistryIdentity, RegistryTrust};
pub use renewal::{
    KubeletCertificate, RenewCertificates, RenewKubelet, RestartStaticPods, ServeCertificates, SignKubeletCertificates,
    WaitEtcdLeader,
};
pub use repair::{BringBack, TakeOut};
pub use reset::{ResetHost, ResetPartial};
pub use restore::{
    ClearControlPlane, ForgetLostNodes, InitialCluster, MISSED_RESTORE, PlaceBackup, PlaceMember, PublishEndpoint,
    RegisterNode, RestartOlderPods, RestoreTokenKey, StageSnapshot,
};
pub use rotation::{CheckControlPlanes, PublishCas, RecordPhase, RemoveOldCa, RestartKubelet, StoreCas, WriteTrust};
pub use selinux::{RestoreSelinux, SetSelinux};
pub use serving::ApproveServing;
pub(crate) use settings::control_plane_behind;
pub use settings::{ControlPlaneSettings, KubeletSettings, ProxySettings, RuntimeSettings, UploadSettings};
pub use site::{FileContent, PlaceFile, RemovePlacedFile, RunHook};
pub use spec::{Disruption, Spec};
pub use system::{LoadModule, SetSysctl, SwapOff};
pub use token_key::{EndTokenKeyRotation, ReplaceTokens, StoreTokenKey, WriteTokenKeys};
pub use trust::TrustPrograms;
pub use units::Unit;
pub(crate) use upgrade::kept_path;
pub use upgrade::{KeepVersion, KubeadmUpgrade, UpgradeAddons, WaitNodeVersion};
pub use virtual_address::ReleaseAddress;
pub(crate) use virtual_address::handover::{address_holders, hand_over};

pub use crate::core::Notes;

macro_rules! actions {
    ($($name:ident: $disruption:ident, $retry:ident;)*) => {
        /// One change or, in a wait or test, one condition to wait for.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "do", rename_all = "kebab-case")]
        pub enum Action {
            $(#[doc = concat!("See [`", stringify!($name), "`].")] $name($name),)*
        }

        impl Action {
            /// The definition of the action.
            #[must_use]
            pub fn spec(&self) -> &dyn Spec {
                match self { $(Self::$name(action) => action,)* }
            }

            /// What the action disrupts.
            #[must_use]
            pub fn disruption(&self) -> Disruption {
                match self { $(Self::$name(_) => Disruption::$disruption,)* }
            }

            /// Whether the action may be applied again when it is unknown whether it took effect. Any other action is
            /// only probed again. If it did not take effect, the next run creates a new plan from the state of the host.
            #[must_use]
            pub fn is_repeatable(&self) -> bool {
                match self { $(Self::$name(_) => matches!(Retry::$retry, Retry::Repeat),)* }
            }
        }
    };
}

/// Whether an action is applied again after a lost reply.
enum Retry {
    Repeat,
    Once,
}

actions! {
    WriteFile: Quiet, Repeat;
    WriteSecretFile: Quiet, Repeat;
    RemoveFile: Quiet, Repeat;
    RemoveOtherFiles: Quiet, Repeat;
    WriteBlock: Quiet, Repeat;
    // A file that was rolled back would only be rolled back again.
    PlaceFile: Quiet, Once;
    RemovePlacedFile: Quiet, Repeat;
    RunHook: Quiet, Once;
    Reboot: Reboots, Once;
    LoadModule: Quiet, Repeat;
    SetSysctl: Quiet, Repeat;
    SwapOff: Quiet, Repeat;
    SetSelinux: Quiet, Repeat;
    RestoreSelinux: Quiet, Repeat;
    SaveOtherRuntime: Quiet, Repeat;
    PutBlob: Quiet, Repeat;
    InstallBlob: Quiet, Repeat;
    UnpackBlob: Quiet, Repeat;
    TrustPrograms: Quiet, Repeat;
    // The package manager may still run on the host and hold its lock.
    InstallPackages: Quiet, Once;
    UpdatePackages: RestartsService, Repeat;
    Unit: RestartsService, Repeat;
    LoadFirewall: Quiet, Repeat;
    RemoveFirewall: Quiet, Repeat;
    OpenFirewall: Quiet, Repeat;
    ImportImage: Quiet, Repeat;
    ReplaceEndpointPod: RestartsService, Repeat;
    UseOwnApiServer: Quiet, Repeat;
    RegistryIdentity: Quiet, Repeat;
    RegistryTrust: Quiet, Repeat;
    EtcdIdentity: Quiet, Repeat;
    EtcdClient: Quiet, Repeat;
    EtcdEnter: Membership, Repeat;
    TakeOverEtcd: RestartsService, Once;
    CreateKeys: Quiet, Repeat;
    PlaceCertificates: Quiet, Repeat;
    ResetPartial: Destructive, Repeat;
    KubeadmInit: Membership, Once;
    KubeadmJoin: Membership, Once;
    NodeMeta: Quiet, Repeat;
    RestartPods: RestartsService, Repeat;
    WaitNodeReady: None, Repeat;
    WaitControlPlane: None, Repeat;
    WaitStaticPods: None, Repeat;
    WaitEtcdMembers: None, Repeat;
    // The pods of an addon whose ServiceAccount was missing are replaced.
    RepairAddon: RestartsService, Repeat;
    WaitAddons: None, Repeat;
    WriteCorefile: RestartsService, Repeat;
    SpreadDns: MovesPods, Repeat;
    TestPodNetwork: None, Repeat;
    CheckNode: None, Repeat;
    CheckComponent: None, Repeat;
    ApplyManifest: Quiet, Repeat;
    ApplyDefinitions: Quiet, Repeat;
    HelmRelease: Quiet, Repeat;
    KeepObjects: Quiet, Repeat;
    WaitComponent: None, Repeat;
    UninstallRelease: RemovesRelease, Repeat;
    EtcdSnapshot: Quiet, Repeat;
    KeepVersion: Quiet, Repeat;
    KubeadmUpgrade: RestartsService, Once;
    UpgradeAddons: RestartsService, Repeat;
    Cordon: Quiet, Repeat;
    HoldNodes: Quiet, Repeat;
    RollOut: RestartsService, Repeat;
    Drain: MovesPods, Repeat;
    WaitNodeVersion: None, Repeat;
    Uncordon: Quiet, Repeat;
    TakeOut: Quiet, Repeat;
    BringBack: Quiet, Repeat;
    Gate: Quiet, Repeat;
    WaitGates: None, Repeat;
    Evacuate: MovesPods, Repeat;
    ReleaseAddress: Membership, Repeat;
    LeaveEtcd: Membership, Repeat;
    ForgetNode: Membership, Repeat;
    UploadSettings: Quiet, Repeat;
    // Settings that were rolled back would only be rolled back again.
    ControlPlaneSettings: RestartsService, Once;
    KubeletSettings: RestartsService, Once;
    RuntimeSettings: RestartsService, Once;
    ProxySettings: RestartsService, Repeat;
    RenewCertificates: Quiet, Once;
    RestartStaticPods: RestartsService, Repeat;
    ServeCertificates: RestartsService, Repeat;
    WaitEtcdLeader: None, Repeat;
    SignKubeletCertificates: Quiet, Repeat;
    RenewKubelet: RestartsService, Repeat;
    BootstrapKubelet: RestartsService, Repeat;
    ApproveServing: Quiet, Repeat;
    ShareServiceAccounts: Quiet, Repeat;
    StoreCas: Quiet, Repeat;
    CheckControlPlanes: None, Repeat;
    WriteTrust: Quiet, Repeat;
    RestartKubelet: RestartsService, Repeat;
    RecordPhase: Quiet, Repeat;
    PublishCas: RestartsService, Repeat;
    RemoveOldCa: Quiet, Repeat;
    StoreEncryptionKeys: Quiet, Repeat;
    // Keys that were rolled back would only be rolled back again.
    UseEncryptionKeys: RestartsService, Once;
    EncryptObjects: Quiet, Repeat;
    CheckEncryption: Quiet, Repeat;
    SaveEncryptionKey: Quiet, Repeat;
    RemoveEncryptionKey: Quiet, Repeat;
    RecordEncryption: Quiet, Repeat;
    InstallProgram: Quiet, Repeat;
    FirstBackup: Quiet, Repeat;
    StoreTokenKey: Quiet, Repeat;
    WriteTokenKeys: Quiet, Repeat;
    ReplaceTokens: RestartsService, Repeat;
    EndTokenKeyRotation: Quiet, Repeat;
    // A backup is one encrypted stream, in which nothing can be written again.
    SaveSnapshot: Quiet, Once;
    ReadBackupFiles: Quiet, Once;
    FetchSnapshot: Quiet, Once;
    SendSnapshot: Quiet, Repeat;
    DrillSnapshot: Quiet, Once;
    CopyEtcdData: Quiet, Repeat;
    CopyKeys: Quiet, Repeat;
    StageSnapshot: Quiet, Repeat;
    // Another attempt would find only a part of the data that the first one moved.
    ClearControlPlane: Destructive, Once;
    PlaceBackup: Quiet, Once;
    PlaceMember: Destructive, Once;
    RestoreTokenKey: Quiet, Repeat;
    ForgetLostNodes: Membership, Repeat;
    PublishEndpoint: Quiet, Repeat;
    RegisterNode: RestartsService, Repeat;
    RestartOlderPods: RestartsService, Repeat;
    CompactEtcd: Quiet, Repeat;
    DefragmentEtcd: RestartsService, Repeat;
    DisarmEtcd: Quiet, Repeat;
    WaitEtcdQuorum: None, Repeat;
    StopContainers: StopsPods, Repeat;
    PowerOff: StopsPods, Repeat;
    WaitKubelet: None, Repeat;
    Prune: Quiet, Repeat;
    ResetHost: Destructive, Once;
}

impl Action {
    /// Whether the action changes anything. Waits and tests do not.
    #[must_use]
    pub fn is_change(&self) -> bool {
        self.disruption() != Disruption::None
    }

    /// Whether the step can end at any moment, because it has neither pods to remove nor a node to roll back.
    #[must_use]
    pub fn only_waits(&self) -> bool {
        !self.is_change()
            && !matches!(self, Self::TestPodNetwork(_) | Self::CheckComponent(_) | Self::WaitNodeVersion(_))
    }

    /// Whether the action sends a blob.
    #[must_use]
    pub fn is_upload(&self) -> bool {
        matches!(self, Self::PutBlob(_))
    }

    /// Whether the action only stores a part of the bundle on its host, which `--prepare` may do before the window.
    #[must_use]
    pub fn is_preparation(&self) -> bool {
        matches!(self, Self::PutBlob(_) | Self::ImportImage(_))
    }

    /// The file, if the action does nothing but write one.
    #[must_use]
    pub(crate) fn written_file(&self) -> Option<WrittenFile<'_>> {
        match self {
            Self::WriteFile(WriteFile { path, content, mode }) => {
                Some(WrittenFile { path, content: content.as_bytes(), mode: *mode, is_secret: false })
            }
            Self::WriteSecretFile(WriteSecretFile { path, content, mode }) => {
                Some(WrittenFile { path, content: content.expose().as_bytes(), mode: *mode, is_secret: true })
            }
            _ => None,
        }
    }
}
