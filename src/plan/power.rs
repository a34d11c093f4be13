//! The steps that stop and start a whole cluster. Pure.

use std::collections::BTreeSet;

use super::etcd::external::{client, identity, service};
use super::model::{Step, StepId};
use super::network::effects_of_members;
use super::steps::Steps;
use crate::action::{self, Action, Pods};
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::Expired;
use crate::cluster::state::etcd::space::{client_url, member_hosts};
use crate::cluster::state::{ETCD_UNIT, Kubelet};
use crate::core::PhaseId;
use crate::core::node_paths::{SNAPSHOT_DIR, STOPPED};
use crate::inventory::{EtcdMode, Inventory, Node};

const KUBELET: &str = "kubelet.service";
/// After more steps than this, a group of steps waits for them through its first step, which keeps a large plan small.
const DIRECT: usize = 9;

/// The connected hosts that have a part of the cluster.
#[derive(Debug)]
pub struct Installed {
    pub planes: Vec<Node>,
    pub workers: Vec<Node>,
    /// The hosts with the data of a member of etcd that runs as a unit.
    pub units: Vec<Node>,
    /// The hosts that have lost their part of the cluster, and still have the mark of a stop.
    pub only_marked: Vec<Node>,
}

impl Installed {
    #[must_use]
    pub fn of(inv: &Inventory, facts: &Facts) -> Self {
        let host = |node: &Node| facts.hosts.get(&node.name).filter(|_| facts.is_claimed(inv, &node.name));
        let nodes = inv.nodes().into_iter().filter(|node| host(node).is_some_and(|h| h.state.kubelet_conf));
        let (planes, workers) = nodes.partition(|node| node.role.is_control_plane());
        let mut units = inv.etcd_nodes();
        units.retain(|node| host(node).and_then(|h| h.etcd.as_ref()).is_some_and(|etcd| etcd.unit && etcd.data));
        let mut installed = Self { planes, workers, units, only_marked: Vec::new() };
        let mut others = inv.machines();
        others.retain(|node| host(node).is_some_and(|h| h.state.stopped) && !inv.may_skip(&node.name));
        others.retain(|node| installed.marked().all(|own| own.name != node.name));
        installed.only_marked = others;
        installed
    }

    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.planes.iter().chain(&self.workers)
    }

    /// The hosts that have the mark of a stop.
    fn marked(&self) -> impl Iterator<Item = &Node> {
        self.planes.iter().chain(self.units.iter().filter(|unit| self.planes.iter().all(|n| n.name != unit.name)))
    }

    /// The hosts with a member of etcd.
    #[must_use]
    pub fn members(&self, inv: &Inventory) -> Vec<Node> {
        let mut all = member_hosts(inv);
        let hosts = if inv.etcd.hosts.is_empty() { &self.planes } else { &self.units };
        all.retain(|member| hosts.iter().any(|node| node.name == member.name));
        all
    }
}

impl Steps {
    /// Adds a step for each host. They run at the same time, after the previous steps.
    fn on_each<'n>(
        &mut self,
        (phase, what, why): (PhaseId, &str, &str),
        hosts: impl IntoIterator<Item = &'n Node>,
        action: impl Fn(&Node) -> Action,
    ) {
        let (mut before, mut ends) = (self.previous.clone(), Vec::<StepId>::new());
        for node in hosts {
            self.previous.clone_from(&before);
            self.add(phase, &node.name, what, action(node), why);
            if before.len() > DIRECT {
                before.clone_from(&self.previous);
            }
            ends.append(&mut self.previous);
        }
        self.previous = if ends.is_empty() { before } else { ends };
    }
}

fn unit(name: &str, enabled: bool, active: Option<bool>) -> Action {
    Action::Unit(action::Unit { name: name.into(), enabled, active, started_after: Vec::new() })
}

/// The options of a stop.
#[derive(Debug, Clone, Copy)]
pub struct Stopping {
    /// Whether a snapshot of etcd comes first.
    pub snapshot: bool,
    /// The longest grace period of a container in seconds.
    pub grace_s: u32,
    pub power_off: bool,
}

