//! The steps that run on a control plane after hosts have joined: labels, readiness, and tests of the pod network.
//! Pure.

pub(super) mod absent;
pub(super) mod leave;
pub(super) mod reboot;
pub(super) mod repair;
pub(super) mod reset;
pub(super) mod spares;
pub(super) mod unlisted;

use std::collections::BTreeMap;

use super::addons::checks::{POD_NETWORK, PODS_CONNECT, pods_run, test_pods};
use super::addons::component_steps;
use super::addons::kubeadm_addons::{repair_ids, wait_for_addons};
use super::desired::{Desired, HostSteps, When};
use super::input::{Input, Joined};
use super::model::StepId;
use super::network::checks;
use crate::action;
use crate::action::Action;
use crate::cluster::state::{Kubelet, Membership};
use crate::core::PhaseId;
use crate::inventory::{CniPlugin, EtcdMode, Inventory, Node, RUNTIME_LABEL, Role};

/// The taints with which kubeadm keeps workloads off a control plane, the current name first.
pub(super) const CONTROL_PLANE_TAINTS: [&str; 2] =
    ["node-role.kubernetes.io/control-plane:NoSchedule", "node-role.kubernetes.io/master:NoSchedule"];

/// kubeadm sets this label on control planes. MetalLB announces no address from a node that has it.
const NO_LOAD_BALANCERS: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

const SPREAD: &str = "CoreDNS must run on more than one node";

/// The steps that run through the control plane `api_host` after the last steps of all hosts (`lasts`), and the health
/// checks on each control plane.
pub(super) fn cluster_steps(
    input: &Input<'_>,
    api_host: &str,
    first: &str,
    joined: &BTreeMap<&str, Joined>,
    lasts: &[StepId],
    host_ids: &BTreeMap<&str, Vec<StepId>>,
) -> Vec<Desired> {
    let inv = input.inv;
    let timeout_s = inv.verify.timeout_s;
    let mut steps = HostSteps::new(api_host);
    labels(input, joined, lasts, &mut steps);
    certificates_of_kubelets(inv, api_host, joined, lasts, &mut steps);
    let (component, pods_run) = (inv.platform.pod_network(), pods_run(inv));
    let releases = component.map(|entry| component_steps(entry, api_host)).unwrap_or_default();
    let mut unmet = releases.clone();
    let mut add = |what: String, action: Action, why: String, when: When| {
        steps.add(PhaseId::Verify, &what, action, why);
        steps.when(when);
        steps.first_after(lasts);
        steps.after(std::mem::take(&mut unmet));
    };
    let repairs = repair_ids(inv, api_host);
    if let Some(roll_out) = absent::roll_out(input).filter(|_| input.nodes.absent(inv).next().is_some()) {
        let upgrades =
            host_ids.values().flatten().filter(|id| id.what() == "kubeadm-upgrade").chain(&repairs).cloned().collect();
        add(
            "kube-proxy".into(),
            roll_out,
            "its own rollout stops at a skipped node".into(),
            When::DriftOrWith(upgrades),
        );
    }
    for node in inv.nodes().into_iter().filter(|_| pods_run) {
        let own = host_ids.get(node.name.as_str()).cloned().unwrap_or_default();
        add(
            format!("ready-{}", node.name),
            Action::WaitNodeReady(action::WaitNodeReady { node: node.name.clone(), timeout_s, through: None }),
            format!("{} must be Ready", node.name),
            When::DriftOrWith(disturbing(&own)),
        );
    }
    // An external etcd that provision builds has a wait in its own phase, before kubeadm needs it.
    if inv.etcd.mode == EtcdMode::Stacked {
        let members = etcd_members(input);
        add(
            "etcd".into(),
            Action::WaitEtcdMembers(action::WaitEtcdMembers { members, timeout_s }),
            "the members of etcd must be the control planes".into(),
            When::DriftOrWith(joined.values().map(|j| j.step.clone()).collect()),
        );
    }
    for check in dns_checks(input, host_ids, &repairs) {
        add(check.what.into(), check.action, check.why.into(), When::DriftOrWith(check.with));
    }
    let renewed = watches(input, first, joined, lasts);
    if pods_run {
        let network = [network_changes(input, api_host, host_ids), releases.clone(), repairs].concat();
        add(POD_NETWORK.into(), test_pods(inv), PODS_CONNECT.into(), When::DriftOrWith(network));
        steps.after(renewed.iter().map(|d| d.id.clone()));
    }
    let own = steps.into_steps();
    let before: Vec<StepId> = renewed.iter().map(|d| d.id.clone()).chain(repaired(&own, lasts, releases)).collect();
    let mut all = early_spread(input, first, joined);
    all.extend(renewed);
    all.extend(own);
    all.extend(inv.control_planes().iter().flat_map(|node| health(node, timeout_s, joined, lasts)));
    all.extend(checks(input, joined, &before));
    all
}

