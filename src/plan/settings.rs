//! The steps that change settings of a running cluster: control planes one at a time, workers in the waves of an
//! upgrade. Pure.

pub(super) mod diff;
pub(super) mod immutable;
pub(super) mod kept_arguments;
pub(super) mod pull_policy;
pub(super) mod runtime;

use std::collections::{BTreeMap, BTreeSet};

use super::adoption::{adopts, own_api_servers, publish_endpoint};
use super::desired::{Desired, HostSteps, When};
use super::drain::turn::{Basis, EtcdWait, Part, Release, Turn, healthy_part, ready_part};
use super::input::{Input, control_plane_settings, has_kubelet_turn};
use super::model::StepId;
use super::site::{self, FileChange};
use super::steps::Steps;
use super::system::{adopted_installs, kubelet_files, kubelet_unit, settings_phase};
use super::upgrade::steps::{kubeadm_will_upgrade, worker_waves};
use crate::action;
use crate::action::Action;
use crate::cluster::facts::ADOPTING_FILE;
use crate::cluster::kubeadm::{ClusterSettings, ControlPlaneSettings, KubeletSettings, settings_documents};
use crate::cluster::state::{Kubelet, Membership, is_marked};
use crate::core::PhaseId;
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{COMPONENT_FILES, CONTROL_PLANE_KEPT, KUBELET_KEPT, PROXY_KEPT, SNAPSHOT_DIR};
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
                .hint("for a new cluster, `provision apply --first-run` creates the file of security.encryption")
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
        steps.add(PhaseId::Runtime, what, record(path, content), RECORD);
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
    let settings = Settings { input, api_host, planes: &planes, kubelet_map: kubelet_map(inv) };
    let mut steps = Steps::following(previous);
    settings.before_adoption(speaker, &mut steps);
    own_api_servers(input, &planes, &mut steps);
    settings.upload(speaker, &mut steps)?;
    for node in &planes {
        settings.control_plane(node)?.plan(&mut steps);
    }
    publish_endpoint(input, api_host, &mut steps);
    let is_adopted = |n: &Node| adopts(input.facts, n);
    for node in planes.iter().filter(|n| is_adopted(n)) {
        settings.take_over(node, &mut steps)?;
    }
    // Nodes that are not Ready, or whose change was interrupted, come first: the change may repair them, and no healthy
    // node is drained meanwhile.
    let object = |n: &Node| input.nodes.named(&n.name);
    let is_healthy = |n: &Node| object(n).is_some_and(|o| o.ready && !is_marked(o));
    let (healthy, ill): (Vec<&Node>, Vec<&Node>) =
        planes.iter().filter(|n| !is_adopted(n)).partition(|n| is_healthy(n));
    for node in ill.into_iter().chain(healthy) {
        let restarts = settings.node(node)?.plan(&mut steps).restarts;
        settings.gates(&format!("gate-{}", node.name), &[node], restarts, &mut steps);
    }
    let (adopted, workers): (Vec<Node>, Vec<Node>) = inv.workers().into_iter().filter(member).partition(is_adopted);
    for node in &adopted {
        settings.take_over(node, &mut steps)?;
    }
    let workers: BTreeMap<String, Node> = workers.into_iter().map(|n| (n.name.clone(), n)).collect();
    for (number, wave) in worker_waves(inv, input.nodes).into_iter().enumerate() {
        let nodes: Vec<&Node> = wave.nodes.iter().filter_map(|n| workers.get(n)).collect();
        settings.wave(number + 1, &nodes, &mut steps)?;
    }
    if !inv.kubeadm.skips_kube_proxy() {
        settings.proxy(speaker, &mut steps)?;
    }
    Ok(steps.into_desired())
}

/// The name of the ConfigMap with the kubelet's configuration. Before 1.24 it contains the minor version.
fn kubelet_map(inv: &Inventory) -> String {
    const UNVERSIONED_SINCE: u32 = 24;
    match inv.cluster.version.parsed() {
        Ok(version) if version.minor < UNVERSIONED_SINCE => format!("kubelet-config-1.{}", version.minor),
        _ => "kubelet-config".into(),
    }
}

const BEFORE_NEXT: &str = "all must be healthy before the next node changes";
const RECORD: &str = "record of the current settings, to detect later changes";

fn record(path: &str, content: String) -> Action {
    Action::WriteFile(action::WriteFile { path: path.into(), content, mode: 0o600 })
}

/// Describes the turns that change settings.
struct Settings<'a> {
    input: &'a Input<'a>,
    /// The control plane through which provision reads and changes the cluster.
    api_host: &'a str,
    planes: &'a [Node],
    kubelet_map: String,
}