/// The steps that stop the cluster. `api_host` takes the snapshot.
#[must_use]
pub fn stop_steps(inv: &Inventory, installed: &Installed, api_host: &str, stopping: Stopping) -> Vec<Step> {
    let (mut steps, phase) = (Steps::default(), PhaseId::Stop);
    let Installed { planes, workers, units, .. } = installed;
    if stopping.snapshot {
        let path = format!("{SNAPSHOT_DIR}/before-stop.db");
        let old = Action::RemoveFile(action::RemoveFile { path: path.clone() });
        steps.add(PhaseId::Snapshot, api_host, "earlier", old, "the snapshot of an earlier stop is out of date");
        let snapshot = Action::EtcdSnapshot(action::EtcdSnapshot { path });
        steps.add(PhaseId::Snapshot, api_host, "etcd", snapshot, "a disk may not survive the work on the power");
    }
    let mark = Action::WriteFile(action::WriteFile { path: STOPPED.into(), content: "stopped\n".into(), mode: 0o644 });
    let why = "other commands must not repair a cluster that is stopped";
    steps.on_each((phase, "mark", why), installed.marked(), |_| mark.clone());
    let off = |_: &Node| unit(KUBELET, false, Some(false));
    let kubelet = (phase, "kubelet", "it must start no container again, also not after a boot");
    let stop = |steps: &mut Steps, pods: Pods, hosts: Vec<&Node>, why: &str| {
        let action = Action::StopContainers(action::StopContainers { pods: pods.clone(), grace_s: stopping.grace_s });
        steps.on_each((phase, &pods.words()[..1].concat(), why), hosts, |_| action.clone());
    };
    steps.on_each(kubelet, planes, off);
    stop(&mut steps, Pods::Controllers, planes.iter().collect(), "they would evict the pods of nodes that stop");
    steps.on_each(kubelet, workers, off);
    let system = needed_by_workloads(inv);
    let nodes = || installed.nodes().collect();
    stop(&mut steps, Pods::Workloads(system), nodes(), "they end while their network, storage and API still work");
    stop(&mut steps, Pods::System, nodes(), "no workload needs them any more");
    stop(&mut steps, Pods::Api, nodes(), "no pod needs the API any more");
    let why = "no API server writes any more";
    if inv.etcd.mode == EtcdMode::Stacked {
        stop(&mut steps, Pods::Etcd, planes.iter().collect(), why);
    }
    steps.on_each((phase, "etcd-unit", why), units, |_| unit(ETCD_UNIT, false, Some(false)));
    if stopping.power_off {
        let (power, action) = ((phase, "power", "requested with --power-off"), Action::PowerOff(action::PowerOff {}));
        // The hosts that record the end of the command come last.
        steps.on_each(power, workers.iter().filter(|n| units.iter().all(|u| u.name != n.name)), |_| action.clone());
        steps.on_each(power, installed.marked(), |_| action.clone());
    }
    steps.all
}