/// A step that runs when the state differs, or with one of the steps `with`.
struct Check {
    what: &'static str,
    action: Action,
    why: &'static str,
    with: Vec<StepId>,
}

/// The wait for kube-proxy and DNS, and the spread of CoreDNS.
fn dns_checks(input: &Input<'_>, host_ids: &BTreeMap<&str, Vec<StepId>>, repairs: &[StepId]) -> Vec<Check> {
    let inv = input.inv;
    // The test of the pod network covers a new cluster.
    let wait = wait_for_addons(inv).filter(|_| input.facts.api_host.is_some());
    let wait =
        wait.map(|action| Check { what: "addons", action, why: "DNS and Services must work", with: repairs.to_vec() });
    let moves = |id: &&StepId| ["kubeadm", "uncordon", "corefile"].contains(&id.what());
    let spread = (!inv.kubeadm.skips_coredns() && inv.nodes().len() > 1).then(|| Check {
        what: "coredns",
        action: Action::SpreadDns(action::SpreadDns { timeout_s: inv.verify.timeout_s }),
        why: SPREAD,
        with: host_ids.values().flatten().filter(moves).chain(repairs).cloned().collect(),
    });
    wait.into_iter().chain(spread).collect()
}

/// A moved pod of CoreDNS is ready only at its second probe, after ten seconds. In a new cluster it moves to the second
/// control plane while the third one joins.
fn early_spread(input: &Input<'_>, first: &str, joined: &BTreeMap<&str, Joined>) -> Vec<Desired> {
    let inv = input.inv;
    let has_dns =
        inv.cni.plugin == CniPlugin::Bridge && !inv.kubeadm.skips_coredns() && !inv.kubeadm.skips_kube_proxy();
    let is_new = input.facts.api_host.is_none() && input.planes.len() > 2;
    let second = input.planes.iter().find(|node| node.name != first).filter(|_| has_dns && is_new);
    let mut steps = HostSteps::new(first);
    if let Some((node, join)) = second.and_then(|node| joined.get_key_value(node.name.as_str())) {
        let timeout_s = inv.verify.timeout_s;
        let ready = Action::WaitNodeReady(action::WaitNodeReady { node: (*node).into(), timeout_s, through: None });
        let spread = Action::SpreadDns(action::SpreadDns { timeout_s });
        // The other steps of this phase have the names of nodes, which contain no underscore.
        for (what, action) in [("coredns_node", ready), ("coredns_pods", spread)] {
            steps.add(PhaseId::Label, what, action, SPREAD);
            steps.when(When::AlwaysWith(vec![join.step.clone()]));
            steps.first_after(std::slice::from_ref(&join.marker));
        }
    }
    steps.into_steps()
}

