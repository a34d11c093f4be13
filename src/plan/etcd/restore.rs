//! The steps that create a control plane from a snapshot of etcd. Pure.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::external::peer_url;
use crate::action;
use crate::action::Action;
use crate::cluster::facts::{ADOPTING_FILE, Facts, Rebuild};
use crate::cluster::state::NodeState;
use crate::core::node_paths::{ETCD_PROGRAM, ETCD_TRIAL_PROGRAM, RECOVERY_PENDING, RESTORING, RUNNING_PODS};
use crate::core::ranges::compress;
use crate::core::version::KubeVersion;
use crate::core::{Digest, JOINED_FILE, PhaseId};
use crate::host::{Answer, Probe};
use crate::inventory::{Inventory, Node};
use crate::plan::assemble::Observations;
use crate::plan::input::ignored_checks;
use crate::plan::model::Step;
use crate::plan::steps::Steps;

/// kubeadm's check that there is no data of etcd. During a restore, init starts from that data.
const ETCD_DATA: &str = "DirAvailable--var-lib-etcd";

/// The facts after the old control planes were cleared: only the file that names their cluster remains on them, and no
/// control plane answers.
#[must_use]
pub fn without_control_planes(inv: &Inventory, facts: &Facts) -> Facts {
    let mut facts = facts.clone();
    for node in inv.control_planes() {
        if let Some(host) = facts.hosts.get_mut(&node.name) {
            host.state =
                NodeState { claim: host.state.claim.take(), bundle: host.state.bundle, ..NodeState::default() };
        }
    }
    Facts::without_cluster(facts.hosts)
}

/// The answers that are still valid after the old control plane is cleared. Without an answer a step counts as not done.
#[must_use]
pub fn after_clearing(answers: &Observations) -> Observations {
    let stays = |probe: &Probe| match probe {
        Probe::File(path) | Probe::Content(path) => {
            path != JOINED_FILE && !["/etc/kubernetes/", "/var/lib/"].iter().any(|dir| path.starts_with(dir))
        }
        _ => false,
    };
    let kept = |all: &BTreeMap<Probe, Answer>| {
        all.iter().filter(|(probe, _)| stays(probe)).map(|(probe, answer)| (probe.clone(), answer.clone())).collect()
    };
    answers.iter().map(|(host, all)| (host.clone(), kept(all))).collect()
}

/// The inventory with this host first, so that `kubeadm init` runs there.
#[must_use]
pub fn led_by(inv: &Inventory, name: &str) -> Inventory {
    let mut inv = inv.clone();
    inv.hosts.sort_by_key(|h| h.name != name);
    inv
}

/// The steps of one host whose phase is `wanted`. `kubeadm init` accepts the existing data of etcd.
#[must_use]
pub fn of_host(steps: Vec<Step>, host: &str, wanted: impl Fn(PhaseId) -> bool) -> Vec<Step> {
    let mut kept: Vec<Step> = steps.into_iter().filter(|s| s.host == host && wanted(s.phase)).collect();
    let ids: BTreeSet<_> = kept.iter().map(|s| s.id.clone()).collect();
    for step in &mut kept {
        step.needs.retain(|id| ids.contains(id));
        if let Action::KubeadmInit(action::KubeadmInit { ignore_preflight_errors, .. }) = &mut step.action {
            *ignore_preflight_errors = ignored_checks(ignore_preflight_errors, &[ETCD_DATA]);
        }
    }
    kept
}

/// The input for [`restore_steps`].
#[derive(Debug)]
pub struct Restore<'a> {
    /// The inventory.
    pub inv: &'a Inventory,
    /// The control plane that is restored first. The others join it later.
    pub chosen: &'a Node,
    /// The time of the data, RFC 3339 in UTC.
    pub taken_at: &'a str,
    /// The digest of the snapshot. `None` in a recovery, which copies it after the plan.
    pub snapshot: Option<&'a Digest>,
    /// The directory in which every control plane keeps its previous data.
    pub aside: &'a str,
    /// The hosts without Kubernetes.
    pub bare: &'a [String],
    /// The workers that still run.
    pub remaining: &'a [String],
    /// Those of them whose kubelet is newer than the backup, with its version.
    pub newer: &'a BTreeMap<String, KubeVersion>,
    /// Whether the cluster gets only the objects of the snapshot.
    pub is_exact: bool,
    /// Whether the etcd of the bundle increases the revision in a restore.
    pub bumps_revision: bool,
}

