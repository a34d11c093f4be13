//! Which steps may run under an approved plan once its change has begun. Pure.
//!
//! Inventory, bundle and program are those of the approval, so a step differs from an approved one only by the state of
//! the hosts: another control plane answers, or an interrupted step left something behind. Steps are therefore compared as
//! approvers read them, by host and title.

use std::collections::BTreeSet;

use super::model::{Plan, Step};
use crate::action::{Action, Disruption};
use crate::core::PhaseId;

/// A step as approvers read it: its host, its title, and the content that it writes.
type Key<'a> = (Option<&'a str>, String, Option<&'a str>);

/// The steps that an approved plan allows.
pub struct Coverage<'a> {
    approved: BTreeSet<Key<'a>>,
    /// Files that list the nodes have another content in each stage of a change of members.
    changes_members: bool,
    moves_pods: bool,
    upgrades: bool,
    /// The control planes whose upgrade includes their settings.
    with_settings: BTreeSet<&'a str>,
    joining: BTreeSet<&'a str>,
    /// The hosts from which Kubernetes is removed.
    cleared: BTreeSet<&'a str>,
    renewed: BTreeSet<&'a str>,
}

impl<'a> Coverage<'a> {
    /// What this plan allows.
    #[must_use]
    pub fn of(plan: &'a Plan) -> Self {
        let steps = || plan.steps.iter().chain(&plan.later);
        let hosts = |wanted: fn(&Step) -> bool| steps().filter(|s| wanted(s)).map(|s| s.host.as_str()).collect();
        let changes_members = steps().any(|s| s.action.disruption() == Disruption::Membership);
        Self {
            approved: steps().map(|step| key(step, changes_members)).collect(),
            changes_members,
            moves_pods: steps().any(|s| s.action.disruption() >= Disruption::MovesPods),
            upgrades: steps().any(|s| matches!(s.action, Action::KubeadmUpgrade(_))),
            with_settings: hosts(|s| matches!(&s.action, Action::KubeadmUpgrade(u) if u.static_pods.is_some())),
            joining: hosts(|s| matches!(s.action, Action::KubeadmInit(_) | Action::KubeadmJoin(_))),
            cleared: hosts(|s| matches!(s.action, Action::ResetHost(_) | Action::ClearControlPlane(_))),
            renewed: hosts(is_renewal),
        }
    }

    /// Whether the step was approved, changes nothing, or only completes or cleans up an approved step.
    #[must_use]
    pub fn allows(&self, step: &Step) -> bool {
        let host = step.host.as_str();
        let completes = match &step.action {
            // A blob of the approved bundle is only stored, and a gate only waits.
            Action::PutBlob(_) | Action::Gate(_) => true,
            // Evicted pods of CoreDNS may have started on one node.
            Action::SpreadDns(_) => self.moves_pods,
            // A worker has stopped since the approval.
            Action::HoldNodes(_) | Action::RollOut(_) if self.upgrades => true,
            Action::ControlPlaneSettings(_) if self.with_settings.contains(host) => true,
            // On a member, the last two replace the plain files of a host that has not joined yet.
            Action::ResetPartial(_) | Action::ReplaceEndpointPod(_) | Action::ControlPlaneSettings(_) => {
                self.joining.contains(host)
            }
            // A control plane whose renewal was interrupted restarts with its new certificates.
            _ => is_renewal(step) && self.renewed.contains(host),
        };
        completes
            || !step.action.is_change()
            || self.cleared.contains(host) && !is_for_the_cluster(&step.action)
            || self.approved.contains(&key(step, self.changes_members))
    }
}

fn is_renewal(step: &Step) -> bool {
    matches!(step.phase, PhaseId::Recover | PhaseId::RenewWorker | PhaseId::RenewControlPlane)
}

fn key(step: &Step, any_content: bool) -> Key<'_> {
    let content = match &step.action {
        Action::WriteFile(file) if !any_content => Some(file.content.as_str()),
        _ => None,
    };
    (Some(step.host.as_str()).filter(|_| !is_for_the_cluster(&step.action)), step.title(), content)
}

/// Whether the action changes the cluster through its host, which may be any control plane.
fn is_for_the_cluster(action: &Action) -> bool {
    matches!(
        action,
        Action::ApplyDefinitions(_)
            | Action::ApplyManifest(_)
            | Action::ApproveServing(_)
            | Action::CheckEncryption(_)
            | Action::EncryptObjects(_)
            | Action::EtcdSnapshot(_)
            | Action::Evacuate(_)
            | Action::ForgetNode(_)
            | Action::HelmRelease(_)
            | Action::LeaveEtcd(_)
            | Action::NodeMeta(_)
            | Action::ProxySettings(_)
            | Action::PublishCas(_)
            | Action::ReplaceTokens(_)
            | Action::SaveEncryptionKey(_)
            | Action::SignKubeletCertificates(_)
            | Action::UninstallRelease(_)
            | Action::UpgradeAddons(_)
            | Action::UploadSettings(_)
            | Action::WriteCorefile(_)
    )
}