/// The steps after which the pod network, Services and DNS are tested. They include the last ones of an upgrade, because a
/// run that continues it may have no others.
fn network_changes(input: &Input<'_>, api_host: &str, host_ids: &BTreeMap<&str, Vec<StepId>>) -> Vec<StepId> {
    let changes = |id: &&StepId| id.is_in(PhaseId::Cni) || id.what() == "kubeadm" || id.what() == "corefile";
    let upgraded = input.inv.nodes().into_iter().filter(|node| input.upgrading.contains(&node.name));
    let uncordons = upgraded.map(|node| StepId::new(super::system::phase_of(&node), &node.name, "uncordon"));
    let addons = StepId::new(PhaseId::UpgradeControlPlane, api_host, "addons");
    host_ids.values().flatten().filter(changes).cloned().chain(uncordons).chain([addons]).collect()
}

/// What ends after `lasts`, `releases` and all changes of `own`. Naming all of them for each node would make the plan grow with
/// the square of the nodes.
fn repaired(own: &[Desired], lasts: &[StepId], releases: Vec<StepId>) -> Vec<StepId> {
    match own.iter().rfind(|d| d.action.is_change()) {
        Some(last) if last.phase == PhaseId::Verify => vec![last.id.clone()],
        Some(last) => [vec![last.id.clone()], releases].concat(),
        None => [lasts, &releases].concat(),
    }
}

/// The state differs, or the host joins in the same run.
fn with_join(joined: &BTreeMap<&str, Joined>, name: &str) -> When {
    When::DriftOrWith(joined.get(name).map(|j| j.step.clone()).into_iter().collect())
}

fn labels(input: &Input<'_>, joined: &BTreeMap<&str, Joined>, lasts: &[StepId], steps: &mut HostSteps<'_>) {
    for node in input.inv.nodes() {
        let remove_taints: Vec<String> = if node.role == Role::Both {
            CONTROL_PLANE_TAINTS.iter().map(|t| (*t).to_owned()).filter(|t| !node.taints.contains(t)).collect()
        } else {
            Vec::new()
        };
        let announces = node.role == Role::Both && !node.labels.contains_key(NO_LOAD_BALANCERS);
        let is_over = |key: &&String| {
            *key == action::MISSED_RESTORE || key.starts_with(RUNTIME_LABEL) && !node.labels.contains_key(*key)
        };
        let over = input.nodes.named(&node.name).into_iter().flat_map(|object| object.labels.keys()).filter(is_over);
        let remove_labels: Vec<String> =
            announces.then(|| NO_LOAD_BALANCERS.into()).into_iter().chain(over.cloned()).collect();
        if node.labels.is_empty() && node.taints.is_empty() && remove_taints.is_empty() && remove_labels.is_empty() {
            continue;
        }
        steps.add(
            PhaseId::Label,
            &node.name,
            Action::NodeMeta(action::NodeMeta {
                node: node.name.clone(),
                labels: node.labels.clone(),
                taints: node.taints.clone(),
                remove_taints,
                remove_labels,
            }),
            format!("labels and taints of {}", node.name),
        );
        steps.when(with_join(joined, &node.name));
        steps.first_after(lasts);
    }
}

/// A kubelet that joins refuses every connection until its certificate is signed. So this comes before the addons, which
/// may read logs and metrics.
fn certificates_of_kubelets(
    inv: &Inventory,
    api_host: &str,
    joined: &BTreeMap<&str, Joined>,
    lasts: &[StepId],
    steps: &mut HostSteps<'_>,
) {
    let kubelets = Kubelet::all(inv);
    if kubelets.is_empty() {
        return;
    }
    let (through, timeout_s) = (api_host.to_owned(), inv.verify.timeout_s);
    let approve = Action::ApproveServing(action::ApproveServing { kubelets, through, timeout_s });
    // The other steps of this phase have the names of nodes, which contain no underscore.
    let why = "the cluster's CA signs the certificates of kubelets";
    steps.add(PhaseId::Label, "kubelet_certificates", approve, why);
    steps.when(When::DriftOrWith(joined.values().map(|j| j.step.clone()).collect()));
    steps.first_after(lasts);
}

