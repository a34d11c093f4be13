//! The turns of one node in an upgrade. Pure.

use super::Wave;
use super::patch::Patch;
use crate::action;
use crate::action::{Action, kept_path};
use crate::cluster::kubeadm::{ControlPlaneSettings, ImageNames, settings_documents};
use crate::cluster::state::plain_version;
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::{EtcdMode, HookTime, Node};
use crate::plan::desired::When;
use crate::plan::drain::turn::{Basis, EtcdWait, Hooks, Part, Release, Turn, etcd_members};
use crate::plan::input::{Input, control_plane_settings, ignored_checks};
use crate::plan::model::StepId;
use crate::plan::settings::runtime;
use crate::plan::steps::Steps;
use crate::plan::system::{containerd_service, kube_installs, kubelet_unit, phase_of, runtime_installs};

/// The programs that [`runtime_installs`] installs.
const RUNTIME: [&str; 2] = ["containerd", "runc"];

/// How long a new kubelet must have left a static pod alone before no restart of it is expected, in seconds.
const STABLE_S: u64 = 15;

/// The first minor version whose `kubeadm upgrade` can run its preflight checks alone.
const PHASES_SINCE: u32 = 33;

/// Whether the upgrade of the node includes that of kubeadm, which may already be complete. It does not when the node
/// only has the mark of an interrupted change and all versions are the same.
fn kubeadm_upgrades(input: &Input<'_>, name: &str) -> bool {
    let version = input.inv.version_name();
    let found = input.facts.hosts.get(name).map(|h| &h.upgrade);
    let was = found.is_some_and(|u| u.mark.as_ref() == Some(&version));
    let object = input.nodes.named(name);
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

fn id(node: &Node, what: &str) -> StepId {
    StepId::new(phase_of(node), &node.name, what)
}

/// Describes the turns of an upgrade.
pub(super) struct Upgrade<'a> {
    input: &'a Input<'a>,
    /// The control plane through which provision reads and changes the cluster.
    api_host: &'a str,
    pub(super) version: String,
    patch: Patch<'a>,
}

impl<'a> Upgrade<'a> {
    pub(super) fn new(input: &'a Input<'a>, api_host: &'a str) -> Self {
        Self { input, api_host, version: input.inv.version_name(), patch: Patch::new(input) }
    }

    /// Adds the gate after a wave, which must open before the next nodes are upgraded.
    pub(super) fn gate(&self, number: usize, wave: &Wave, nodes: &[&Node], steps: &mut Steps) {
        let kind = if wave.canary { "the canary of" } else { "a wave of" };
        let pool = wave.pool.as_deref().map_or_else(|| "the workers".to_owned(), |p| format!("pool {p}"));
        let gate = Action::Gate(action::Gate {
            nodes: nodes.iter().map(|n| n.name.clone()).collect(),
            version: self.version.clone(),
            soak_s: self.input.inv.upgrade.soak_s,
            timeout_s: self.input.inv.upgrade.gate_timeout_s,
            gates: self.input.inv.upgrade.gates.clone(),
        });
        let why = format!("{kind} {pool} must be healthy before the next nodes are upgraded");
        steps.add(PhaseId::UpgradeWorker, self.api_host, &format!("gate-{}", number + 1), gate, &why);
    }

    pub(super) fn wants_kubeadm(&self, name: &str) -> bool {
        kubeadm_upgrades(self.input, name)
    }

