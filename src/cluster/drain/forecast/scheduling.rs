//! Whether another node can take each evicted pod. This is no scheduler: see [`UNEVALUATED`]. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::model::{Cause, Outcome, Risk};
use super::nodes::{Node, Targets};
use super::scope::{Disturbed, Scope};
use crate::cluster::api::{Pod, Requests};

pub(super) const UNEVALUATED: &str =
    "affinity between pods, topology spread, host ports, preemption, and limits of volumes";

/// Why a pod has to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    Placement,
    Volume,
    /// It fits on no other node.
    Size,
    /// It fits on none after the other pods of its wave. The scheduler may find a better order.
    Crowd,
}

/// The capacity that is left on each node.
pub(super) struct Scheduling<'a> {
    scope: &'a Scope,
    targets: &'a Targets,
    /// By the name of the node, what is not requested yet.
    free: HashMap<&'a str, Requests>,
    /// By wave, the same for the nodes that got pods of that wave.
    free_in_wave: HashMap<usize, HashMap<&'a str, Requests>>,
}

impl<'a> Scheduling<'a> {
    pub(super) fn new(scope: &'a Scope, targets: &'a Targets, pods: &[Pod]) -> Self {
        let mut free: HashMap<&str, Requests> =
            targets.nodes.iter().map(|node| (node.metadata.name.as_str(), node.allocatable())).collect();
        for pod in pods {
            if let Some(free) = free.get_mut(pod.node.as_str()) {
                subtract(free, pod);
            }
        }
        Self { scope, targets, free, free_in_wave: HashMap::new() }
    }

    /// Places the evicted pods of an application, and returns the risks of those that have to wait.
    pub(super) fn risks(&mut self, disturbed: &Disturbed<'_>) -> Vec<Risk> {
        let mut waiting: BTreeMap<(Outcome, Obstacle), Vec<&Pod>> = BTreeMap::new();
        for pod in disturbed.pods.iter().filter(|pod| self.scope.evicts(pod)) {
            if let Some(obstacle) = self.place(pod) {
                waiting.entry((self.outcome(pod, obstacle), obstacle)).or_default().push(pod);
            }
        }

        waiting
            .into_iter()
            .map(|((outcome, obstacle), pods)| describe(self.scope, disturbed, outcome, obstacle, &pods))
            .collect()
    }

    fn place(&mut self, pod: &Pod) -> Option<Obstacle> {
        let (scope, targets) = (self.scope, self.targets);
        let wave = scope.waves.get(&pod.node)?;
        let others = targets.nodes.iter().filter(|node| scope.waves.get(&node.metadata.name) != Some(wave));
        let is_allowed = targets.allowed_for(pod);
        let free_in_wave = self.free_in_wave.entry(*wave).or_default();

        let mut obstacle = None;
        for name in others.clone().filter(|node| is_allowed(node)).map(|node| node.metadata.name.as_str()) {
            let Some(free) = self.free.get(name).filter(|free| fits(free, pod)) else {
                obstacle = obstacle.or(Some(Obstacle::Size));
                continue;
            };

            let free = free_in_wave.entry(name).or_insert_with(|| free.clone());
            if fits(free, pod) {
                subtract(free, pod);
                return None;
            }
            obstacle = Some(Obstacle::Crowd);
        }

        let matches_another = others.clone().any(|node| node.matches(pod));
        obstacle.or(Some(if matches_another { Obstacle::Volume } else { Obstacle::Placement }))
    }

    fn outcome(&self, pod: &Pod, obstacle: Obstacle) -> Outcome {
        let is_allowed = self.targets.allowed_for(pod);
        let wave = self.scope.waves.get(&pod.node);
        let returns = |node: &Node| self.scope.waves.get(&node.metadata.name) == wave && is_allowed(node);
        let ignores_cordon = pod.placement.tolerates_cordon() && !self.scope.leaving.contains(&pod.node);

        match obstacle {
            _ if ignores_cordon || self.targets.nodes.iter().any(returns) => Outcome::Pauses,
            Obstacle::Volume => Outcome::StaysDown,
            _ if self.scope.adds_node => Outcome::MayStayDown,
            Obstacle::Crowd => Outcome::MayStayDown,
            Obstacle::Size if pod.has_priority => Outcome::MayStayDown,
            Obstacle::Size | Obstacle::Placement => Outcome::StaysDown,
        }
    }
}

fn fits(free: &Requests, pod: &Pod) -> bool {
    pod.requests.iter().all(|(name, amount)| free.get(name).unwrap_or(&0) >= amount)
}

fn subtract(free: &mut Requests, pod: &Pod) {
    for (name, amount) in free {
        *amount = amount.saturating_sub(pod.requests.get(name).copied().unwrap_or(0));
    }
}

fn describe(scope: &Scope, disturbed: &Disturbed<'_>, outcome: Outcome, obstacle: Obstacle, pods: &[&Pod]) -> Risk {
    let (cause, why, remedy) = match obstacle {
        Obstacle::Placement => (
            Cause::Placement,
            "no other schedulable node matches the selectors and tolerations",
            "uncordon or add a node that the pods may use, or widen their selectors",
        ),
        Obstacle::Volume => (
            Cause::Volume,
            "no other schedulable node reaches the volumes",
            "keep replicas on other nodes, and move the data before its node leaves",
        ),
        Obstacle::Size | Obstacle::Crowd => (
            Cause::Capacity,
            "no other node has the capacity for the requests",
            "add a node, or lower the requests or upgrade.max_unavailable",
        ),
    };

    let mut in_wave: BTreeMap<Option<&usize>, usize> = BTreeMap::new();
    for pod in pods {
        *in_wave.entry(scope.waves.get(&pod.node)).or_default() += 1;
    }
    let at_once = in_wave.into_values().max().unwrap_or(0);

    let serving = disturbed.serving;
    let (outcome, reason) = match outcome {
        Outcome::Pauses if at_once < serving => {
            (Outcome::Shrinks, format!("{why} ({at_once} of {serving} pods at a time)"))
        }
        _ => (outcome, format!("{why} ({} of {serving} pods)", pods.len())),
    };
    Risk { nodes: pods.iter().map(|pod| pod.node.clone()).collect(), ..disturbed.risk(outcome, cause, reason, remedy) }
}

/// The pause of an application that can move. `has_budget`: a budget makes its pods leave one after the other.
pub(super) fn pause(scope: &Scope, disturbed: &Disturbed<'_>, has_budget: bool) -> Option<Risk> {
    let waves: Vec<&usize> = disturbed.pods.iter().filter_map(|pod| scope.waves.get(&pod.node)).collect();
    if waves.len() < disturbed.serving || BTreeSet::from_iter(waves).len() != 1 {
        return None;
    }

    if disturbed.newest.placement.tolerates_cordon() {
        let reason = "its pods tolerate the cordon, so they may return to the drained node".to_owned();
        let remedy = "run a replica on another node, or narrow the tolerations";
        return Some(disturbed.risk(Outcome::Pauses, Cause::ToleratesCordon, reason, remedy));
    }

    let reason = match disturbed.serving {
        1 => "it has one replica".to_owned(),
        count => format!("all its {count} replicas are evicted in one wave"),
    };
    let remedy = "run at least two replicas with a PodDisruptionBudget";
    (!has_budget).then(|| disturbed.risk(Outcome::Pauses, Cause::OneWave, reason, remedy))
}
