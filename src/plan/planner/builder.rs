//! Collects the steps of the stages, and owns the order between them. Pure.

use std::collections::BTreeMap;

use crate::action::Action;
use crate::cluster::state::Membership;
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::inventory::Node;
use crate::plan::desired::{Desired, HostSteps};
use crate::plan::input::{Input, Joined};
use crate::plan::model::StepId;
use crate::plan::network::firewall::in_turn;

/// The stages whose steps are not in the sequence of one node. Within a phase, their steps follow those of the nodes in
/// this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    EtcdHosts,
    Endpoint,
    Etcd,
    KubeadmAddons,
    Corefile,
    Upgrade,
    Settings,
    Cluster,
    Addons,
    ComponentChecks,
    Protection,
}

/// What a stage can wait for. A need covers only the steps that were added before the stage.
#[derive(Clone, Copy)]
pub(super) enum Need<'a> {
    /// Each node has run its own sequence: it has its images, and after the stage of the joins it is a member.
    Nodes,
    /// The hosts that run only etcd have their programs.
    EtcdHosts,
    /// The API endpoint, an external etcd, kube-proxy and CoreDNS match the inventory.
    Services,
    /// The members have the version and the settings of the inventory.
    UpdatedMembers,
    /// The nodes have their labels and taints.
    Labels,
    /// This host has run its tests of the cluster, and has installed the addons.
    TestsAndAddonsOn(&'a str),
}

/// A node with its own sequence of steps, from its preparation to its join.
pub(super) struct NodeSteps<'a> {
    pub node: &'a Node,
    pub steps: HostSteps<'a>,
}

/// The steps of the stages that were planned so far.
pub(super) struct Builder<'a> {
    pub input: &'a Input<'a>,
    /// In the order of the inventory.
    pub nodes: Vec<NodeSteps<'a>>,
    /// By name, the nodes whose join is planned.
    pub joined: BTreeMap<&'a str, Joined>,
    /// For each stage, the lists of steps that it has added.
    stages: BTreeMap<Stage, Vec<Vec<Desired>>>,
}

