//! The steps of an upgrade: a snapshot of etcd, the control planes one at a time, the workers in waves. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{Presence, Wave, Worker, waves};
use crate::action;
use crate::action::{Action, kept_path};
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::{ControlPlaneSettings, ImageNames, NodeObject, settings_documents};
use crate::cluster::state::{Membership, is_marked, plain_version};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::core::version::KubeVersion;
use crate::inventory::{HookTime, Inventory, Node};
use crate::plan::absent::hold;
use crate::plan::desired::{Desired, HostSteps, When};
use crate::plan::host_steps::{containerd_service, kube_installs, kubelet_unit, phase_of, runtime_installs};
use crate::plan::input::{Input, control_plane_settings, ignored_checks};
use crate::plan::model::StepId;
use crate::plan::site_steps::hooks;

/// The programs that [`runtime_installs`] installs.
const RUNTIME: [&str; 2] = ["containerd", "runc"];

/// How long the static pods of a control plane must have run under a new kubelet before the next step, in seconds.
const STABLE_S: u64 = 15;

/// The first minor version whose `kubeadm upgrade` can run its preflight checks alone.
const PHASES_SINCE: u32 = 33;

/// The names of the members that are not completely upgraded to the version of the inventory.
pub(crate) fn upgrading(inv: &Inventory, facts: &Facts) -> BTreeSet<String> {
    let wanted = inv.version_name();
    let members: Vec<Node> =
        inv.nodes().into_iter().filter(|n| facts.membership(inv, n) == Membership::Member).collect();
    let upgrade = |name: &str| facts.hosts.get(name).map(|h| &h.upgrade);
    let behind = |node: &Node| {
        let object = facts.nodes.iter().flatten().find(|o| o.name == node.name);
        object.is_some_and(|o| plain_version(&o.kubelet_version) != wanted || is_marked(o))
            || (node.role.is_control_plane()
                && upgrade(&node.name).is_some_and(|u| u.components.values().any(|v| *v != wanted)))
    };
    let mut all: BTreeSet<String> = members.iter().filter(|n| behind(n)).map(|n| n.name.clone()).collect();
    // The first control plane upgrades the configuration of the cluster, so it is behind when that configuration is.
    let configured = facts.api_host.as_deref().and_then(upgrade).and_then(|u| u.configured.as_ref());
    if configured.is_some_and(|v| *v != wanted)
        && let Some(first) = members.iter().find(|n| n.role.is_control_plane())
    {
        all.insert(first.name.clone());
    }
    all
}

/// The workers that are in the cluster, each with whether it serves.
pub(crate) fn in_pools<'a>(inv: &'a Inventory, facts: &Facts) -> Vec<Worker<'a>> {
    let objects: HashMap<&str, &NodeObject> = facts.nodes.iter().flatten().map(|o| (o.name.as_str(), o)).collect();
    let presence = |o: &NodeObject| match (o.ready && !o.unschedulable, is_marked(o)) {
        (serves, _) if inv.skips(&o.name) || inv.is_outside(&o.name) => Presence::Skipped { serves },
        (true, _) => Presence::Serves,
        (false, true) => Presence::Begun,
        (false, false) => Presence::Away,
    };
    let workers = inv.hosts.iter().filter(|host| host.role.is_worker());
    workers
        .filter_map(|w| {
            let (object, pool) = (objects.get(w.name.as_str())?, w.pool.as_deref());
            Some(Worker { name: &w.name, pool, presence: presence(object), limit: Some(inv.max_unavailable(pool)) })
        })
        .collect()
}

/// The waves of the workers that are in the cluster.
pub(crate) fn worker_waves(inv: &Inventory, facts: &Facts) -> Vec<Wave> {
    waves(&in_pools(inv, facts), &inv.upgrade)
}