impl<'a> Settings<'a> {
    fn turn(&self, node: &'a Node) -> Turn<'a> {
        Turn::of(self.input.inv, node, settings_phase(node), self.api_host, Basis::Changes)
    }

    /// Adds the turns of a wave of workers, and its gates.
    fn wave(&self, number: usize, nodes: &[&'a Node], steps: &mut Steps) -> Result<()> {
        let Some(last) = nodes.last() else { return Ok(()) };
        let turns: Vec<Turn<'_>> = nodes.iter().map(|node| self.node(node)).collect::<Result<_>>()?;
        let mut restarts = Vec::new();
        steps.side_by_side(turns, |steps, turn| restarts.extend(turn.plan(steps).restarts));
        // The next wave waits for this single step, whatever the size of this wave.
        let timeout_s = self.input.inv.upgrade.gate_timeout_s;
        let ready = Action::WaitNodeReady(action::WaitNodeReady { node: last.name.clone(), timeout_s, through: None });
        steps.add(PhaseId::SettingsWorker, self.api_host, &format!("wave-{number}"), ready, BEFORE_NEXT);
        steps.when(When::AlwaysWith(restarts.clone()));
        self.gates(&format!("gate-{number}"), nodes, restarts, steps);
        Ok(())
    }

    /// Waits for the gates of the inventory, when one of the changes of these nodes is made.
    fn gates(&self, what: &str, nodes: &[&Node], changes: Vec<StepId>, steps: &mut Steps) {
        let upgrade = &self.input.inv.upgrade;
        let Some(first) = nodes.first().filter(|_| !upgrade.gates.is_empty()) else { return };
        let wait = action::WaitGates::of(nodes.iter().map(|node| node.name.clone()).collect(), upgrade);
        steps.add(settings_phase(first), self.api_host, what, Action::WaitGates(wait), BEFORE_NEXT);
        steps.when(When::AlwaysWith(changes));
    }

    fn upload(&self, speaker: &Node, steps: &mut Steps) -> Result<()> {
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
        steps.add(PhaseId::SettingsControlPlane, self.api_host, "upload", action, why);
        Ok(())
    }

    /// The settings of a control plane, without the image of etcd when an upgrade in the same plan changes that image.
    fn wanted(&self, upgraded: bool) -> ControlPlaneSettings {
        let wanted = ControlPlaneSettings::wanted(self.input.inv, &self.input.images);
        if upgraded { wanted.without_etcd_tag() } else { wanted }
    }

    /// The turn that restarts the static pods of a control plane.
    fn control_plane(&self, node: &'a Node) -> Result<Turn<'a>> {
        let inv = self.input.inv;
        let wanted = self.wanted(kubeadm_will_upgrade(self.input, &node.name));
        let action = Action::ControlPlaneSettings(control_plane_settings(self.input, node, self.planes, &wanted)?);
        let why = "arguments, files, names of its certificate or the image of etcd differ from the inventory";
        let etcd = || EtcdWait { what: "etcd".into(), members: self.etcd_members(), host: &node.name };
        // A rollback of the control plane needs the previous files, and none can follow from here on.
        let keep = all_files(inv).map(|(_, file)| file.id()).collect();
        let others = Action::RemoveOtherFiles(action::RemoveOtherFiles { dir: COMPONENT_FILES.into(), keep });
        Ok(Turn {
            changes: vec![Part::new("control-plane", action, why)],
            // The change waits for the components itself, because it rolls them back.
            healthy: None,
            etcd: (inv.etcd.mode == EtcdMode::Stacked).then(etcd),
            completions: vec![Part::new("old-files", others, "no component reads them any more")],
            ..self.turn(node)
        })
    }

    fn etcd_members(&self) -> Vec<String> {
        match &self.input.facts.etcd {
            Reading::Known(members) => members.iter().map(|m| m.name.clone()).collect(),
            // A control plane has no etcdctl before its adoption.
            Reading::Unknown(_) => self.planes.iter().map(|n| n.name.clone()).collect(),
        }
    }

    /// Checks and saves etcd before an adoption restarts anything.
    fn before_adoption(&self, speaker: &Node, steps: &mut Steps) {
        let inv = self.input.inv;
        if inv.etcd.mode != EtcdMode::Stacked || !adopts(self.input.facts, speaker) {
            return;
        }
        let (host, phase) = (self.api_host, PhaseId::SettingsControlPlane);
        let wait = action::WaitEtcdMembers { members: self.etcd_members(), timeout_s: inv.upgrade.gate_timeout_s };
        let why = "etcd must be healthy before the adoption";
        steps.add(phase, host, "etcd-before", Action::WaitEtcdMembers(wait), why);
        let snapshot = action::EtcdSnapshot { path: format!("{SNAPSHOT_DIR}/before-adoption.db") };
        let why = "the data of etcd can be restored from this snapshot";
        steps.add(phase, host, "snapshot", Action::EtcdSnapshot(snapshot), why);
    }

    /// The turn of a node that provision did not install. Its programs keep their versions and its settings their values, so
    /// its pods continue to run. Without a drain, no two nodes may have their turn at the same time.
    fn take_over(&self, node: &'a Node, steps: &mut Steps) -> Result<()> {
        let (inv, name, phase) = (self.input.inv, &node.name, settings_phase(node));
        let with_adoption = When::AlwaysWith(vec![StepId::new(phase, name, "adopted")]);
        let programs = adopted_installs(self.input, node)?.into_iter();
        let mut changes: Vec<Part> = programs.map(|(what, action, why)| Part::new(what, action, why)).collect();
        changes.extend(site::in_turn(self.input, node, Some(self.api_host)).into_iter().map(FileChange::into_part));
        changes.extend(runtime::with_settings(self.input, node, self.api_host)?);
        let units = kubelet_files(inv, node)?.map(|(_, file, _)| file).into();
        let kubelet = Action::KubeletSettings(action::KubeletSettings { units, ..self.kubelet_settings(node)? });
        changes.push(Part::new("kubelet", kubelet, "the kubelet must run with the unit of provision"));
        let mut completions = Vec::new();
        if node.role.is_control_plane() {
            completions = vec![
                healthy_part(inv, node, "healthy").when(with_adoption.clone()),
                Part::new("record-control-plane", record(CONTROL_PLANE_KEPT, self.wanted(false).text()?), RECORD),
                Part::new("record-kube-proxy", record(PROXY_KEPT, ClusterSettings::proxy_text(inv)?), RECORD),
            ];
        }
        Turn { changes, healthy: None, completions, ..self.turn(node) }.plan(steps);
        let gate = Action::WaitGates(action::WaitGates::of(vec![name.clone()], &inv.upgrade));
        steps.add(phase, self.api_host, &format!("adoption-of-{name}"), gate, BEFORE_NEXT);
        steps.when(with_adoption);
        let end = Action::RemoveFile(action::RemoveFile { path: ADOPTING_FILE.into() });
        steps.add(phase, name, "adopted", end, "the node is adopted");
        steps.when(When::DriftOrWith(vec![StepId::new(PhaseId::Prepare, name, "adopting")]));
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

    /// The turn for the files, the runtime and the kubelet of a node. The node is drained before its kubelet restarts: a
    /// new kubelet reports every pod with a readiness probe as not ready until the first probe (1.20 does so at once),
    /// and all pods of a Service may run on this node.
    fn node(&self, node: &'a Node) -> Result<Turn<'a>> {
        let inv = self.input.inv;
        let files = site::in_turn(self.input, node, Some(self.api_host)).into_iter();
        let (placed, removed): (Vec<_>, Vec<_>) = files.partition(|file| matches!(file.action, Action::PlaceFile(_)));
        let mut changes = self.kubelet_service(node);
        changes.extend(placed.into_iter().map(FileChange::into_part));
        changes.extend(runtime::with_settings(self.input, node, self.api_host)?);
        let why = "arguments or configuration of the kubelet differ from the inventory";
        changes.push(Part::new("kubelet", Action::KubeletSettings(self.kubelet_settings(node)?), why));
        changes.extend(removed.into_iter().map(FileChange::into_part));
        let certificate = Kubelet::of(inv, node).map(|kubelet| {
            let (through, timeout_s) = (self.api_host.to_owned(), inv.upgrade.gate_timeout_s);
            let approve =
                Action::ApproveServing(action::ApproveServing { kubelets: vec![kubelet], through, timeout_s });
            let why = "the next kubelet changes only when clients can verify this one";
            Part::new("certificate", approve, why).with_drain()
        });
        Ok(Turn {
            cordon: Some("the node gets no new pods while its kubelet restarts"),
            changes,
            completions: certificate.into_iter().collect(),
            release: Release::Finally,
            ..self.turn(node)
        })
    }

    /// Restarts a kubelet whose unit or program has changed, unless an upgrade of the node does that.
    fn kubelet_service(&self, node: &Node) -> Vec<Part> {
        let Input { inv, upgrading, new_runtime, updates, .. } = self.input;
        let name = &node.name;
        let is_upgraded = upgrading.contains(name) || new_runtime.contains(name) || updates.contains_key(name);
        if is_upgraded || !has_kubelet_turn(self.input, node) {
            return Vec::new();
        }
        let restart = Part::new("kubelet-service", kubelet_unit(true), "the kubelet must run with the installed files");
        let with_restart = When::AlwaysWith(vec![StepId::new(settings_phase(node), name, "kubelet-service")]);
        vec![restart.when(When::Stale).drained(true), ready_part(inv, node, self.api_host).when(with_restart)]
    }

    fn proxy(&self, speaker: &Node, steps: &mut Steps) -> Result<()> {
        let inv = self.input.inv;
        let wanted = ClusterSettings::proxy_text(inv)?;
        let action = Action::ProxySettings(action::ProxySettings {
            config: settings_documents(inv, speaker, &self.input.images)?,
            wanted: wanted.clone(),
            kubelet_map: self.kubelet_map.clone(),
            timeout_s: inv.upgrade.gate_timeout_s,
        });
        let (phase, why) = (PhaseId::SettingsWorker, "the configuration of kube-proxy differs from the inventory");
        steps.add(phase, self.api_host, "kube-proxy", action, why);
        for node in self.planes.iter().filter(|n| n.name != speaker.name) {
            let why = "each control plane keeps a record of these settings";
            steps.add(phase, &node.name, "kept-kube-proxy", record(PROXY_KEPT, wanted.clone()), why);
        }
        Ok(())
    }
}