impl<'a> Builder<'a> {
    pub(super) fn new(input: &'a Input<'a>, nodes: &'a [Node]) -> Self {
        let nodes = nodes.iter().map(|node| NodeSteps { node, steps: HostSteps::new(&node.name) }).collect();
        Self { input, nodes, joined: BTreeMap::new(), stages: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, stage: Stage, steps: Vec<Desired>) {
        self.stages.entry(stage).or_default().push(steps);
    }

    /// The steps after which these needs are met.
    pub(super) fn after(&self, needs: &[Need<'_>]) -> Vec<StepId> {
        needs.iter().flat_map(|need| self.steps_that_meet(*need)).collect()
    }

    fn steps_that_meet(&self, need: Need<'_>) -> Vec<StepId> {
        match need {
            Need::Nodes => self.nodes.iter().filter_map(|node| node.steps.last_id()).collect(),
            Need::EtcdHosts => ids(self.last_steps(&[Stage::EtcdHosts])),
            Need::Services => {
                // The hosts of a wave run side by side, so no single step ends the change of the endpoint.
                let endpoint = self.steps(&[Stage::Endpoint]);
                ids(endpoint.chain(self.last_steps(&[Stage::Etcd, Stage::KubeadmAddons, Stage::Corefile])))
            }
            Need::UpdatedMembers => ids(self.last_steps(&[Stage::Upgrade, Stage::Settings]).last()),
            Need::Labels => ids(self.steps(&[Stage::Cluster]).filter(|step| step.phase == PhaseId::Label)),
            Need::TestsAndAddonsOn(host) => {
                ids(self.steps(&[Stage::Cluster, Stage::Addons]).filter(|step| step.host == host))
            }
        }
    }

    /// By host, the changes that can make a test of the cluster necessary.
    pub(super) fn changes_by_host(&self) -> BTreeMap<&str, Vec<StepId>> {
        let mut changes: BTreeMap<&str, Vec<StepId>> =
            self.nodes.iter().map(|own| (own.node.name.as_str(), own.steps.ids())).collect();

        for step in self.steps(&[Stage::KubeadmAddons, Stage::Corefile, Stage::Upgrade, Stage::Settings]) {
            changes.entry(&step.host).or_default().push(step.id.clone());
        }
        changes
    }

    fn lists(&self, stages: &'static [Stage]) -> impl Iterator<Item = &Vec<Desired>> {
        stages.iter().filter_map(|stage| self.stages.get(stage)).flatten()
    }

    fn steps(&self, stages: &'static [Stage]) -> impl Iterator<Item = &Desired> {
        self.lists(stages).flatten()
    }

    fn last_steps(&self, stages: &'static [Stage]) -> impl Iterator<Item = &Desired> {
        self.lists(stages).filter_map(|steps| steps.last())
    }

    pub(super) fn is_member(&self, node: &Node) -> bool {
        self.input.facts.membership(self.input.inv, node) == Membership::Member
    }

    pub(super) fn cluster_exists(&self) -> bool {
        self.input.planes.iter().any(|node| self.is_member(node))
    }

    /// The first control plane that is a member, or else the one that runs `kubeadm init`.
    pub(super) fn first_control_plane(&self) -> Result<&'a Node> {
        let planes = &self.input.planes;
        let member = planes.iter().find(|node| self.is_member(node));
        member.or(planes.first()).ok_or_else(|| Error::invalid("the inventory has no control plane"))
    }

    /// The control plane through which steps reach the API.
    pub(super) fn api_host(&self) -> Result<&'a str> {
        let first = self.first_control_plane()?;
        Ok(self.input.facts.api_host.as_deref().unwrap_or(&first.name))
    }

    /// All steps, sorted by phase.
    pub(super) fn finish(self) -> Result<Vec<Desired>> {
        let order = self.host_order()?;

        let of_nodes = self.nodes.into_iter().flat_map(|node| node.steps.into_steps());
        let of_stages = self.stages.into_values().flatten().flatten();
        let mut all: Vec<Desired> = of_nodes.chain(of_stages).collect();

        all.sort_by_key(|step| (step.phase, order.position(step)));
        Ok(all)
    }

    fn host_order(&self) -> Result<HostOrder<'a>> {
        let nodes = std::iter::once(self.first_control_plane()?).chain(self.nodes.iter().map(|own| own.node));
        let mut joins = BTreeMap::new();
        for (position, node) in nodes.enumerate() {
            joins.entry(node.name.as_str()).or_insert(position);
        }

        let inv = self.input.inv;
        Ok(HostOrder { firewall: in_turn(inv), registry: &inv.registry.hosts, joins })
    }
}

fn ids<'a>(steps: impl IntoIterator<Item = &'a Desired>) -> Vec<StepId> {
    steps.into_iter().map(|step| step.id.clone()).collect()
}

/// The order of the hosts in the three phases that have one.
struct HostOrder<'a> {
    firewall: Vec<String>,
    /// The hosts of the registry get its CA before other hosts trust it.
    registry: &'a [String],
    /// The first control plane, and then the order of the inventory.
    joins: BTreeMap<&'a str, usize>,
}

impl HostOrder<'_> {
    fn position(&self, step: &Desired) -> Option<usize> {
        match step.phase {
            PhaseId::Firewall => self.firewall.iter().position(|host| *host == step.host).or(Some(usize::MAX)),
            PhaseId::JoinControlPlane => self.joins.get(step.host.as_str()).copied(),
            PhaseId::Registry if matches!(step.action, Action::RegistryTrust(_)) => Some(usize::MAX),
            PhaseId::Registry => self.registry.iter().position(|host| *host == step.host),
            _ => None,
        }
    }
}
