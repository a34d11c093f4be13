//! One reading of the pods that have to leave a node, with their applications.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;

use super::applications::NodeTurn;
use super::readiness::replicas;
use crate::cluster::api::{Api, Application, Pod, pods_of_namespace, pods_of_node};
use crate::cluster::drain::disturbed::Record;
use crate::cluster::drain::fate::{Fates, Loss};
use crate::cluster::drain::floor::{Candidate, Replicas, Way};
use crate::cluster::drain::forecast::Announced;
use crate::cluster::drain::related::Related;
use crate::cluster::drain::rules::{Rules, is_exempt};
use crate::cluster::drain::targets::Targets;
use crate::cluster::drain::workloads::Workload;
use crate::core::error::Result;
use crate::inventory::Fate;

/// What does not change during the drain of a node.
pub(super) struct Setting<'a> {
    pub turn: NodeTurn<'a>,
    /// The UIDs of the pods that were on the node at the start. A later one ignores the cordon, and so would its successor.
    pub leaving: BTreeSet<String>,
    pub rules: Rules<'a>,
    pub targets: &'a Targets,
    pub record: &'a Record,
    pub announced: Announced,
    /// Whether the node is not Ready. Its pods then end only when its kubelet is back.
    pub is_down: bool,
}

pub(super) struct Reading {
    pub terminating: Vec<Pod>,
    namespaces: Vec<Namespace>,
}

/// A namespace with a pod that is not evicted yet.
struct Namespace {
    pods: Vec<Pod>,
    related: Related,
}

/// A pod that is not evicted without consent.
pub(super) struct Endangered {
    pub pod: String,
    pub loss: Loss,
}

impl Setting<'_> {
    pub(super) async fn read(&self) -> Result<Reading> {
        let api = self.turn.ctx.api(self.turn.through)?;
        let mut pods: Vec<Pod> = api.list(&pods_of_node(self.turn.node)).await?;
        pods.retain(|pod| self.leaving.contains(&pod.uid) && !pod.has_ended);

        let (terminating, staying): (Vec<Pod>, Vec<Pod>) = pods.into_iter().partition(|pod| pod.is_deleted);
        let names: BTreeSet<&str> = staying.iter().map(|pod| pod.namespace.as_str()).collect();
        let mut reads = Vec::new();
        for name in names {
            reads.push(self.read_namespace(api, name));
        }
        Ok(Reading { terminating, namespaces: try_join_all(reads).await? })
    }

    async fn read_namespace(&self, api: Api<'_>, name: &str) -> Result<Namespace> {
        let pods: Vec<Pod> = api.list(&pods_of_namespace(name)).await?;
        let own: Vec<&Pod> = pods.iter().filter(|pod| self.leaving.contains(&pod.uid)).collect();
        let mut related = Related::read(api, &self.rules, &pods, &own).await?;

        let controlled = own.iter().filter(|pod| pod.serves() && pod.controller.is_some());
        let mut others: BTreeSet<Application> = controlled.map(|pod| pod.application()).collect();
        others.retain(|application| !related.workloads.contains_key(application));
        for application in others {
            if let Some(replicas) = replicas(api, &application).await? {
                related.workloads.insert(application, Workload { replicas, ..Workload::default() });
            }
        }
        Ok(Namespace { pods, related })
    }

    /// The pods that have been deleted and will end, in either of the two lists of the reading.
    pub(super) fn terminating<'r>(&self, reading: &'r Reading) -> Vec<&'r Pod> {
        if self.is_down {
            return Vec::new();
        }

        let of_namespaces = reading.namespaces.iter().flat_map(|namespace| &namespace.pods);
        let deleted = of_namespaces.filter(|pod| pod.is_deleted && self.leaving.contains(&pod.uid));

        let by_uid: BTreeMap<&str, &Pod> =
            reading.terminating.iter().chain(deleted).map(|pod| (&*pod.uid, pod)).collect();
        by_uid.into_values().collect()
    }

    /// The pods that are still to be evicted.
    ///
    /// Errors: one of them would be lost without consent.
    pub(super) fn candidates<'r>(&'r self, reading: &'r Reading) -> Result<Vec<Candidate<'r>>, Endangered> {
        let mut candidates = Vec::new();
        for Namespace { pods, related } in &reading.namespaces {
            let mut by_application: BTreeMap<Application, Vec<&Pod>> = BTreeMap::new();
            for pod in pods {
                by_application.entry(pod.application()).or_default().push(pod);
            }

            for (application, pods) in &by_application {
                for pod in pods.iter().copied().filter(|pod| self.leaving.contains(&pod.uid) && !pod.is_deleted) {
                    let has_floor =
                        pod.is_permanent && pod.controller.is_some() && !is_exempt(self.rules.inv, application);
                    candidates.push(Candidate {
                        pod,
                        way: self.way(pod, has_floor, related)?,
                        budget: related.budgets.of(pod),
                        replicas: has_floor.then(|| self.replicas(application, pods, related)),
                    });
                }
            }
        }
        Ok(candidates)
    }

    fn way(&self, pod: &Pod, has_floor: bool, related: &Related) -> Result<Way, Endangered> {
        let application = pod.application();
        let was_guarded = self.record.entry(&application).is_some_and(|entry| entry.is_guarded);
        let outlook = Fates { rules: &self.rules, targets: self.targets, related }.outlook(pod, was_guarded);
        if let Some(loss) = outlook.refused.into_iter().next() {
            return Err(Endangered { pod: pod.full_name(), loss });
        }

        let name = application.to_string();
        // No kubelet would report the end of a Job.
        Ok(if outlook.fate == Fate::Finishes && !self.is_down {
            Way::Awaited
        } else if !has_floor {
            Way::Evicted
        } else if outlook.is_tied || self.announced.waiting.contains(&name) {
            Way::Paused
        } else if outlook.no_surge.is_none() && !self.announced.without_surge.contains(&name) {
            Way::Surged
        } else {
            Way::Evicted
        })
    }

    fn replicas<'r>(&'r self, application: &Application, pods: &[&'r Pod], related: &Related) -> Replicas<'r> {
        let waiting = pods.iter().filter(|pod| pod.is_unschedulable && self.targets.suits(self.turn.node, pod));
        Replicas {
            application: application.clone(),
            pods: pods.to_vec(),
            workload: related.workloads.get(application).copied(),
            before: self.record.entry(application),
            waiting_for_node: waiting.count(),
        }
    }
}