/// The steps of all members that are behind, in order. Every later step of the plan comes after the last one.
pub(crate) fn upgrade_steps(input: &Input<'_>, api_host: &str, barrier: &[StepId]) -> Result<Vec<Desired>> {
    let in_turn: BTreeSet<&String> = input.upgrading.union(&input.new_runtime).collect();
    let inv = input.inv;
    let maker = Maker { input, api_host, version: inv.version_name() };
    if in_turn.is_empty() {
        return maker.addons(barrier);
    }
    let planes: Vec<Node> =
        inv.control_planes().into_iter().filter(|n| input.facts.membership(inv, n) == Membership::Member).collect();
    let first = planes.first().map(|n| n.name.clone()).unwrap_or_default();
    let mut all = Vec::new();
    let mut previous: Vec<StepId> = barrier.to_vec();
    let behind: Vec<&Node> = planes.iter().filter(|n| maker.wants_kubeadm(&n.name)).collect();
    if inv.etcd.is_ours() {
        let mut snapshot = HostSteps::new(api_host);
        let path = format!("/var/lib/provision/snapshots/before-{}.db", maker.version);
        let why = "the data of etcd can be restored from this snapshot";
        let id = snapshot.add(PhaseId::Snapshot, "etcd", Action::EtcdSnapshot(action::EtcdSnapshot { path }), why);
        snapshot.after(previous.iter().cloned());
        let uses =
            behind.iter().map(|n| format!("{}/{}/kubeadm-upgrade", PhaseId::UpgradeControlPlane.as_str(), n.name));
        snapshot.when(When::OnlyWith(uses.collect()));
        all.extend(snapshot.into_steps());
        previous = vec![id];
    }
    if let Some(hold) = hold(input, api_host, &behind, &previous) {
        previous = vec![hold.id.clone()];
        all.push(hold);
    }
    // All API servers are upgraded before the first kubelet, because a kubelet may use any API server and must not be
    // newer than it.
    for node in &behind {
        let steps = maker.control_plane(node, node.name == first, &previous)?;
        previous = steps.last().map(|s| vec![s.id.clone()]).unwrap_or(previous);
        all.extend(steps);
    }
    // kubeadm does not upgrade the addons while an API server has another version.
    let addons = maker.addons(&previous)?;
    previous = addons.last().map(|s| vec![s.id.clone()]).unwrap_or(previous);
    all.extend(addons);
    for node in begun_first(input.facts, planes.iter().filter(|n| in_turn.contains(&n.name))) {
        let steps = maker.control_plane_node(node, &previous)?;
        previous = steps.last().map(|s| vec![s.id.clone()]).unwrap_or(previous);
        all.extend(steps);
    }
    let workers = inv.workers();
    let by_name: BTreeMap<&str, &Node> = workers.iter().map(|w| (w.name.as_str(), w)).collect();
    for (number, wave) in worker_waves(inv, input.facts).into_iter().enumerate() {
        let nodes: Vec<&Node> = wave
            .nodes
            .iter()
            .filter(|n| in_turn.contains(n))
            .filter_map(|n| by_name.get(n.as_str()).copied())
            .collect();
        if nodes.is_empty() {
            continue;
        }
        let mut lasts = Vec::new();
        let mut begins = Vec::new();
        for node in &nodes {
            let steps = maker.worker(node, &previous)?;
            lasts.extend(steps.last().map(|s| s.id.clone()));
            begins.extend(
                steps.iter().filter(|s| s.id.ends_with("/cordon") || s.id.ends_with("/uncordon")).map(|s| s.id.clone()),
            );
            all.extend(steps);
        }
        let (mut gate, id) = maker.gate(number, &wave, &nodes);
        gate.after(lasts.into_iter().chain(previous.iter().cloned()));
        gate.when(When::DriftOrWith(begins));
        all.extend(gate.into_steps());
        previous = vec![id];
    }
    Ok(all)
}

/// A control plane that an interrupted run has cordoned must return before another one is cordoned.
fn begun_first<'a>(facts: &Facts, planes: impl Iterator<Item = &'a Node>) -> Vec<&'a Node> {
    let mut planes: Vec<&Node> = planes.collect();
    planes.sort_by_key(|plane| !facts.nodes.iter().flatten().any(|o| o.name == plane.name && is_marked(o)));
    planes
}

