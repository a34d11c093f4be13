//! The steps that rotate a CA of a running cluster. Pure.

use std::collections::BTreeMap;

use super::renewal::{READ_AT_START, kube_vip_restart};
use crate::action::{self, Action};
use crate::cluster::facts::Facts;
use crate::cluster::rotation::{Change, ClusterCa, NodeState, RotationPhase, Workloads, all_changes, signs_with};
use crate::cluster::state::is_marked;
use crate::core::PhaseId;
use crate::core::Reading;
use crate::core::error::Result;
use crate::inventory::{Inventory, Node};
use crate::plan::drain::turn::{Basis, EtcdWait, Part, Release, Turn, etcd_part, planned_members, ready_part};
use crate::plan::model::Step;
use crate::plan::steps::Steps;

const PHASE: PhaseId = PhaseId::RotateCa;
const CONTROLLER_MANAGER: &str = "kube-controller-manager";

/// The input for [`rotation_steps`].
#[derive(Debug)]
pub struct Rotation<'a> {
    /// The inventory.
    pub inv: &'a Inventory,
    /// The facts of the hosts and of the cluster.
    pub facts: &'a Facts,
    /// The CA to rotate.
    pub cluster_ca: ClusterCa,
    /// The phase after which the rotation stops.
    pub until: RotationPhase,
    /// What happens to older pods outside kube-system.
    pub workloads: Workloads,
    /// The nodes that use the CA, control planes first.
    pub nodes: &'a [Node],
    /// The state of the rotation on these nodes.
    pub seen: &'a BTreeMap<String, NodeState>,
}

/// The steps that start or continue the rotation. One node changes after the other.
///
/// Errors (`Refused`): the rotation may not start, or the nodes are in a state that no interrupted rotation leaves.
pub fn rotation_steps(rotation: &Rotation<'_>) -> Result<Vec<Step>> {
    let Rotation { inv, cluster_ca, until, nodes, seen, .. } = *rotation;
    let order: Vec<String> = nodes.iter().map(|n| n.name.clone()).collect();
    let planes: Vec<String> = inv.control_planes().into_iter().map(|n| n.name).collect();
    let mut steps = Steps::default();
    for one in all_changes(cluster_ca, &order, &planes, seen, until)? {
        match one {
            Change::Stage(host) => {
                let why = "the new CA replaces the old one in three phases";
                steps.add(PHASE, &host, "store", Action::StoreCas(action::StoreCas { ca: cluster_ca }), why);
            }
            Change::Node(host, phase) => {
                if let Some(node) = nodes.iter().find(|n| n.name == host) {
                    let through = planes.first().unwrap_or(&host);
                    turn(rotation, phase, node, through).plan(&mut steps);
                    let record = Action::RecordPhase(action::RecordPhase { ca: cluster_ca, phase });
                    let why = "a run that continues the rotation starts here";
                    steps.add(PHASE, &host, &format!("{}-record", phase.word()), record, why);
                }
            }
            Change::Cluster(host, phase) => {
                let publish = action::PublishCas { ca: cluster_ca, phase, workloads: rotation.workloads };
                let why = "every node has completed this phase";
                steps.add(PHASE, &host, &format!("{}-publish", phase.word()), Action::PublishCas(publish), why);
            }
            Change::Clean(host) => {
                let why = "nothing is signed by the old CA any more";
                steps.add(PHASE, &host, "remove", Action::RemoveOldCa(action::RemoveOldCa { ca: cluster_ca }), why);
            }
        }
    }
    Ok(steps.all)
}

/// One phase on one node.
fn turn<'a>(rotation: &Rotation<'a>, phase: RotationPhase, node: &'a Node, through: &'a str) -> Turn<'a> {
    let (inv, ca) = (rotation.inv, rotation.cluster_ca);
    let id = |what: &str| format!("{}-{what}", phase.word());
    // The controller manager signs with the files of the phase from its restart on.
    let restart = |what: &str, components: &[&str], why: &str| {
        let signer =
            (ca == ClusterCa::Kubernetes && components.contains(&CONTROLLER_MANAGER)).then(|| signs_with(phase));
        let components = components.iter().map(|c| (*c).to_owned()).collect();
        let restart = action::RestartStaticPods { components, recreate: true, signer };
        Part::new(id(what), Action::RestartStaticPods(restart), why)
    };
    let (is_plane, mut changes) = (node.role.is_control_plane(), Vec::new());
    if is_plane && ca == ClusterCa::Kubernetes && phase == RotationPhase::Trust {
        let why = "it cannot sign with a file that contains two certificates, so it gets files of its own";
        changes.push(restart("signer", &[CONTROLLER_MANAGER], why));
    }
    let why = "all nodes complete a phase before the next one starts";
    changes.push(Part::new(id("files"), Action::WriteTrust(action::WriteTrust { ca, phase }), why));
    for components in ca.components().iter().filter(|_| is_plane) {
        changes.push(restart(components[0], components, "CAs and certificates are read only at the start"));
        if components.contains(&"etcd") {
            changes.push(etcd_part(inv, id("members"), planned_members(inv)));
        }
    }
    let mut completions = Vec::new();
    if ca == ClusterCa::Kubernetes {
        let kube_vip = kube_vip_restart(inv).filter(|_| is_plane);
        changes.extend(kube_vip.map(|restart| Part::new(id("kube-vip"), restart, READ_AT_START)));
        let restart = action::RestartKubelet { through: through.to_owned(), timeout_s: inv.verify.timeout_s };
        completions.push(Part::new(id("kubelet"), Action::RestartKubelet(restart), "CAs are read only at the start"));
    }
    // A worker that was cordoned while it was down serves again when it has caught up.
    let completed = rotation.seen.get(through).and_then(|first| first.cluster);
    let has_mark = matches!(&rotation.facts.nodes, Reading::Known(all) if all.named(&node.name).is_some_and(is_marked));
    let is_held = !is_plane && completed == Some(phase) && has_mark;
    completions.extend(is_held.then(|| ready_part(inv, node, through)));
    let check = Action::CheckControlPlanes(action::CheckControlPlanes {});
    Turn {
        preparations: vec![Part::new(id("check"), check, "they have to serve the cluster while this node changes")],
        changes,
        healthy: Some(id("healthy")),
        etcd: EtcdWait::if_stacked(inv, id("members-again"), &node.name),
        completions,
        release: if is_held { Release::Finally } else { Release::Never },
        ..Turn::of(inv, node, PHASE, through, Basis::Request)
    }
}