    /// A turn without changes. `etcd` is the name of the wait of a control plane for etcd.
    fn turn(&self, node: &'a Node, etcd: &str) -> Turn<'a> {
        let Input { inv, facts, .. } = *self.input;
        let wait = || EtcdWait { what: etcd.to_owned(), members: etcd_members(inv, facts), host: &node.name };
        Turn { etcd: inv.etcd.is_ours().then(wait), ..Turn::of(inv, node, phase_of(node), self.api_host, Basis::State) }
    }

    /// The turn that upgrades the API server, the controller manager, the scheduler and etcd of a control plane.
    pub(super) fn control_plane(&self, node: &'a Node, first: bool) -> Result<Turn<'a>> {
        Ok(Turn { changes: self.kubeadm(node, first, &[])?, ..self.turn(node, "etcd") })
    }

    /// Upgrades kube-proxy and CoreDNS when the cluster does not have the planned versions.
    pub(super) fn addons(&self, steps: &mut Steps) -> Result<()> {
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
            return Ok(());
        };
        let action = Action::UpgradeAddons(action::UpgradeAddons {
            config: settings_documents(inv, node, &self.input.images)?,
            proxy_tag,
            coredns_tag,
            timeout_s: inv.upgrade.gate_timeout_s,
        });
        let why = "kube-proxy and CoreDNS are upgraded after all control planes";
        steps.add(PhaseId::UpgradeControlPlane, &node.name, "addons", action, why);
        Ok(())
    }

    /// The turn that upgrades the kubelet of a control plane.
    pub(super) fn control_plane_node(&self, node: &'a Node) -> Result<Turn<'a>> {
        let mut turn = self.drained(node)?;
        let timeout_s = self.input.inv.upgrade.gate_timeout_s;
        let settled = action::WaitStaticPods { node: node.name.clone(), stable_s: STABLE_S, timeout_s };
        let why = "a new kubelet restarts the static pods some seconds after its start";
        turn.changes.push(Part::new("settled", Action::WaitStaticPods(settled), why).with_restart());
        // A later change must not roll back to the backup of this one. On a worker, the gate of its wave removes the
        // backup.
        let kept = Action::RemoveFile(action::RemoveFile { path: kept_path(&self.version) });
        let why = "the node is healthy, so the backup for its rollback is not needed any more";
        turn.completions.insert(0, Part::new("forget", kept, why).when(When::DriftOrWith(vec![id(node, "keep")])));
        Ok(Turn { release: Release::Finally, ..turn })
    }

    /// The turn of a worker, which comes after the steps `previous`.
    pub(super) fn worker(&self, node: &'a Node, previous: &[StepId]) -> Result<Turn<'a>> {
        let mut turn = self.drained(node)?;
        if self.wants_kubeadm(&node.name) {
            let runtime = self.input.new_runtime.contains(&node.name);
            let keep = Action::KeepVersion(action::KeepVersion { version: self.version.clone(), runtime });
            let keep = Part::new("keep", keep, "needed if the upgraded node does not become Ready");
            turn.preparations.push(keep.when(When::OnlyWith(vec![id(node, "kubeadm")])));
            turn.preparations.extend(self.kubeadm(node, false, previous)?);
        }
        Ok(turn)
    }

    /// The turn of a node of either role that gets its packages, its runtime and its kubelet.
    fn drained(&self, node: &'a Node) -> Result<Turn<'a>> {
        let why = match self.input.updates.contains_key(&node.name) {
            true => "the node gets no new pods while its packages are updated",
            false => "the node gets no new pods while its kubelet is replaced",
        };
        let mut changes: Vec<Part> = self.patch.update(node).into_iter().collect();
        changes.extend(self.runtime(node)?);
        changes.extend(runtime::in_upgrade(self.input, node, self.api_host)?);
        changes.extend(self.kubelet(node)?);
        changes.extend(self.patch.reboot(node, self.api_host));
        Ok(Turn {
            preparations: self.keep_runtime(node).into_iter().collect(),
            cordon: Some(why),
            hooks: Some(Hooks { before: HookTime::BeforeUpgrade, after: HookTime::AfterUpgrade }),
            changes,
            healthy: Some("healthy-again".into()),
            completions: self.patch.end(node),
            release: Release::BeforeGate,
            ..self.turn(node, "etcd-again")
        })
    }

    /// Backs up a node of either role when only containerd or runc changes. A rollback is possible because the version
    /// of Kubernetes stays the same.
    fn keep_runtime(&self, node: &Node) -> Option<Part> {
        if self.wants_kubeadm(&node.name) || !self.goes_back(node) {
            return None;
        }
        let keep = Action::KeepVersion(action::KeepVersion { version: self.version.clone(), runtime: true });
        let keep = Part::new("keep", keep, "needed if the node is not healthy with the new containerd or runc");
        Some(keep.when(When::OnlyWith(RUNTIME.map(|program| id(node, program)).into())))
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

    /// Installs the new kubeadm after the steps `previous`, and runs its upgrade.
    fn kubeadm(&self, node: &Node, first: bool, previous: &[StepId]) -> Result<Vec<Part>> {
        let mut parts = Vec::new();
        for (artifact, action) in kube_installs(self.input, node)?.into_iter().filter(|(a, _)| a.name == "kubeadm") {
            let why = format!("{} {}", artifact.name, artifact.version);
            parts.push(Part::new(&artifact.name, action, why).after(previous));
        }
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
        let is_stacked = node.role.is_control_plane() && self.input.inv.etcd.mode == EtcdMode::Stacked;
        let copies =
            if is_stacked { "; of kubeadm's copies of etcd in /etc/kubernetes/tmp, only the newest stays" } else { "" };
        parts.push(Part::new("kubeadm-upgrade", action, format!("{why}{copies}")));
        Ok(parts)
    }

    /// The static pods that restart together. That needs a restart of the kubelet before the drain, after which it reports its
    /// pods as not ready for a moment. So a control plane that runs workloads has none.
    fn static_pods(&self, node: &Node) -> Result<Option<Box<action::ControlPlaneSettings>>> {
        let has_phases = self.input.inv.cluster.version.parsed()?.minor >= PHASES_SINCE;
        if !has_phases || node.role.runs_workloads() {
            return Ok(None);
        }
        let wanted = ControlPlaneSettings::wanted(self.input.inv, &self.input.images);
        // The upgrade itself checks the other control planes.
        control_plane_settings(self.input, node, &[], &wanted).map(|settings| Some(Box::new(settings)))
    }

    /// Installs containerd and runc when they differ from those of the bundle.
    fn runtime(&self, node: &Node) -> Result<Vec<Part>> {
        let mut parts = Vec::new();
        if !self.input.new_runtime.contains(&node.name) {
            return Ok(parts);
        }
        for (what, action, why) in runtime_installs(self.input, node)? {
            let is_program = RUNTIME.contains(&what.as_str());
            parts.push(Part::new(what, action, why).drained(is_program));
        }
        let why = "containerd must run with the installed files";
        let programs = RUNTIME.map(|program| id(node, program)).into();
        parts.push(Part::new("containerd-service", containerd_service(), why).when(When::DriftOrWith(programs)));
        Ok(parts)
    }

    /// Installs the kubelet, and waits until the node is Ready with it.
    fn kubelet(&self, node: &Node) -> Result<Vec<Part>> {
        let mut parts = Vec::new();
        for (artifact, action) in kube_installs(self.input, node)?.into_iter().filter(|(a, _)| a.name != "kubeadm") {
            let why = format!("{} {}", artifact.name, artifact.version);
            parts.push(Part::new(&artifact.name, action, why).drained(artifact.name == "kubelet"));
        }
        let service = Part::new("kubelet-service", kubelet_unit(true), "the kubelet must run with the installed files");
        // The kubelet reads the properties of its container runtime when it starts.
        parts.push(service.when(When::DriftOrWith(vec![id(node, "kubelet"), id(node, "containerd-service")])));
        let wait = Action::WaitNodeVersion(action::WaitNodeVersion {
            node: node.name.clone(),
            version: self.version.clone(),
            through: self.api_host.to_owned(),
            timeout_s: self.input.inv.upgrade.gate_timeout_s,
            rollback: self.goes_back(node),
        });
        let wait = Part::new("version", wait, "the node must become Ready with the new kubelet");
        parts.push(wait.when(When::DriftOrWith(vec![id(node, "kubelet-service")])));
        Ok(parts)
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
        } else if crate::plan::network::dns::has_own_corefile(self.input) {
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
}
