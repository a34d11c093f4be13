//! How long actions take on hosts about which nothing is known. Pure.

use std::ops::Range;

use crate::action::{Action, Disruption};

/// The bytes per second with which a host receives a blob.
const FAST_LINK: f64 = 100e6;
const SLOW_LINK: f64 = 5e6;

/// The seconds of an action, from fast hardware without load to a small virtual machine under load.
pub(super) fn seconds(action: &Action) -> Range<f64> {
    let wait = fixed_wait_s(action);
    let work = work_s(action);

    wait + work.start..wait + work.end
}

/// The time that the action waits by its own settings.
pub(super) fn fixed_wait_s(action: &Action) -> f64 {
    match action {
        Action::Gate(gate) => gate.soak_s as f64,
        Action::WaitGates(gates) => gates.soak_s as f64,
        _ => 0.0,
    }
}

fn work_s(action: &Action) -> Range<f64> {
    match action {
        _ if action.written_file().is_some() => 0.0..0.5,
        Action::PutBlob(blob) => blob.size as f64 / FAST_LINK..0.5 + blob.size as f64 / SLOW_LINK,
        Action::ImportImage(_) => 0.5..15.0,
        Action::InstallPackages(_) => 3.0..90.0,
        Action::UpdatePackages(_) => 10.0..300.0,
        Action::Reboot(_) => 15.0..600.0,

        Action::KubeadmInit(_) => 10.0..120.0,
        Action::KubeadmJoin(join) if join.control_plane => 10.0..120.0,
        Action::KubeadmJoin(_) => 3.0..45.0,
        Action::KubeadmUpgrade(upgrade) if upgrade.control_plane => 20.0..240.0,
        Action::KubeadmUpgrade(_) => 1.0..15.0,
        Action::ControlPlaneSettings(_) | Action::UseEncryptionKeys(_) => 15.0..150.0,
        Action::PublishCas(_) | Action::ReplaceTokens(_) | Action::RestartOlderPods(_) => 5.0..300.0,

        Action::Drain(_) | Action::Evacuate(_) | Action::RollOut(_) => 1.0..90.0,
        Action::Uncordon(_) | Action::TakeOut(_) => 0.5..20.0,
        Action::Gate(_) | Action::WaitGates(_) | Action::WaitNodeVersion(_) => 1.0..40.0,
        Action::WaitStaticPods(wait) => 1.0..wait.stable_s as f64 + 45.0,

        Action::HelmRelease(_) | Action::WaitComponent(_) => 2.0..180.0,
        Action::TestPodNetwork(_) | Action::CheckComponent(_) => 3.0..60.0,
        Action::RunHook(_) => 0.0..60.0,
        Action::EtcdSnapshot(_) | Action::Prune(_) | Action::InstallProgram(_) => 0.5..20.0,
        Action::RecordEncryption(_) | Action::FirstBackup(_) => 1.0..60.0,
        Action::EncryptObjects(_) | Action::StageSnapshot(_) | Action::CopyEtcdData(_) => 2.0..180.0,

        _ => match action.disruption() {
            Disruption::None => 0.0..10.0,
            Disruption::Quiet => 0.1..4.0,
            Disruption::RestartsService => 1.0..30.0,
            _ => 2.0..90.0,
        },
    }
}
