//! The steps of one node in an upgrade. Pure.

use super::Wave;
use super::patch::Patch;
use crate::action;
use crate::action::{Action, kept_path};
use crate::cluster::kubeadm::{ControlPlaneSettings, ImageNames, settings_documents};
use crate::cluster::state::plain_version;
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::core::version::KubeVersion;
use crate::inventory::{HookTime, Node};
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

/// Makes the steps of single nodes.
pub(super) struct Maker<'a> {
    input: &'a Input<'a>,
    /// The control plane through which provision reads and changes the cluster.
    api_host: &'a str,
    pub(super) version: String,
    patch: Patch<'a>,
}

impl<'a> Maker<'a> {
    pub(super) fn new(input: &'a Input<'a>, api_host: &'a str) -> Self {
        Self { input, api_host, version: input.inv.version_name(), patch: Patch::new(input) }
    }

    /// The gate after a wave, which must open before the next nodes are upgraded.
    pub(super) fn gate(&self, number: usize, wave: &Wave, nodes: &[&Node]) -> (HostSteps<'_>, StepId) {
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

    pub(super) fn wants_kubeadm(&self, name: &str) -> bool {
        kubeadm_upgrades(self.input, name)
    }

    /// Upgrades the API server, the controller manager, the scheduler and etcd of a control plane.
    pub(super) fn control_plane(&self, node: &Node, first: bool, previous: &[StepId]) -> Result<Vec<Desired>> {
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
    pub(super) fn addons(&self, previous: &[StepId]) -> Result<Vec<Desired>> {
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
    pub(super) fn control_plane_node(&self, node: &Node, previous: &[StepId]) -> Result<Vec<Desired>> {
        let phase = PhaseId::UpgradeControlPlane;
        let timeout_s = self.input.inv.upgrade.gate_timeout_s;
        let mut steps = HostSteps::new(&node.name);
        self.keep_runtime(node, previous, &mut steps);
        let (cordon, service) = self.kubelet(node, previous, &mut steps)?;
        let restarts: Vec<StepId> = Patch::disruptive(node).into_iter().chain([service]).collect();
        let settled =
            Action::WaitStaticPods(action::WaitStaticPods { node: node.name.clone(), stable_s: STABLE_S, timeout_s });
        steps.add(phase, "settled", settled, "a new kubelet restarts the static pods some seconds after its start");
        steps.when(When::DriftOrWith(restarts.clone()));
        let healthy = Action::WaitControlPlane(action::WaitControlPlane::of(node, timeout_s));
        steps.add(phase, "healthy-again", healthy, "the control plane must be healthy before the next one is upgraded");
        steps.when(When::DriftOrWith(restarts.clone()));
        if let Some(etcd) = self.etcd(timeout_s) {
            steps.add(phase, "etcd-again", etcd, "all etcd members must be healthy before the next one is upgraded");
            steps.when(When::DriftOrWith(restarts));
        }
        // A later change must not roll back to the backup of this one. On a worker, the gate of its wave removes the
        // backup.
        let kept = Action::RemoveFile(action::RemoveFile { path: kept_path(&self.version) });
        steps.add(phase, "forget", kept, "the node is healthy, so the backup for its rollback is not needed any more");
        steps.when(When::DriftOrWith(vec![StepId::new(phase, &node.name, "keep")]));
        self.uncordon(node, true, cordon, &mut steps);
        Ok(steps.into_steps())
    }

    pub(super) fn worker(&self, node: &Node, previous: &[StepId]) -> Result<Vec<Desired>> {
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
        let binary = StepId::new(PhaseId::UpgradeWorker, &node.name, "kubeadm");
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
        steps.when(When::OnlyWith(RUNTIME.map(|p| StepId::new(phase, &node.name, p)).into()));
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
        let binary = StepId::new(phase, &name, "kubelet");
        let service = StepId::new(phase, &name, "kubelet-service");
        let runtime =
            if self.input.new_runtime.contains(&node.name) { runtime_installs(self.input, node)? } else { Vec::new() };
        let programs = RUNTIME.map(|p| StepId::new(phase, &name, p));
        let moves: Vec<StepId> =
            std::iter::once(binary.clone()).chain(programs.clone()).chain(Patch::disruptive(node)).collect();
        let cordon = Action::Cordon(action::Cordon {
            node: name.clone(),
            version: self.version.clone(),
            through: through.clone(),
        });
        let why = match self.input.updates.contains_key(&name) {
            true => "the node gets no new pods while its packages are updated",
            false => "the node gets no new pods while its kubelet is replaced",
        };
        let cordon = steps.add(phase, "cordon", cordon, why);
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
        self.patch.update(node, steps);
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
        steps.when(When::DriftOrWith(vec![binary, StepId::new(phase, &node.name, "containerd-service")]));
        let wait = Action::WaitNodeVersion(action::WaitNodeVersion {
            node: name,
            version: self.version.clone(),
            through,
            timeout_s: inv.upgrade.gate_timeout_s,
            rollback: self.goes_back(node),
        });
        steps.add(phase, "version", wait, "the node must become Ready with the new kubelet");
        steps.when(When::DriftOrWith(vec![service.clone()]));
        self.patch.reboot(node, self.api_host, steps);
        Ok((cordon, service))
    }

    fn uncordon(&self, node: &Node, ends: bool, cordon: StepId, steps: &mut HostSteps<'_>) {
        self.patch.end(node, steps);
        let with = [StepId::new(phase_of(node), &node.name, "uncordon")];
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
