//! The steps that rotate a CA of a running cluster. Pure.

use std::collections::BTreeMap;

use super::model::Step;
use super::steps::Steps;
use crate::action::{self, Action};
use crate::cluster::rotation::{Change, ClusterCa, NodeState, RotationPhase, Workloads, all_changes, signs_with};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::{Inventory, Node};

const PHASE: PhaseId = PhaseId::RotateCa;
const CONTROLLER_MANAGER: &str = "kube-controller-manager";

/// The input for [`rotation_steps`].
#[derive(Debug)]
pub struct Rotation<'a> {
    /// The inventory.
    pub inv: &'a Inventory,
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
    let mut steps = Steps::new(inv);
    for one in all_changes(cluster_ca, &order, &planes, seen, until)? {
        match one {
            Change::Stage(host) => {
                let why = "the new CA replaces the old one in three phases";
                steps.add(PHASE, &host, "store", Action::StoreCas(action::StoreCas { ca: cluster_ca }), why);
            }
            Change::Node(host, phase) => {
                if let Some(node) = nodes.iter().find(|n| n.name == host) {
                    steps.trust(cluster_ca, phase, node);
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

impl Steps<'_> {
    /// One phase on one node.
    fn trust(&mut self, ca: ClusterCa, phase: RotationPhase, node: &Node) {
        let (host, timeout_s) = (node.name.as_str(), self.inv.verify.timeout_s);
        let id = |what: &str| format!("{}-{what}", phase.word());
        let check = Action::CheckControlPlanes(action::CheckControlPlanes {});
        self.add(PHASE, host, &id("check"), check, "they have to serve the cluster while this node changes");
        let plane = node.role.is_control_plane();
        if plane && ca == ClusterCa::Kubernetes && phase == RotationPhase::Trust {
            let why = "it cannot sign with a file that contains two certificates, so it gets files of its own";
            self.read_again(ca, phase, host, &id("signer"), &[CONTROLLER_MANAGER], why);
        }
        let why = "all nodes complete a phase before the next one starts";
        self.add(PHASE, host, &id("files"), Action::WriteTrust(action::WriteTrust { ca, phase }), why);
        if plane {
            for components in ca.components() {
                let why = "CAs and certificates are read only at the start";
                self.read_again(ca, phase, host, &id(components[0]), components, why);
                if components.contains(&"etcd") {
                    self.etcd_members(PHASE, host, &id("members"));
                }
            }
            if ca == ClusterCa::Kubernetes {
                self.kube_vip(PHASE, host, &id("kube-vip"));
            }
            self.healthy(PHASE, node, &id("healthy"));
            if !self.members.is_empty() {
                self.etcd_members(PHASE, host, &id("members-again"));
            }
        }
        if ca == ClusterCa::Kubernetes {
            let through = self.inv.control_planes().into_iter().next().map(|n| n.name).unwrap_or_default();
            let restart = Action::RestartKubelet(action::RestartKubelet { through, timeout_s });
            self.add(PHASE, host, &id("kubelet"), restart, "CAs are read only at the start");
        }
        let record = Action::RecordPhase(action::RecordPhase { ca, phase });
        self.add(PHASE, host, &id("record"), record, "a run that continues the rotation starts here");
    }

    /// Restarts static pods. The controller manager signs with the files of the phase from then on.
    fn read_again(
        &mut self,
        ca: ClusterCa,
        phase: RotationPhase,
        host: &str,
        what: &str,
        components: &[&str],
        why: &str,
    ) {
        let signer =
            (ca == ClusterCa::Kubernetes && components.contains(&CONTROLLER_MANAGER)).then(|| signs_with(phase));
        let components = components.iter().map(|c| (*c).to_owned()).collect();
        let restart = action::RestartStaticPods { components, recreate: true, signer };
        self.add(PHASE, host, what, Action::RestartStaticPods(restart), why);
    }
}