/// Whether the upgrade of the node includes that of kubeadm, which may already be complete. It does not when the node
/// only has the mark of an interrupted change and all versions are the same.
fn kubeadm_upgrades(input: &Input<'_>, name: &str) -> bool {
    let version = input.inv.version_name();
    let found = input.facts.hosts.get(name).map(|h| &h.upgrade);
    let was = found.is_some_and(|u| u.mark.as_ref() == Some(&version));
    let object = input.facts.nodes.iter().flatten().find(|o| o.name == name);
    let same = object.is_some_and(|o| plain_version(&o.kubelet_version) == version)
        && found.is_none_or(|u| u.components.values().all(|v| *v == version));
    let configured = input.facts.api_host.as_deref().and_then(|v| input.facts.hosts.get(v));
    let all = configured.and_then(|h| h.upgrade.configured.as_ref()).is_none_or(|v| *v == version);
    input.upgrading.contains(name) && (was || !same || !all)
}

/// Whether kubeadm upgrades the node in this plan. On a control plane, that also changes etcd to the image of the
/// bundle.
pub(crate) fn kubeadm_will_upgrade(input: &Input<'_>, name: &str) -> bool {
    let mark = input.facts.hosts.get(name).and_then(|h| h.upgrade.mark.as_ref());
    kubeadm_upgrades(input, name) && mark != Some(&input.inv.version_name())
}

struct Maker<'a> {
    input: &'a Input<'a>,
    /// The control plane through which provision reads and changes the cluster.
    api_host: &'a str,
    version: String,
}

