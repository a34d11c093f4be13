//! The steps that change settings of a running cluster: control planes one at a time, workers in the waves of an
//! upgrade. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::adoption::adopts;
use super::desired::{Desired, HostSteps, When};
use super::host_steps::{adopted_installs, containerd_texts, kubelet_files, settings_phase};
use super::input::{Input, control_plane_settings, has_runtime_turn};
use super::model::StepId;
use super::site_steps::{self, FileChange};
use super::upgrade::steps::{kubeadm_will_upgrade, worker_waves};
use crate::action;
use crate::action::{Action, Disruption};
use crate::cluster::facts::ADOPTING_FILE;
use crate::cluster::kubeadm::{ClusterSettings, ControlPlaneSettings, KubeletSettings, settings_documents};
use crate::cluster::state::{Kubelet, Membership, is_marked};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{COMPONENT_FILES, CONTROL_PLANE_KEPT, KUBELET_KEPT, PROXY_KEPT, SNAPSHOT_DIR};
use crate::core::version::KubeVersion;
use crate::inventory::{ComponentFile, EtcdMode, Inventory, Node};

/// The files of the control plane's components, with the name of the component.
fn all_files(inv: &Inventory) -> impl Iterator<Item = (&'static str, &ComponentFile)> {
    inv.components().into_iter().flat_map(|(_, name, component)| component.files.iter().map(move |file| (name, file)))
}

/// Adds the steps that write the files of the control plane's components. No running component reads them yet, because
/// other content has another path.
///
/// # Errors
/// `Invalid`: a file is not beside the inventory.
pub(super) fn component_files(inv: &Inventory, node: &Node, steps: &mut HostSteps<'_>) -> Result<()> {
    if !node.role.is_control_plane() {
        return Ok(());
    }
    let mut written = BTreeSet::new();
    for (name, file) in all_files(inv) {
        let (path, id) = (file.host_path(), file.id());
        let content = file.content.clone().ok_or_else(|| {
            let source = file.source.display();
            Error::invalid(format!("{name} needs the file {source}, which is not beside the inventory"))
                .hint("copy the file together with the inventory")
        })?;
        if written.insert(id.clone()) {
            let action = action::WriteSecretFile { path, content, mode: 0o600 };
            let why = format!("{name} reads it at {}", file.path);
            steps.add(PhaseId::Runtime, &format!("file-{id}"), Action::WriteSecretFile(action), why);
        }
    }
    Ok(())
}

/// Adds the steps that record the current settings on a host before it joins, so that a later plan detects changes.
pub(super) fn keep_settings(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) -> Result<()> {
    if input.facts.membership(input.inv, node) == Membership::Member {
        return Ok(());
    }
    let mut keep = |what: &str, path: &str, content: String| {
        let action = Action::WriteFile(action::WriteFile { path: path.into(), content, mode: 0o600 });
        steps.add(PhaseId::Runtime, what, action, "record of the current settings, to detect later changes");
    };
    keep("kept-kubelet", KUBELET_KEPT, KubeletSettings::wanted(input.inv, node)?.text()?);
    if node.role.is_control_plane() {
        keep("kept-control-plane", CONTROL_PLANE_KEPT, ControlPlaneSettings::wanted(input.inv, &input.images).text()?);
        keep("kept-kube-proxy", PROXY_KEPT, ClusterSettings::proxy_text(input.inv)?);
    }
    Ok(())
}