impl Restore<'_> {
    fn rebuild(&self) -> Rebuild {
        if self.snapshot.is_some() { Rebuild::Restore } else { Rebuild::Recovery }
    }

    /// Whether the applications of this control plane continue to run. That needs the node object that it has now, and the
    /// other control planes join as new nodes.
    #[must_use]
    pub fn keeps_pods(&self, node: &Node) -> bool {
        self.rebuild() == Rebuild::Recovery && node.name == self.chosen.name
    }

    /// Whether the restore takes an upgrade back. That upgrade has replaced the pods of the backup.
    fn goes_back(&self) -> bool {
        self.rebuild() == Rebuild::Restore && !self.newer.is_empty()
    }

    /// The host on which the snapshot gets the pods that run now. `None` when it stays as it is.
    #[must_use]
    pub fn copies_pods_on(&self) -> Option<String> {
        let first = self.stages().into_iter().next().map(|node| node.name);
        first.filter(|_| self.goes_back() && !self.is_exact)
    }

    /// The warning of a restore that takes an upgrade back.
    #[must_use]
    pub fn return_of_workers(&self) -> Option<String> {
        let (workers, version) = (compress(self.newer.keys().map(String::as_str)), &self.inv.cluster.version);
        let pods = match self.is_exact {
            true => "All pods that the backup lacks stop at once, so applications have downtime",
            false => "The pods keep running, although the backup may lack them; --exact restores only the backup",
        };

        self.goes_back().then(|| {
            format!("{workers}: the kubelet is newer than the backup, and will return to {version} in waves after the control planes. {pods}")
        })
    }

    /// The hosts on which the data of a member is created.
    fn stages(&self) -> Vec<Node> {
        let apart = self.inv.etcd_nodes();
        if apart.is_empty() { vec![self.chosen.clone()] } else { apart }
    }
}

/// The steps that restore one control plane from a backup, and connect the workers to it. `before` are the steps of an
/// installation that the host and the hosts of etcd need first, `init` those that run kubeadm. Those of `before` that set
/// up etcd run when its data is in place.
#[must_use]
pub fn restore_steps(restore: &Restore<'_>, before: Vec<Step>, init: Vec<Step>) -> Vec<Step> {
    let Restore { inv, chosen, .. } = restore;
    let (name, planes) = (chosen.name.as_str(), inv.control_planes());
    let mut steps = Steps::default();
    let (etcd, mut before): (Vec<Step>, Vec<Step>) = before.into_iter().partition(|step| step.phase == PhaseId::Etcd);
    let of_members = before.iter_mut().filter(|step| inv.etcd.runs_on(&step.host));
    let programs: Vec<Step> = of_members.filter_map(divert_etcd_program).collect();
    steps.previous = before.iter().map(|s| s.id.clone()).collect();
    steps.all = before;
    let phase = PhaseId::Restore;
    steps.stage(restore);
    // The chosen host is the last one: if another control plane fails, it is still unchanged.
    let in_order: Vec<&Node> = planes.iter().filter(|n| n.name != name).chain([*chosen]).collect();
    for node in &in_order {
        let content = format!("{}\n{}\n", restore.taken_at, restore.rebuild().name());
        let mark = Action::WriteFile(action::WriteFile { path: RESTORING.into(), content, mode: 0o644 });
        steps.add(phase, &node.name, "begun", mark, "no other command may take the cleared host for a new one");

        let clear = action::ClearControlPlane { aside: restore.aside.to_owned(), keeps_pods: restore.keeps_pods(node) };
        let why = format!("its data is not that of the backup; it is kept in {}", restore.aside);
        steps.add(phase, &node.name, "old-data", Action::ClearControlPlane(clear), &why);
        if inv.adopt.contains_key(&node.name) {
            let mark = Action::RemoveFile(action::RemoveFile { path: ADOPTING_FILE.into() });
            steps.add(phase, &node.name, "adopted", mark, "nothing is left to adopt");
        }
    }
    let place = Action::PlaceBackup(action::PlaceBackup { taken_at: restore.taken_at.into() });
    steps.add(phase, name, "data", place, &format!("the backup was taken at {}", restore.taken_at));
    for node in planes.iter().filter(|_| inv.certificates.is_external()) {
        let why = "the tokens in the snapshot are signed with it";
        steps.add(phase, &node.name, "token-key", Action::RestoreTokenKey(action::RestoreTokenKey {}), why);
    }
    for node in inv.etcd_nodes() {
        let place = Action::PlaceMember(action::PlaceMember { aside: restore.aside.to_owned() });
        steps.add(phase, &node.name, "member", place, &format!("the previous data is kept in {}", restore.aside));
    }
    for step in programs {
        steps.add(phase, &step.host, "etcd-program", step.action, &step.reason);
        let trial = Action::RemoveFile(action::RemoveFile { path: ETCD_TRIAL_PROGRAM.into() });
        steps.add(phase, &step.host, "trial-program", trial, "the member has this program now");
    }
    for step in etcd {
        let what = format!("etcd-{}", step.id.what());
        steps.add(phase, &step.host, &what, step.action, &step.reason);
    }
    let ids = init.iter().map(|s| s.id.clone()).collect();
    for mut step in init {
        // The cluster ran with this etcd. Patch releases of kubeadm raise their minimum, and only init checks it.
        if let (Action::KubeadmInit(init), false) = (&mut step.action, inv.etcd.hosts.is_empty()) {
            init.ignore_preflight_errors = ignored_checks(&init.ignore_preflight_errors, &["ExternalEtcdVersion"]);
        }
        // The Corefile is that of the snapshot, and may be the site's.
        if let (Action::WriteCorefile(write), false) = (&mut step.action, inv.dns.overwrite) {
            write.replaces = if inv.dns.sets_corefile() { action::Replaces::Edited } else { action::Replaces::Default };
        }
        step.needs.extend(steps.previous.iter().cloned());
        steps.all.push(step);
    }
    steps.previous = ids;
    steps.reconnect(restore);
    for node in restore.stages().iter().take(1).filter(|_| restore.goes_back()) {
        let copy = Action::RemoveFile(action::RemoveFile { path: RUNNING_PODS.into() });
        steps.add(PhaseId::Reconnect, &node.name, "running-pods", copy, "the restored etcd has these pods");
    }
    // An interrupted recovery may have left its copies on any of them.
    for host in inv.hosts.iter().filter(|host| !inv.may_skip(&host.name)) {
        let mark = Action::RemoveFile(action::RemoveFile { path: RECOVERY_PENDING.into() });
        steps.add(PhaseId::Reconnect, &host.name, "recovered", mark, "no later recovery may use older copies");
    }
    // These must be the last steps. Without the mark of the chosen host, a second run is refused because etcd has a quorum.
    for node in in_order {
        let mark = Action::RemoveFile(action::RemoveFile { path: RESTORING.into() });
        steps.add(PhaseId::Reconnect, &node.name, "ended", mark, "the control plane is restored");
    }
    steps.all
}