impl Maker<'_> {
    /// The gate after a wave, which must open before the next nodes are upgraded.
    fn gate(&self, number: usize, wave: &Wave, nodes: &[&Node]) -> (HostSteps<'_>, StepId) {
        let mut gate = HostSteps::new(self.api_host);
        let kind = if wave.canary { "the canary of" } else { "a wave of" };
        let pool = wave.pool.as_deref().map_or_else(|| "the workers".to_owned(), |p| format!("pool {p}"));
        let id = gate.add(
            PhaseId::UpgradeWorker,
            &format!("gate-{}", number + 1),
            Action::Gate(action::Gate {
                nodes: nodes.iter().map(|n| n.name.clone()).collect(),
                version: self.version.clone(),
                soak_s: self.input.inv.upgrade.soak_s,
                timeout_s: self.input.inv.upgrade.gate_timeout_s,
                gates: self.input.inv.upgrade.gates.clone(),
            }),
            format!("{kind} {pool} must be healthy before the next nodes are upgraded"),
        );
        (gate, id)
    }

    fn wants_kubeadm(&self, name: &str) -> bool {
        kubeadm_upgrades(self.input, name)
    }

    /// Upgrades the API server, the controller manager, the scheduler and etcd of a control plane.
    fn control_plane(&self, node: &Node, first: bool, previous: &[StepId]) -> Result<Vec<Desired>> {
        let phase = PhaseId::UpgradeControlPlane;
        let timeout_s = self.input.inv.upgrade.gate_timeout_s;
        let mut steps = HostSteps::new(&node.name);
        let upgraded = self.kubeadm(node, first, None, previous, &mut steps)?;
        let healthy = Action::WaitControlPlane(action::WaitControlPlane::of(node, timeout_s));
        steps.add(phase, "healthy", healthy, "the control plane must be healthy before the next one is upgraded");
        steps.when(When::DriftOrWith(vec![upgraded.clone()]));
        if let Some(etcd) = self.etcd(timeout_s) {
            steps.add(phase, "etcd", etcd, "all etcd members must be healthy before the next one is upgraded");
            steps.when(When::DriftOrWith(vec![upgraded]));
        }
        Ok(steps.into_steps())
    }

    /// Upgrades kube-proxy and CoreDNS when the cluster does not have the planned versions.
    fn addons(&self, previous: &[StepId]) -> Result<Vec<Desired>> {
        let inv = self.input.inv;
        let proxy_tag = (!inv.kubeadm.skips_kube_proxy()).then(|| self.version.clone());
        let coredns_tag = self.input.images.coredns_tag.clone().filter(|_| !inv.kubeadm.skips_coredns());
        let state =
            self.input.facts.api_host.as_deref().and_then(|v| self.input.facts.hosts.get(v)).map(|h| &h.upgrade);
        // A control plane that cannot read the configuration of the cluster cannot report the versions of the addons
        // either.
        let behind = state
            .is_some_and(|s| s.configured.is_some() && !s.addons_are(proxy_tag.as_deref(), coredns_tag.as_deref()));
        let Some(node) = self.input.planes.iter().find(|n| n.name == self.api_host).filter(|_| behind) else {
            return Ok(Vec::new());
        };
        let mut steps = HostSteps::new(&node.name);
        let action = Action::UpgradeAddons(action::UpgradeAddons {
            config: settings_documents(inv, node, &self.input.images)?,
            proxy_tag,
            coredns_tag,
            timeout_s: inv.upgrade.gate_timeout_s,
        });
        let why = "kube-proxy and CoreDNS are upgraded after all control planes";
        steps.add(PhaseId::UpgradeControlPlane, "addons", action, why);
        steps.after(previous.iter().cloned());
        Ok(steps.into_steps())
    }

    /// Upgrades the kubelet of a control plane.
    fn control_plane_node(&self, node: &Node, previous: &[StepId]) -> Result<Vec<Desired>> {
        let phase = PhaseId::UpgradeControlPlane;
        let timeout_s = self.input.inv.upgrade.gate_timeout_s;
        let mut steps = HostSteps::new(&node.name);
        self.keep_runtime(node, previous, &mut steps);
        let (cordon, service) = self.kubelet(node, previous, &mut steps)?;
        let settled =
            Action::WaitStaticPods(action::WaitStaticPods { node: node.name.clone(), stable_s: STABLE_S, timeout_s });
        steps.add(phase, "settled", settled, "a new kubelet restarts the static pods some seconds after its start");
        steps.when(When::DriftOrWith(vec![service.clone()]));
        let healthy = Action::WaitControlPlane(action::WaitControlPlane::of(node, timeout_s));
        steps.add(phase, "healthy-again", healthy, "the control plane must be healthy before the next one is upgraded");
        steps.when(When::DriftOrWith(vec![service.clone()]));
        if let Some(etcd) = self.etcd(timeout_s) {
            steps.add(phase, "etcd-again", etcd, "all etcd members must be healthy before the next one is upgraded");
            steps.when(When::DriftOrWith(vec![service]));
        }
        // A later change must not roll back to the backup of this one. On a worker, the gate of its wave removes the
        // backup.
        let kept = Action::RemoveFile(action::RemoveFile { path: kept_path(&self.version) });
        steps.add(phase, "forget", kept, "the node is healthy, so the backup for its rollback is not needed any more");
        steps.when(When::DriftOrWith(vec![format!("{}/{}/keep", phase.as_str(), node.name)]));
        self.uncordon(node, true, cordon, &mut steps);
        Ok(steps.into_steps())
    }

    fn worker(&self, node: &Node, previous: &[StepId]) -> Result<Vec<Desired>> {
        let mut steps = HostSteps::new(&node.name);
        if !self.wants_kubeadm(&node.name) {
            self.keep_runtime(node, previous, &mut steps);
            let (cordon, _) = self.kubelet(node, previous, &mut steps)?;
            self.uncordon(node, false, cordon, &mut steps);
            return Ok(steps.into_steps());
        }
        let keep = steps.add(
            PhaseId::UpgradeWorker,
            "keep",
            Action::KeepVersion(action::KeepVersion {
                version: self.version.clone(),
                runtime: self.input.new_runtime.contains(&node.name),
            }),
            "needed if the upgraded node does not become Ready",
        );
        steps.after(previous.iter().cloned());
        let binary = format!("{}/{}/kubeadm", PhaseId::UpgradeWorker.as_str(), node.name);
        steps.when(When::OnlyWith(vec![binary]));
        self.kubeadm(node, false, Some(keep), previous, &mut steps)?;
        let (cordon, _) = self.kubelet(node, &[], &mut steps)?;
        self.uncordon(node, false, cordon, &mut steps);
        Ok(steps.into_steps())
    }

    /// Backs up a node of either role when only containerd or runc changes. A rollback is possible because the version
    /// of Kubernetes stays the same.
    fn keep_runtime(&self, node: &Node, previous: &[StepId], steps: &mut HostSteps<'_>) {
        if self.wants_kubeadm(&node.name) || !self.goes_back(node) {
            return;
        }
        let phase = phase_of(node);
        let action = Action::KeepVersion(action::KeepVersion { version: self.version.clone(), runtime: true });
        steps.add(phase, "keep", action, "needed if the node is not healthy with the new containerd or runc");
        steps.after(previous.iter().cloned());
        steps.when(When::OnlyWith(RUNTIME.map(|p| format!("{}/{}/{p}", phase.as_str(), node.name)).into()));
    }

    /// Whether a node that does not become Ready is rolled back: a worker, or a control plane on which kubeadm changes
    /// nothing.
    fn goes_back(&self, node: &Node) -> bool {
        if self.wants_kubeadm(&node.name) {
            !node.role.is_control_plane()
        } else {
            self.input.new_runtime.contains(&node.name)
        }
    }

    /// Installs the new kubeadm and runs its upgrade. Returns the id of the step that runs it.
    fn kubeadm(
        &self,
        node: &Node,
        first: bool,
        after: Option<StepId>,
        previous: &[StepId],
        steps: &mut HostSteps<'_>,
    ) -> Result<StepId> {
        let phase = phase_of(node);
        for (artifact, action) in kube_installs(self.input, node)?.into_iter().filter(|(a, _)| a.name == "kubeadm") {
            steps.add(phase, &artifact.name, action, format!("{} {}", artifact.name, artifact.version));
        }
        steps.after(previous.iter().cloned().chain(after));
        let action = Action::KubeadmUpgrade(action::KubeadmUpgrade {
            version: self.version.clone(),
            first,
            control_plane: node.role.is_control_plane(),
            ignore_preflight_errors: self.ignored(),
            images: first.then(|| self.images()),
            static_pods: self.static_pods(node)?,
        });
        let why = match (first, node.role.is_control_plane()) {
            (true, _) => "upgrades the first control plane and the configuration of the cluster",
            (_, true) => "upgrades this control plane after the first one",
            _ => "upgrades the configuration of the kubelet",
        };
        Ok(steps.add(phase, "kubeadm-upgrade", action, why))
    }

    /// The static pods that restart together. That needs a restart of the kubelet before the drain, after which it reports its
    /// pods as not ready for a moment. So a control plane that runs workloads has none.
    fn static_pods(&self, node: &Node) -> Result<Option<Box<action::ControlPlaneSettings>>> {
        let has_phases = self.input.inv.cluster.version.parse::<KubeVersion>()?.minor >= PHASES_SINCE;
        if !has_phases || node.role.runs_workloads() {
            return Ok(None);
        }
        let wanted = ControlPlaneSettings::wanted(self.input.inv, &self.input.images);
        // The upgrade itself checks the other control planes.
        control_plane_settings(self.input, node, &[], &wanted).map(|settings| Some(Box::new(settings)))
    }

    /// Drains the node and installs its kubelet. Returns the ids of the steps that cordon the node and start the
    /// kubelet.
    fn kubelet(&self, node: &Node, previous: &[StepId], steps: &mut HostSteps<'_>) -> Result<(StepId, StepId)> {
        let phase = phase_of(node);
        let inv = self.input.inv;
        let (name, through) = (node.name.clone(), self.api_host.to_owned());
        let binary = format!("{}/{name}/kubelet", phase.as_str());
        let service = format!("{}/{name}/kubelet-service", phase.as_str());
        let runtime =
            if self.input.new_runtime.contains(&node.name) { runtime_installs(self.input, node)? } else { Vec::new() };
        let programs = RUNTIME.map(|p| format!("{}/{name}/{p}", phase.as_str()));
        let moves: Vec<StepId> = std::iter::once(binary.clone()).chain(programs.clone()).collect();
        let cordon = Action::Cordon(action::Cordon {
            node: name.clone(),
            version: self.version.clone(),
            through: through.clone(),
        });
        let cordon = steps.add(phase, "cordon", cordon, "the node gets no new pods while its kubelet is replaced");
        steps.when(When::OnlyWith(moves.iter().cloned().chain([service]).collect()));
        steps.after(previous.iter().cloned());
        let drain = Action::Drain(action::Drain {
            node: name.clone(),
            through: through.clone(),
            timeout_s: inv.upgrade.drain.timeout_s,
            grace_s: inv.upgrade.drain.grace_s,
            unfinished: inv.upgrade.drain.unfinished,
        });
        steps.add(phase, "drain", drain, "its pods are evicted as their disruption budgets allow");
        // Pods may have moved to this node since the plan was made.
        steps.when(When::AlwaysWith(moves.clone()));
        hooks((inv, node, phase), HookTime::BeforeUpgrade, (&moves, &[]), steps);
        if !runtime.is_empty() {
            for (what, action, why) in runtime {
                steps.add(phase, &what, action, why);
            }
            steps.add(
                phase,
                "containerd-service",
                containerd_service(),
                "containerd must run with the installed files",
            );
            // The kubelet reads the properties of its container runtime when it starts.
            steps.when(When::DriftOrWith(programs.into()));
        }
        for (artifact, action) in kube_installs(self.input, node)?.into_iter().filter(|(a, _)| a.name != "kubeadm") {
            steps.add(phase, &artifact.name, action, format!("{} {}", artifact.name, artifact.version));
        }
        let service =
            steps.add(phase, "kubelet-service", kubelet_unit(true), "the kubelet must run with the installed files");
        steps.when(When::DriftOrWith(vec![binary, format!("{}/{}/containerd-service", phase.as_str(), node.name)]));
        let wait = Action::WaitNodeVersion(action::WaitNodeVersion {
            node: name,
            version: self.version.clone(),
            through,
            timeout_s: inv.upgrade.gate_timeout_s,
            rollback: self.goes_back(node),
        });
        steps.add(phase, "version", wait, "the node must become Ready with the new kubelet");
        steps.when(When::DriftOrWith(vec![service.clone()]));
        Ok((cordon, service))
    }

    fn uncordon(&self, node: &Node, ends: bool, cordon: StepId, steps: &mut HostSteps<'_>) {
        let with = [format!("{}/{}/uncordon", phase_of(node).as_str(), node.name)];
        hooks((self.input.inv, node, phase_of(node)), HookTime::AfterUpgrade, (&with, &[]), steps);
        let action =
            Action::Uncordon(action::Uncordon { node: node.name.clone(), through: self.api_host.to_owned(), ends });
        steps.add(phase_of(node), "uncordon", action, "the node is healthy; a cordon that provision did not set stays");
        steps.when(When::DriftOrWith(vec![cordon]));
    }

    /// The preflight errors that kubeadm ignores: those of the inventory, and errors about a phase that was skipped
    /// from the start.
    fn ignored(&self) -> Vec<String> {
        let kubeadm = &self.input.inv.kubeadm;
        let skipped = kubeadm.skips_coredns();
        // Without CoreDNS there is no configuration to migrate and no image. The check `ImagePull` covers all images,
        // but the phase `images` has imported the others.
        let missing: &[&str] = if skipped {
            &["CoreDNSUnsupportedPlugins", "CoreDNSMigration", "ImagePull"]
        } else if crate::plan::dns_steps::has_own_corefile(self.input) {
            &["CoreDNSUnsupportedPlugins"]
        } else {
            &[]
        };
        ignored_checks(&kubeadm.ignore_preflight_errors, missing)
    }

    fn images(&self) -> ImageNames {
        let images = self.input.images.clone();
        ImageNames { repository: images.repository, etcd_tag: images.etcd_tag, coredns_tag: images.coredns_tag }
    }

    fn etcd(&self, timeout_s: u64) -> Option<Action> {
        let ours = self.input.inv.etcd.is_ours();
        let known = self.input.facts.etcd.iter().flatten().map(|m| m.name.clone());
        ours.then(|| Action::WaitEtcdMembers(action::WaitEtcdMembers { members: known.collect(), timeout_s }))
    }
}