/// The steps for all members whose settings may differ, in order.
pub(super) fn settings_steps(input: &Input<'_>, api_host: &str, previous: &[StepId]) -> Result<Vec<Desired>> {
    let inv = input.inv;
    let member = |n: &Node| input.facts.membership(inv, n) == Membership::Member;
    let planes: Vec<Node> = inv.control_planes().into_iter().filter(member).collect();
    let Some(speaker) = planes.iter().find(|n| n.name == api_host).filter(|_| input.facts.api_host.is_some()) else {
        return Ok(Vec::new());
    };
    let mut maker = Maker {
        input,
        api_host,
        planes: &planes,
        previous: previous.to_vec(),
        all: Vec::new(),
        kubelet_map: kubelet_map(inv),
    };
    maker.before_adoption(speaker);
    maker.upload(speaker)?;
    for node in &planes {
        maker.control_plane(node)?;
    }
    let is_adopted = |n: &Node| adopts(input.facts, n);
    for node in planes.iter().filter(|n| is_adopted(n)) {
        maker.take_over(node)?;
    }
    // Nodes that are not Ready, or whose change was interrupted, come first: the change may repair them, and no healthy
    // node is drained meanwhile.
    let object = |n: &Node| input.facts.nodes.iter().flatten().find(|o| o.name == n.name);
    let is_healthy = |n: &Node| object(n).is_some_and(|o| o.ready && !is_marked(o));
    let (healthy, ill): (Vec<&Node>, Vec<&Node>) =
        planes.iter().filter(|n| !is_adopted(n)).partition(|n| is_healthy(n));
    for node in ill.into_iter().chain(healthy) {
        let changes = maker.kubelet(node, PhaseId::SettingsControlPlane)?;
        maker.gates(PhaseId::SettingsControlPlane, &format!("gate-{}", node.name), &[node], changes);
    }
    let (adopted, workers): (Vec<Node>, Vec<Node>) = inv.workers().into_iter().filter(member).partition(is_adopted);
    for node in &adopted {
        maker.take_over(node)?;
    }
    let workers: BTreeMap<String, Node> = workers.into_iter().map(|n| (n.name.clone(), n)).collect();
    for (number, wave) in worker_waves(inv, input.facts).into_iter().enumerate() {
        let nodes: Vec<&Node> = wave.nodes.iter().filter_map(|n| workers.get(n)).collect();
        let Some(last) = nodes.last() else { continue };
        let before = maker.previous.clone();
        let (mut lasts, mut changes) = (Vec::new(), Vec::new());
        for node in &nodes {
            maker.previous.clone_from(&before);
            changes.extend(maker.kubelet(node, PhaseId::SettingsWorker)?);
            lasts.append(&mut maker.previous);
        }
        // The next wave waits for this single step, whatever the size of this wave.
        let ready = Action::WaitNodeReady(action::WaitNodeReady {
            node: last.name.clone(),
            timeout_s: inv.upgrade.gate_timeout_s,
            through: None,
        });
        maker.previous = lasts;
        maker.wait(api_host, PhaseId::SettingsWorker, &format!("wave-{}", number + 1), ready, changes.clone());
        maker.gates(PhaseId::SettingsWorker, &format!("gate-{}", number + 1), &nodes, changes);
    }
    let skipped = inv.kubeadm.skips_kube_proxy();
    if !skipped {
        maker.proxy(speaker)?;
    }
    Ok(maker.all)
}

/// The name of the ConfigMap with the kubelet's configuration. Before 1.24 it contains the minor version.
fn kubelet_map(inv: &Inventory) -> String {
    const UNVERSIONED_SINCE: u32 = 24;
    match inv.cluster.version.parse::<KubeVersion>() {
        Ok(version) if version.minor < UNVERSIONED_SINCE => format!("kubelet-config-1.{}", version.minor),
        _ => "kubelet-config".into(),
    }
}

fn runtime_id(phase: PhaseId, node: &Node) -> StepId {
    StepId::new(phase, &node.name, "containerd")
}

struct Maker<'a> {
    input: &'a Input<'a>,
    /// The control plane through which provision reads and changes the cluster.
    api_host: &'a str,
    planes: &'a [Node],
    previous: Vec<StepId>,
    all: Vec<Desired>,
    kubelet_map: String,
}