/// Makes a step that installs etcd put that program aside, and returns the step as it was. A member must keep its program
/// until the snapshot is proved, because an etcd does not start from the data of a newer minor version.
fn divert_etcd_program(step: &mut Step) -> Option<Step> {
    let original = step.clone();
    let Action::UnpackBlob(archive) = &mut step.action else { return None };

    archive.members.iter_mut().find(|member| member.path == ETCD_PROGRAM)?.path = ETCD_TRIAL_PROGRAM.into();
    Some(original)
}

impl Steps {
    /// Creates the data of the first member on the chosen control plane, or that of all members on the hosts of etcd.
    fn stage(&mut self, restore: &Restore<'_>) {
        let apart = restore.inv.etcd_nodes();
        let cluster = (!apart.is_empty()).then(|| action::InitialCluster {
            members: apart.iter().map(|node| format!("{}={}", node.name, peer_url(node))).collect(),
            token: restore.aside.rsplit('/').next().unwrap_or_default().to_owned(),
        });
        for node in &restore.stages() {
            let stage = action::StageSnapshot {
                snapshot: restore.snapshot.cloned(),
                peer: peer_url(node),
                cluster: cluster.clone(),
                keeps_pods: restore.copies_pods_on().is_some(),
            };
            let why = "a snapshot that cannot be restored is detected before the old data is moved";
            self.add(PhaseId::Restore, &node.name, "snapshot", Action::StageSnapshot(stage), why);
        }
    }

    fn reconnect(&mut self, restore: &Restore<'_>) {
        let (phase, name) = (PhaseId::Reconnect, restore.chosen.name.as_str());
        let forget = action::ForgetLostNodes {
            bare: restore.bare.to_vec(),
            missed: restore.inv.selection.skipped().keys().cloned().collect(),
        };
        let why = "the snapshot contains the nodes of its time";
        self.add(phase, name, "lost-nodes", Action::ForgetLostNodes(forget), why);
        let url = format!("https://{}", restore.inv.api_endpoint().authority());
        let why = "the snapshot contains the endpoint of its time";
        self.add(phase, name, "endpoint", Action::PublishEndpoint(action::PublishEndpoint { url }), why);
        if restore.remaining.is_empty() && !restore.keeps_pods(restore.chosen) {
            return;
        }
        self.side_by_side(restore.remaining, |steps, host| {
            // A kubelet that starts reports its pods as not ready for a moment. Each of these restarts in its turn.
            if !(restore.goes_back() && restore.bumps_revision) {
                let restart = Action::RenewKubelet(action::RenewKubelet { paths: Vec::new() });
                steps.add(phase, host, "kubelet", restart, "it has seen later revisions than etcd has now");
            }
            if restore.rebuild() == Rebuild::Restore {
                let register = Action::RegisterNode(action::RegisterNode { through: name.to_owned() });
                steps.add(phase, host, "registered", register, "the worker may have joined after the backup");
            }
            if let Some(version) = restore.newer.get(host) {
                let wait = Action::WaitNodeVersion(action::WaitNodeVersion {
                    node: host.clone(),
                    version: format!("v{version}"),
                    through: name.to_owned(),
                    timeout_s: restore.inv.upgrade.gate_timeout_s,
                    rollback: false,
                });
                steps.add(phase, host, "reported", wait, "the node object of the backup has the older version");
            }
        });
        let restart = action::RestartOlderPods { since: restore.taken_at.into() };
        let why = "they have seen later revisions than etcd has now";
        self.add(phase, name, "older-pods", Action::RestartOlderPods(restart), why);
    }
}
