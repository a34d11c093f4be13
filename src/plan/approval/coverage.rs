//! Which steps may run under an approved plan once its change has begun. Pure.
//!
//! Inventory, bundle and program are those of the approval, so a step differs from an approved one only by the state of
//! the hosts: another control plane answers, or an interrupted step left something behind. Steps are therefore compared by
//! their host and their action, without the fields of [`crate::plan::VARYING`].

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::{Discriminant, discriminant};

use super::varying::{Occasion, stable};
use crate::action::{Action, Disruption};
use crate::core::node_paths::UNIT_DIR;
use crate::core::{Digest, PhaseId};
use crate::plan::model::{Plan, Step, StepId};
use crate::plan::output::description::Description;
use crate::plan::site::files::RENEWAL;

/// The steps that an approved plan allows.
pub struct Coverage<'a> {
    /// The hosts of each approved action.
    hosts: BTreeMap<Digest, BTreeSet<&'a str>>,
    /// The same for the actions that any control plane may run, without what depends on that host.
    hosts_for_the_cluster: BTreeMap<Digest, BTreeSet<&'a str>>,
    ids: HashSet<(&'a StepId, Discriminant<Action>)>,
    commands: BTreeSet<String>,
    replaced: BTreeSet<ReplacedLine<'a>>,
    changes_members: bool,
    moves_pods: bool,
    upgrades: bool,
    /// The control planes whose upgrade includes their settings.
    with_settings: BTreeSet<&'a str>,
    /// The control planes that get other settings without an upgrade.
    reconfigured: BTreeSet<&'a str>,
    /// The hosts whose kubelet restarts with its settings.
    with_kubelet: BTreeSet<&'a str>,
    joining: BTreeSet<&'a str>,
    /// The hosts from which Kubernetes is removed.
    cleared: BTreeSet<&'a str>,
    renewed: BTreeSet<&'a str>,
}

/// A line that a step removes from a file of the site.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReplacedLine<'a> {
    host: &'a str,
    path: &'a str,
    line: &'a str,
}

impl<'a> Coverage<'a> {
    /// What this plan allows.
    #[must_use]
    pub fn of(plan: &'a Plan) -> Self {
        let steps = || plan.steps.iter().chain(&plan.later);
        let hosts = |wanted: fn(&Step) -> bool| steps().filter(|s| wanted(s)).map(|s| s.host.as_str()).collect();
        let mut coverage = Self {
            hosts: BTreeMap::new(),
            hosts_for_the_cluster: BTreeMap::new(),
            ids: steps().map(|s| (&s.id, discriminant(&s.action))).collect(),
            commands: BTreeSet::new(),
            replaced: steps().flat_map(replaced_lines).collect(),
            changes_members: steps().any(|s| s.action.disruption() == Disruption::Membership),
            moves_pods: steps().any(|s| s.action.disruption() >= Disruption::MovesPods),
            upgrades: steps().any(|s| matches!(s.action, Action::KubeadmUpgrade(_))),
            with_settings: hosts(|s| matches!(&s.action, Action::KubeadmUpgrade(u) if u.static_pods.is_some())),
            reconfigured: hosts(|s| matches!(s.action, Action::ControlPlaneSettings(_))),
            with_kubelet: hosts(|s| matches!(s.action, Action::KubeletSettings(_))),
            joining: hosts(|s| matches!(s.action, Action::KubeadmInit(_) | Action::KubeadmJoin(_))),
            cleared: hosts(|s| matches!(s.action, Action::ResetHost(_) | Action::ClearControlPlane(_))),
            renewed: hosts(is_renewal),
        };
        for step in steps() {
            let action = Description::of(&step.action);
            coverage.commands.extend(action.commands());
            let key = coverage.key(&action, None);
            coverage.hosts.entry(key).or_default().insert(&step.host);
            if is_for_the_cluster(&step.action) {
                let key = coverage.key(&action, Some(Occasion::OtherHost));
                coverage.hosts_for_the_cluster.entry(key).or_default().insert(&step.host);
            }
        }
        coverage
    }

    /// Whether the step was approved, only waits, or only completes or cleans up an approved step. No step may run a
    /// command that the plan does not have.
    #[must_use]
    pub fn allows(&self, step: &Step) -> bool {
        let action = Description::of(&step.action);
        if !action.commands().iter().all(|command| self.commands.contains(command)) {
            return false;
        }
        if !step.action.is_change() || matches!(step.action, Action::Gate(_)) || self.shifts_renewal(step) {
            return true;
        }
        if self.has(step, &action) {
            return replaced_lines(step).iter().all(|line| self.replaced.contains(line));
        }
        !self.ids.contains(&(&step.id, discriminant(&step.action))) && self.completes(step)
    }

