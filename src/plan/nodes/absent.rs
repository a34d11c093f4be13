//! What skipped workers mean for a plan, and what they need when they are back. Pure.

use crate::action::{self, Action, Impact, MISSED_RESTORE};
use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::kubeadm::NodeObject;
use crate::core::ranges::compress;
use crate::core::{PhaseId, Reading, Refusal, Turns};
use crate::inventory::{Inventory, Node, RegistryMode, UNREACHABLE};
use crate::plan::desired::{HostSteps, When};
use crate::plan::input::Input;
use crate::plan::model::{Step, StepId};
use crate::plan::steps::Steps;

fn names<'a>(objects: impl Iterator<Item = &'a NodeObject>) -> Option<String> {
    Some(compress(objects.map(|object| object.name.as_str()))).filter(|all| !all.is_empty())
}

/// The upgrade of the control planes replaces kube-proxy on every node, and only a host that provision changes gets its
/// image.
pub(in crate::plan) fn without_proxy(inv: &Inventory, facts: &Facts, objects: &NodeList) -> Option<Refusal> {
    let running = facts.hosts.get(facts.api_host.as_ref()?)?.upgrade.proxy.as_ref()?;
    let is_lost = *running != inv.version_name() && inv.registry.mode == RegistryMode::Preload;
    let is_upgraded = inv.control_planes().iter().any(|node| !inv.is_outside(&node.name));
    let nodes = names(objects.absent(inv).filter(|o| is_lost && is_upgraded && o.ready && !o.unschedulable))?;
    Some(Refusal::new(
        format!("the skipped {nodes} would serve pods without the image of the new kube-proxy"),
        "drain such a node first with `kubectl drain`; a host that has just stopped is not Ready after a minute",
    ))
}

/// Adds the step that cordons the skipped nodes, before the steps `upgrades` upgrade the control planes.
pub(in crate::plan) fn hold(input: &Input<'_>, api_host: &str, upgrades: &[StepId], steps: &mut Steps) {
    let inv = input.inv;
    let nodes: Vec<String> = input.nodes.absent(inv).filter(|o| !o.ready).map(|o| o.name.clone()).collect();
    if nodes.is_empty() {
        return;
    }
    let hold = Action::HoldNodes(action::HoldNodes { nodes, version: inv.version_name() });
    let why = "they get no pods until a later apply has upgraded them";
    steps.add(PhaseId::UpgradeControlPlane, api_host, "hold", hold, why);
    steps.when(When::OnlyWith(upgrades.to_vec()));
}

/// Whether a skipped node is down. A host that has just stopped does not answer, but is Ready for another minute, and
/// for longer when the controller manager restarts.
pub(in crate::plan) fn is_down(inv: &Inventory, object: &NodeObject) -> bool {
    !object.ready || inv.selection.skipped().get(&object.name).is_some_and(|why| why == UNREACHABLE)
}

/// Cordons the skipped nodes that are down, before the first of the steps that make pods start on other nodes.
pub fn hold_absent(inv: &Inventory, facts: &Facts, steps: &mut Vec<Step>) {
    let starts_pods = |step: &Step| {
        let empties = matches!(step.action, Action::Cordon(_)) || step.action.impact() == Impact::Workloads;
        empties && step.phase.turns() == Turns::Checked
    };
    // No node can be cordoned while the API does not answer.
    let (Some(api_host), Reading::Known(objects)) = (&facts.api_host, &facts.nodes) else { return };
    let Some(at) = steps.iter().position(starts_pods) else { return };
    let is_held = |name: &String| {
        steps[..at].iter().any(|step| matches!(&step.action, Action::HoldNodes(hold) if hold.nodes.contains(name)))
    };
    let down = objects.absent(inv).filter(|o| is_down(inv, o) && !o.unschedulable && !inv.is_outside(&o.name));
    let nodes: Vec<String> = down.map(|object| object.name.clone()).filter(|name| !is_held(name)).collect();
    if nodes.is_empty() {
        return;
    }
    let hold = Action::HoldNodes(action::HoldNodes { nodes, version: inv.version_name() });
    let why = "pods that start again must not go there; `provision apply` uncordons them when they are back";
    let hold = Step::new(steps[at].phase, api_host, "hold-absent", hold, why).after(steps[at].needs.clone());
    for step in steps.iter_mut().filter(|step| starts_pods(step)) {
        step.needs.push(hold.id.clone());
    }
    steps.insert(at, hold);
}

/// The action that completes the rollout of kube-proxy, which a skipped node would stop.
pub(in crate::plan) fn roll_out(input: &Input<'_>) -> Option<Action> {
    let inv = input.inv;
    let skipped: Vec<String> = input.nodes.absent(inv).map(|object| object.name.clone()).collect();
    (!inv.kubeadm.skips_kube_proxy()).then(|| {
        Action::RollOut(action::RollOut { name: "kube-proxy".into(), skipped, timeout_s: inv.upgrade.gate_timeout_s })
    })
}

/// Restarts the clients of the API on a worker that a restore skipped. The phase `label` removes its label.
pub(in crate::plan) fn after_restore(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) {
    let missed = input.nodes.named(&node.name).is_some_and(|object| object.labels.contains_key(MISSED_RESTORE));
    if !missed || !input.facts.hosts.get(&node.name).is_some_and(|host| host.state.joined) {
        return;
    }
    let why = "it missed a restore, and may have seen later revisions than etcd has now";
    let kubelet = Action::RenewKubelet(action::RenewKubelet { paths: Vec::new() });
    steps.add(PhaseId::Runtime, "restored-kubelet", kubelet, why);
    if !input.inv.kubeadm.skips_kube_proxy() {
        let proxy = Action::RestartPods(action::RestartPods { components: vec!["kube-proxy".into()] });
        steps.add(PhaseId::Runtime, "restored-proxy", proxy, why);
    }
}

/// Whether a step gives a member the routes or the rules for hosts that join.
pub(in crate::plan) fn admits_hosts(objects: &NodeList, step: &Step) -> bool {
    let is_about_hosts = step.id.what() == "routes-file" || step.phase == PhaseId::Firewall;
    is_about_hosts && objects.named(&step.host).is_some()
}

/// What these steps cannot do for the skipped nodes.
#[must_use]
pub fn absence_warnings(inv: &Inventory, objects: &NodeList, steps: &[Step]) -> Vec<String> {
    let serving =
        names(objects.absent(inv).filter(|o| o.ready)).filter(|_| steps.iter().any(|s| admits_hosts(objects, s)));
    let has_release = steps.iter().any(|step| matches!(step.action, Action::HelmRelease(_)));
    let down = names(objects.absent(inv).filter(|o| !o.ready)).filter(|_| has_release);
    let hosts = &inv.registry.hosts;
    let has_no_registry = inv.registry.mode == RegistryMode::Builtin && hosts.iter().all(|name| inv.skips(name));
    let all = [
        has_no_registry
            .then(|| "all hosts of the built-in registry are skipped, so new hosts do not get its CA".into()),
        serving.map(|nodes| format!("the skipped {nodes} may not reach new hosts and their pods until the next apply")),
        down.map(|nodes| {
            format!("helm waits in vain for a changed DaemonSet with a pod on {nodes}; `kubectl delete node` ends that")
        }),
    ];
    all.into_iter().flatten().collect()
}