/// The names of the etcd members that must be healthy.
fn etcd_members(input: &Input<'_>) -> Vec<String> {
    let inv = input.inv;
    let own = inv.control_planes().into_iter().map(|n| n.name);
    // A control plane of the cluster that the inventory does not list stays as it is, and so does its member of
    // etcd.
    let known = |name: &String| inv.hosts.iter().any(|h| h.name == *name);
    let is_node = |name: &String| input.nodes.named(name).is_some();
    let others = input.facts.etcd_member_names(inv).into_iter().filter(|n| !known(n) && is_node(n));
    own.chain(others).collect()
}

/// The wait for a healthy control plane.
fn health(node: &Node, timeout_s: u64, joined: &BTreeMap<&str, Joined>, lasts: &[StepId]) -> Vec<Desired> {
    // This probe runs on the control plane itself: its controller manager and scheduler listen on loopback only.
    let mut own = HostSteps::new(&node.name);
    own.add(
        PhaseId::Verify,
        "control-plane",
        Action::WaitControlPlane(action::WaitControlPlane::of(node, timeout_s)),
        format!("the control plane on {} must be healthy", node.name),
    );
    own.when(with_join(joined, &node.name));
    own.after(lasts.iter().cloned());
    own.into_steps()
}

/// Whether kubeadm adds a member to etcd as a voter, and not as a learner first.
pub(super) fn joins_as_voter(inv: &Inventory) -> bool {
    const ETCD_LEARNERS_SINCE: u32 = 29;
    inv.cluster.version.parsed().is_ok_and(|v| v.minor < ETCD_LEARNERS_SINCE)
}

/// While the second member joins, etcd has no leader for some seconds, because kubeadm before 1.29 adds it as a voter
/// at once. A client that watches the API of the first control plane may then wait forever for events (observed with
/// 1.20: no Service of the cluster got an endpoint). A restart of the client ends this. The same can happen to
/// kube-proxy on workers that already were in the cluster, above all after a restore of etcd, which lowers its
/// revisions.
fn watches(input: &Input<'_>, first: &str, joined: &BTreeMap<&str, Joined>, lasts: &[StepId]) -> Vec<Desired> {
    let inv = input.inv;
    let planes = inv.control_planes();
    let alone = planes.iter().filter(|n| input.facts.membership(inv, n) == Membership::Member).count() <= 1;
    if !alone || inv.etcd.mode != EtcdMode::Stacked {
        return Vec::new();
    }
    let joins = planes.iter().filter(|n| n.name != first).filter_map(|n| joined.get(n.name.as_str()));
    let joins: Vec<StepId> = joins.map(|j| j.step.clone()).collect();
    let voters = joins_as_voter(inv);
    let skipped = inv.kubeadm.skips_kube_proxy();
    let mut all = Vec::new();
    for node in inv.nodes() {
        let is_first = node.name == first;
        let stays = !is_first && input.facts.membership(inv, &node) == Membership::Member;
        let own = ["kube-controller-manager", "kube-scheduler"].into_iter().filter(|_| is_first && voters);
        let proxy = (!skipped && (stays || is_first && voters)).then_some("kube-proxy");
        let components: Vec<String> = own.chain(proxy).map(str::to_owned).collect();
        if components.is_empty() {
            continue;
        }
        let mut steps = HostSteps::new(&node.name);
        let why = "its API watches may have stopped while etcd had no leader or was restored";
        steps.add(PhaseId::Verify, "watches", Action::RestartPods(action::RestartPods { components }), why);
        steps.when(When::AlwaysWith(joins.clone()));
        steps.after(lasts.iter().cloned());
        all.extend(steps.into_steps());
    }
    all
}

/// The steps of a host after which its node must be checked again.
fn disturbing(ids: &[StepId]) -> Vec<StepId> {
    ids.iter().filter(|id| id.what().ends_with("-service") || id.what() == "kubeadm").cloned().collect()
}