    fn key(&self, action: &Description, also: Option<Occasion>) -> Digest {
        let members = self.changes_members.then_some(Occasion::Members);
        let occasions = [Occasion::Loss, Occasion::Continuation].into_iter().chain(members).chain(also);
        stable(action, &occasions.collect::<Vec<_>>())
    }

    fn has(&self, step: &Step, action: &Description) -> bool {
        let host = step.host.as_str();
        let on_another = || self.hosts_for_the_cluster.get(&self.key(action, Some(Occasion::OtherHost)));
        self.hosts.get(&self.key(action, None)).is_some_and(|hosts| hosts.contains(host))
            || on_another().is_some_and(|hosts| hosts.iter().any(|other| *other != host))
    }

    /// The scheduled renewal of a control plane is delayed by its position among the members.
    fn shifts_renewal(&self, step: &Step) -> bool {
        self.changes_members
            && matches!(&step.action, Action::PlaceFile(file) if file.path == format!("{UNIT_DIR}/{RENEWAL}.service"))
    }

    /// Whether a step that the plan does not have follows from one that it has.
    fn completes(&self, step: &Step) -> bool {
        let host = step.host.as_str();
        let completes = match &step.action {
            // A blob of the approved bundle is only stored.
            Action::PutBlob(_) => true,
            // The host had this image of the approved bundle when the plan was saved, and has lost it since.
            Action::ImportImage(_) => true,
            // Evicted pods of CoreDNS may have started on one node.
            Action::SpreadDns(_) => self.moves_pods,
            // `kubeadm init` creates the addons after the node is complete.
            Action::RepairAddon(_) => !self.joining.is_empty(),
            // A worker has stopped since the approval.
            Action::HoldNodes(_) => true,
            Action::RollOut(_) if self.upgrades => true,
            // An interrupted upgrade may have written only a part of the cluster's configuration. An interrupted restart of
            // the kubelet has removed the record which shows that this configuration has no other settings.
            Action::UploadSettings(_) => self.upgrades || self.with_kubelet.contains(host),
            Action::ControlPlaneSettings(_) if self.with_settings.contains(host) => true,
            // The first stage of a new encryption leaves a file that the plan could not see.
            Action::RemoveOtherFiles(_) if self.reconfigured.contains(host) => true,
            // On a member, the last two replace the plain files of a host that has not joined yet.
            Action::ResetPartial(_) | Action::ReplaceEndpointPod(_) | Action::ControlPlaneSettings(_) => {
                self.joining.contains(host)
            }
            // A control plane whose renewal was interrupted restarts with its new certificates.
            _ => is_renewal(step) && self.renewed.contains(host),
        };
        completes || self.cleared.contains(host) && !is_for_the_cluster(&step.action)
    }
}

fn is_renewal(step: &Step) -> bool {
    matches!(step.phase, PhaseId::Recover | PhaseId::RenewWorker | PhaseId::RenewControlPlane)
}

fn replaced_lines(step: &Step) -> Vec<ReplacedLine<'_>> {
    let (Action::PlaceFile(file), Some(diff)) = (&step.action, &step.diff) else { return Vec::new() };
    // The first two lines name the file.
    let removed = diff.lines().skip(2).filter(|line| line.starts_with('-'));
    removed.map(|line| ReplacedLine { host: &step.host, path: &file.path, line }).collect()
}

/// Whether the action changes the cluster through its host, which may be any control plane.
fn is_for_the_cluster(action: &Action) -> bool {
    matches!(
        action,
        Action::ApplyDefinitions(_)
            | Action::ApplyManifest(_)
            | Action::ApproveServing(_)
            | Action::CheckEncryption(_)
            | Action::CopyEtcdData(_)
            | Action::CopyKeys(_)
            | Action::EncryptObjects(_)
            | Action::EtcdSnapshot(_)
            | Action::Evacuate(_)
            | Action::ForgetNode(_)
            | Action::HelmRelease(_)
            | Action::KeepObjects(_)
            | Action::LeaveEtcd(_)
            | Action::NodeMeta(_)
            | Action::ProxySettings(_)
            | Action::PublishCas(_)
            | Action::RecordEncryption(_)
            | Action::RepairAddon(_)
            | Action::ReplaceTokens(_)
            | Action::SaveEncryptionKey(_)
            | Action::SignKubeletCertificates(_)
            | Action::UninstallRelease(_)
            | Action::UpgradeAddons(_)
            | Action::UploadSettings(_)
            | Action::WriteCorefile(_)
    )
}