/// The namespaces of the network and the storage. Other components keep their data in volumes, like workloads.
fn needed_by_workloads(inv: &Inventory) -> Vec<String> {
    const LAYERS: [&str; 4] = ["cni", "load_balancer", "mesh", "storage"];
    let needed = inv.declared_components().into_iter().filter(|entry| LAYERS.contains(&entry.layer.as_str()));
    let namespaces = needed.flat_map(|entry| entry.other_namespaces.into_iter().chain([entry.namespace]));
    namespaces.chain(["kube-system".into()]).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The steps that start the cluster. `renewal` are the steps that replace expired certificates. It is `None` when they
/// cannot be replaced: the services start then, and nothing waits for them.
#[must_use]
pub fn start_steps(inv: &Inventory, facts: &Facts, installed: &Installed, renewal: Option<Vec<Step>>) -> Vec<Step> {
    let (mut steps, phase, timeout_s) = (Steps::default(), PhaseId::Start, inv.verify.timeout_s);
    let Installed { planes, workers, .. } = installed;
    let why = "if the start fails, other commands must be able to repair the cluster";
    let mark = Action::RemoveFile(action::RemoveFile { path: STOPPED.into() });
    steps.on_each((phase, "mark", why), installed.marked().chain(&installed.only_marked), |_| mark.clone());
    steps.start_etcd(facts, installed);
    // A kubelet with an expired certificate ends at once, so its renewal starts it.
    let kubelet = |node: &Node| {
        let host = facts.hosts.get(&node.name);
        let waits = host.is_some_and(|h| h.state.renewing || h.expired().iter().any(Expired::is_of_kubelet));
        unit(KUBELET, true, (!waits).then_some(true))
    };
    steps.on_each((phase, "kubelet", "it starts the static pods of the control plane"), planes, kubelet);
    let checker = planes.first().filter(|_| renewal.is_some());
    let (recovery, later): (Vec<Step>, Vec<Step>) =
        renewal.into_iter().flatten().partition(|step| step.phase == PhaseId::Recover);
    steps.append(recovery);
    let healthy = |node: &Node| Action::WaitControlPlane(action::WaitControlPlane::of(node, timeout_s));
    steps.on_each((PhaseId::StartWorker, "api", "the kubelets of workers need the API"), checker, healthy);
    // The renewal of other hosts does not wait for a worker that fails.
    let before = steps.previous.clone();
    steps.on_each((PhaseId::StartWorker, "kubelet", "it starts the pods of the node"), workers, kubelet);
    let started = std::mem::replace(&mut steps.previous, before);
    steps.append(later);
    let Some(first) = checker else { return steps.all };
    let phase = PhaseId::Resume;
    steps.previous.extend(started);
    steps.previous.sort();
    steps.previous.dedup();
    steps.on_each((phase, "healthy", "the control plane must be back"), planes, healthy);
    let urls: Vec<String> = installed.members(inv).iter().map(client_url).collect();
    if !urls.is_empty() {
        let wait = Action::WaitEtcdQuorum(action::WaitEtcdQuorum { urls, timeout_s });
        steps.add(phase, &first.name, "etcd", wait, "all members must be back");
    }
    let (mut kubelets, through) = (Kubelet::all(inv), &first.name);
    kubelets.retain(|kubelet| installed.nodes().any(|node| node.name == kubelet.node));
    if !kubelets.is_empty() {
        let approve = Action::ApproveServing(action::ApproveServing { kubelets, through: through.clone(), timeout_s });
        steps.add(phase, through, "kubelet-certificates", approve, "they may have expired during the stop");
    }
    steps.on_each((phase, "ready", "the node must be back"), installed.nodes(), |node| {
        Action::WaitKubelet(action::WaitKubelet { node: node.name.clone(), through: through.clone(), timeout_s })
    });
    steps.all
}

/// The checks of the network and the runtime of each member, and of DNS and Services, with the facts after a start.
#[must_use]
pub fn node_checks(inv: &Inventory, facts: &Facts) -> Vec<Step> {
    let check = |(name, effects): (String, _)| {
        let check = Action::CheckNode(action::CheckNode { effects, timeout_s: inv.verify.timeout_s });
        Step::new(PhaseId::Resume, &name, "node", check, "the node must work")
    };
    // Pods on skipped nodes are replaced only after some minutes.
    let addons = facts.api_host.as_ref().zip(super::addons::kubeadm_addons::wait_for_addons(inv));
    let addons = addons.filter(|_| inv.selection.skipped().is_empty());
    let addons =
        addons.map(|(host, wait)| Step::new(PhaseId::Resume, host, "addons", wait, "DNS and Services must work"));
    effects_of_members(inv, facts).into_iter().map(check).chain(addons).collect()
}

impl Steps {
    /// Starts the members that run as units. While no API answers, their certificates are renewed first where needed.
    fn start_etcd(&mut self, facts: &Facts, Installed { planes, units, .. }: &Installed) {
        let peers: Vec<String> = units.iter().map(|node| node.name.clone()).collect();
        let ca = peers.iter().find_map(|name| facts.hosts.get(name)?.etcd.as_ref()?.ca.clone());
        if ca.is_some() && facts.api_host.is_none() {
            let why = "the certificate has expired, or expires soon";
            self.on_each((PhaseId::Start, "identity", why), units, |node| identity(node, &peers, ca.as_ref()));
            self.on_each((PhaseId::Start, "client", why), planes, |_| client(&peers, ca.as_ref()));
        }
        // A member of an etcd that serves must not restart because of a newer file.
        let start = if facts.api_host.is_none() { service() } else { unit(ETCD_UNIT, true, Some(true)) };
        self.on_each((PhaseId::Start, "etcd", "the API servers need etcd"), units, |_| start.clone());
    }
}