impl Maker<'_> {
    /// Adds an action after all previous ones.
    fn add(&mut self, host: &str, phase: PhaseId, what: &str, action: Action, why: &str, when: When) -> StepId {
        let mut steps = HostSteps::new(host);
        let id = steps.add(phase, what, action, why);
        steps.after(std::mem::take(&mut self.previous));
        steps.when(when);
        self.all.extend(steps.into_steps());
        self.previous = vec![id.clone()];
        id
    }

    fn wait(&mut self, host: &str, phase: PhaseId, what: &str, action: Action, with: Vec<StepId>) {
        self.add(host, phase, what, action, "all must be healthy before the next node changes", When::AlwaysWith(with));
    }

    /// Waits for the gates of the inventory, when one of the changes of these nodes is made.
    fn gates(&mut self, phase: PhaseId, what: &str, nodes: &[&Node], changes: Vec<StepId>) {
        let upgrade = &self.input.inv.upgrade;
        if !upgrade.gates.is_empty() {
            let wait = action::WaitGates::of(nodes.iter().map(|node| node.name.clone()).collect(), upgrade);
            self.wait(self.api_host, phase, what, Action::WaitGates(wait), changes);
        }
    }

    fn upload(&mut self, speaker: &Node) -> Result<()> {
        let inv = self.input.inv;
        // kubeadm would replace the Deployment of CoreDNS, which an adoption does not change.
        let dns = !inv.kubeadm.skips_coredns() && !adopts(self.input.facts, speaker);
        // The upgrade of the first control plane writes the image names before it does anything else.
        let first = self.planes.first().is_some_and(|n| kubeadm_will_upgrade(self.input, &n.name));
        let action = Action::UploadSettings(action::UploadSettings {
            config: settings_documents(inv, speaker, &self.input.images)?,
            control_plane: self.wanted(first).text()?,
            kubelet: KubeletSettings::wanted(inv, speaker)?.text()?,
            kubelet_map: self.kubelet_map.clone(),
            coredns_tag: self.input.images.coredns_tag.clone().filter(|_| dns && !first),
        });
        let why = "kubeadm configures joining and upgraded nodes from it";
        self.add(self.api_host, PhaseId::SettingsControlPlane, "upload", action, why, When::Drift);
        Ok(())
    }

    /// The settings of a control plane, without the image of etcd when an upgrade in the same plan changes that image.
    fn wanted(&self, upgraded: bool) -> ControlPlaneSettings {
        let wanted = ControlPlaneSettings::wanted(self.input.inv, &self.input.images);
        if upgraded { wanted.without_etcd_tag() } else { wanted }
    }

    fn control_plane(&mut self, node: &Node) -> Result<()> {
        let inv = self.input.inv;
        let wanted = self.wanted(kubeadm_will_upgrade(self.input, &node.name));
        let action = Action::ControlPlaneSettings(control_plane_settings(self.input, node, self.planes, &wanted)?);
        let phase = PhaseId::SettingsControlPlane;
        let why = "arguments, files, names of its certificate or the image of etcd differ from the inventory";
        let id = self.add(&node.name, phase, "control-plane", action, why, When::Drift);
        if inv.etcd.mode == EtcdMode::Stacked {
            self.wait(&node.name, phase, "etcd", self.etcd_members(), vec![id]);
        }
        // A rollback of the control plane needs the previous files, and none can follow from here on.
        let keep = all_files(inv).map(|(_, file)| file.id()).collect();
        let others = Action::RemoveOtherFiles(action::RemoveOtherFiles { dir: COMPONENT_FILES.into(), keep });
        self.add(&node.name, phase, "old-files", others, "no component reads them any more", When::Drift);
        Ok(())
    }

    fn etcd_members(&self) -> Action {
        let members = match &self.input.facts.etcd {
            Some(members) => members.iter().map(|m| m.name.clone()).collect(),
            // A control plane has no etcdctl before its adoption.
            None => self.planes.iter().map(|n| n.name.clone()).collect(),
        };
        Action::WaitEtcdMembers(action::WaitEtcdMembers { members, timeout_s: self.input.inv.upgrade.gate_timeout_s })
    }

    /// Checks and saves etcd before an adoption restarts anything.
    fn before_adoption(&mut self, speaker: &Node) {
        if self.input.inv.etcd.mode != EtcdMode::Stacked || !adopts(self.input.facts, speaker) {
            return;
        }
        let (host, phase) = (self.api_host, PhaseId::SettingsControlPlane);
        self.add(
            host,
            phase,
            "etcd-before",
            self.etcd_members(),
            "etcd must be healthy before the adoption",
            When::Drift,
        );
        let snapshot = action::EtcdSnapshot { path: format!("{SNAPSHOT_DIR}/before-adoption.db") };
        let why = "the data of etcd can be restored from this snapshot";
        self.add(host, phase, "snapshot", Action::EtcdSnapshot(snapshot), why, When::Drift);
    }

    /// The turn of a node that provision did not install. Its programs keep their versions and its settings their values, so
    /// its pods continue to run. Without a drain, no two nodes may have their turn at the same time.
    fn take_over(&mut self, node: &Node) -> Result<()> {
        let (inv, name, phase) = (self.input.inv, &node.name, settings_phase(node));
        let id = |what: &str| StepId::new(phase, name, what);
        for (what, action, why) in adopted_installs(self.input, node)? {
            self.add(name, phase, &what, action, &why, When::Drift);
        }
        self.files(node, phase, site_steps::changes(self.input, node, Some(self.api_host)));
        self.runtime(node, phase)?;
        let units = kubelet_files(inv)?.map(|(_, file, _)| file).into();
        let kubelet = Action::KubeletSettings(action::KubeletSettings { units, ..self.kubelet_settings(node)? });
        self.add(name, phase, "kubelet", kubelet, "the kubelet must run with the unit of provision", When::Drift);
        if node.role.is_control_plane() {
            let healthy = Action::WaitControlPlane(action::WaitControlPlane::of(node, inv.upgrade.gate_timeout_s));
            self.wait(name, phase, "healthy", healthy, vec![id("adopted")]);
            let records = [
                ("record-control-plane", CONTROL_PLANE_KEPT, self.wanted(false).text()?),
                ("record-kube-proxy", PROXY_KEPT, ClusterSettings::proxy_text(inv)?),
            ];
            for (what, path, content) in records {
                let action = Action::WriteFile(action::WriteFile { path: path.into(), content, mode: 0o600 });
                self.add(
                    name,
                    phase,
                    what,
                    action,
                    "record of the current settings, to detect later changes",
                    When::Drift,
                );
            }
        }
        let gate = Action::WaitGates(action::WaitGates::of(vec![name.clone()], &inv.upgrade));
        self.wait(self.api_host, phase, &format!("adoption-of-{name}"), gate, vec![id("adopted")]);
        let end = Action::RemoveFile(action::RemoveFile { path: ADOPTING_FILE.into() });
        let begun = When::DriftOrWith(vec![StepId::new(PhaseId::Prepare, name, "adopting")]);
        self.add(name, phase, "adopted", end, "the node is adopted", begun);
        Ok(())
    }

    fn kubelet_settings(&self, node: &Node) -> Result<action::KubeletSettings> {
        Ok(action::KubeletSettings {
            node: node.name.clone(),
            through: self.api_host.to_owned(),
            wanted: KubeletSettings::wanted(self.input.inv, node)?.text()?,
            timeout_s: self.input.inv.upgrade.gate_timeout_s,
            units: Vec::new(),
        })
    }

    /// Drains the node before its kubelet restarts. A new kubelet reports every pod with a readiness probe as not ready
    /// until the first probe (1.20 does so at once), and all pods of a Service may run on this node.
    /// Returns the ids of the steps that restart something.
    fn kubelet(&mut self, node: &Node, phase: PhaseId) -> Result<Vec<StepId>> {
        let inv = self.input.inv;
        let timeout_s = inv.upgrade.gate_timeout_s;
        let (name, through) = (node.name.clone(), self.api_host.to_owned());
        let files = site_steps::changes(self.input, node, Some(self.api_host));
        let id = |what: &str| StepId::new(phase, &node.name, what);
        let ids = |counts: fn(&FileChange) -> bool| files.iter().filter(move |f| counts(f)).map(|f| id(&f.what));
        let drains: Vec<StepId> = ids(|file| file.restarts_kubelet).chain([id("kubelet")]).collect();
        let restarts = ids(|file| file.disruption > Disruption::Quiet).chain([id("kubelet"), runtime_id(phase, node)]);
        let restarts: Vec<StepId> = restarts.collect();
        let with = || When::AlwaysWith(drains.clone());
        let (placed, removed): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|f| matches!(f.action, Action::PlaceFile(_)));
        let version = inv.version_name();
        let cordon = Action::Cordon(action::Cordon { node: name.clone(), version, through: through.clone() });
        self.add(&name, phase, "cordon", cordon, "the node gets no new pods while its kubelet restarts", with());
        let drain = Action::Drain(action::Drain {
            node: name.clone(),
            through: through.clone(),
            timeout_s: inv.upgrade.drain.timeout_s,
            grace_s: inv.upgrade.drain.grace_s,
            unfinished: inv.upgrade.drain.unfinished,
        });
        self.add(&name, phase, "drain", drain, "its pods are evicted as their disruption budgets allow", with());
        self.files(node, phase, placed);
        self.runtime(node, phase)?;
        let action = Action::KubeletSettings(self.kubelet_settings(node)?);
        let why = "arguments or configuration of the kubelet differ from the inventory";
        self.add(&name, phase, "kubelet", action, why, When::Drift);
        self.files(node, phase, removed);
        if node.role.is_control_plane() {
            let healthy = Action::WaitControlPlane(action::WaitControlPlane::of(node, timeout_s));
            self.wait(&name, phase, "healthy", healthy, restarts.clone());
        }
        if let Some(kubelet) = Kubelet::of(inv, node) {
            let (kubelets, through) = (vec![kubelet], through.clone());
            let approve = Action::ApproveServing(action::ApproveServing { kubelets, through, timeout_s });
            let why = "the next kubelet changes only when clients can verify this one";
            self.add(&name, phase, "certificate", approve, why, with());
        }
        let uncordon = Action::Uncordon(action::Uncordon { node: name.clone(), through, ends: true });
        let why = "the change is complete; a cordon that provision did not set stays";
        self.add(&name, phase, "uncordon", uncordon, why, with());
        Ok(restarts)
    }

    fn files(&mut self, node: &Node, phase: PhaseId, files: Vec<FileChange>) {
        for FileChange { what, action, why, disruption, .. } in files {
            self.add(&node.name, phase, &what, action, why, When::Drift);
            self.all.last_mut().into_iter().for_each(|step| step.disruption = disruption);
        }
    }

    /// Containers continue to run while containerd restarts, so this change alone does not drain the node. When the
    /// kubelet changes too, containerd comes between the drain and the kubelet, because both must use the same cgroup
    /// driver.
    fn runtime(&mut self, node: &Node, phase: PhaseId) -> Result<()> {
        if !has_runtime_turn(self.input, node) || self.input.new_runtime.contains(&node.name) {
            return Ok(());
        }
        let (config, unit) = containerd_texts(self.input, &node.name)?;
        let action = Action::RuntimeSettings(action::RuntimeSettings {
            node: node.name.clone(),
            through: self.api_host.to_owned(),
            config,
            unit,
            timeout_s: self.input.inv.upgrade.gate_timeout_s,
        });
        let why = "containerd does not run with the planned settings and unit";
        self.add(&node.name, phase, "containerd", action, why, When::Drift);
        Ok(())
    }

    fn proxy(&mut self, speaker: &Node) -> Result<()> {
        let inv = self.input.inv;
        let wanted = ClusterSettings::proxy_text(inv)?;
        let action = Action::ProxySettings(action::ProxySettings {
            config: settings_documents(inv, speaker, &self.input.images)?,
            wanted: wanted.clone(),
            kubelet_map: self.kubelet_map.clone(),
            timeout_s: inv.upgrade.gate_timeout_s,
        });
        let (phase, why) = (PhaseId::SettingsWorker, "the configuration of kube-proxy differs from the inventory");
        self.add(self.api_host, phase, "kube-proxy", action, why, When::Drift);
        let planes = self.planes;
        for node in planes.iter().filter(|n| n.name != speaker.name) {
            let action =
                Action::WriteFile(action::WriteFile { path: PROXY_KEPT.into(), content: wanted.clone(), mode: 0o600 });
            self.add(
                &node.name,
                phase,
                "kept-kube-proxy",
                action,
                "each control plane keeps a record of these settings",
                When::Drift,
            );
        }
        Ok(())
    }
}
