//! What provision keeps of a pod. Pure.

mod spec;
mod status;
mod written;

use std::collections::BTreeMap;
use std::fmt;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

pub(crate) use self::spec::PodSpec;
pub(crate) use self::status::ContainerStatus;
pub(crate) use self::written::WrittenPod;
use super::meta::{Labels, Owner};
use super::path::{ApiPath, Resource};
use super::placement::Placement;
use crate::core::escape::comment;

/// A container in a crash loop is ready for a moment after each start. It serves only when it has run for this time.
const STABLE_S: u64 = 30;
/// The label by which a ReplicaSet of a Deployment selects its pods.
pub const TEMPLATE_HASH: &str = "pod-template-hash";
/// The label that has the value of [`TEMPLATE_HASH`] while a drain has released a pod from its ReplicaSet.
pub const RELEASED: &str = "provision.dev/released";
/// The controllers whose ReplicaSets have their name with a hash: the label with that hash, the API version and the kind.
const OWNERS_OF_REPLICA_SETS: [(&str, &str, &str); 3] = [
    (TEMPLATE_HASH, "apps/v1", "Deployment"),
    (RELEASED, "apps/v1", "Deployment"),
    ("rollouts-pod-template-hash", "argoproj.io/v1alpha1", "Rollout"),
];

/// Amounts in thousandths, by the name of the resource.
pub type Requests = BTreeMap<String, u64>;

/// A pod without its commands and its environment, which may contain secrets.
#[derive(Debug, Deserialize)]
#[serde(from = "WrittenPod")]
pub struct Pod {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub labels: Labels,
    /// RFC 3339 in UTC.
    pub created: String,
    /// Empty until the pod is scheduled.
    pub node: String,
    /// Of a released pod, the ReplicaSet that it was released from.
    pub controller: Option<Owner>,
    /// Whether it has the label [`RELEASED`].
    pub is_released: bool,
    pub is_static: bool,
    pub is_deleted: bool,
    pub has_ended: bool,
    /// Whether its phase is Pending. No budget protects such a pod.
    pub is_pending: bool,
    pub is_ready: bool,
    /// When it became ready, by the clock of its node.
    pub ready_since: Option<DateTime<Utc>>,
    /// When it was created or stopped being ready, if it is not ready.
    pub unready_since: Option<DateTime<Utc>>,
    /// Since when all its containers run and have passed their startup probes.
    pub running_since: Option<DateTime<Utc>>,
    /// Whether the scheduler has found no node for it.
    pub is_unschedulable: bool,
    /// Whether a container has crashed, or cannot be created or pulled.
    pub is_failing: bool,
    /// Whether its node has started at least one container.
    pub has_started: bool,
    /// Whether its containers always restart, unlike those of a Job.
    pub is_permanent: bool,
    /// When a container last started that has failed repeatedly.
    pub restarted: Option<DateTime<Utc>>,
    /// Why it is not scheduled, or why a container waits.
    pub problem: Option<String>,
    /// How long its probes allow it to start, in seconds.
    pub start_s: u64,
    /// How long it is not ready at least, because its probes begin later, in seconds.
    pub delay_s: u64,
    /// Its grace period, in seconds.
    pub grace_s: u64,
    /// Its `activeDeadlineSeconds`.
    pub deadline_s: Option<u64>,
    /// Whether it has a volume on disk that is deleted with it.
    pub has_local_data: bool,
    /// The files and directories of its node that it may write.
    pub host_paths: Vec<String>,
    /// Whether it has a port or the network of its node.
    pub has_host_ports: bool,
    /// Whether it must not share a node with another replica.
    pub avoids_replicas: bool,
    /// The topology spread that the scheduler enforces for its replicas.
    pub spreads: Vec<Spread>,
    /// The Secrets and ConfigMaps without which it does not start.
    pub references: Vec<Reference>,
    /// Whether it mounts the token and the CA of its service account.
    pub has_token: bool,
    /// The names of its PersistentVolumeClaims.
    pub claims: Vec<String>,
    pub images: Vec<PodImage>,
    pub requests: Requests,
    /// Whether it has a priority with which it may preempt ordinary pods.
    pub has_priority: bool,
    pub placement: Placement,
}

/// A topology spread constraint with `DoNotSchedule`.
#[derive(Debug)]
pub struct Spread {
    /// The label of nodes whose values are the domains.
    pub key: String,
    pub max_skew: usize,
    /// Whether a node counts only if the pod tolerates its taints. By default, a cordoned node remains a domain.
    pub honors_taints: bool,
}

/// An object in the namespace of a pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// `secrets`, `configmaps` or `persistentvolumeclaims`.
    pub resource: &'static str,
    pub name: String,
}

/// The image of a container or a volume.
#[derive(Debug, Clone)]
pub struct PodImage {
    pub reference: String,
    pub source: ImageSource,
}

/// What a running container shows about the origin of its image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImageSource {
    /// Its node pulled it from a registry.
    Pulled,
    /// It was imported on its node. Another node would try to pull it.
    Imported,
    /// It is a volume, whose origin the pod does not show.
    Mounted,
    /// The pull policy is `Never`.
    NeverPulled,
}

impl Pod {
    /// `namespace/name`
    #[must_use]
    pub fn full_name(&self) -> String {
        comment(&format!("{}/{}", self.namespace, self.name))
    }

    /// Whether it is a static pod or that of a DaemonSet.
    #[must_use]
    pub fn belongs_to_node(&self) -> bool {
        self.is_static || self.is_controlled_by("DaemonSet.apps")
    }

    /// Whether its controller has the kind and the group of a text like `Job.batch`.
    #[must_use]
    pub fn is_controlled_by(&self, kind_and_group: &str) -> bool {
        self.controller.as_ref().is_some_and(|owner| owner.is(kind_and_group))
    }

    /// Whether its controller is not one of the workloads of Kubernetes.
    #[must_use]
    pub fn has_operator(&self) -> bool {
        let is_built_in =
            |owner: &Owner| matches!(owner.group(), "apps" | "batch") || owner.is("ReplicationController");
        self.controller.as_ref().is_some_and(|owner| !is_built_in(owner))
    }

    /// Whether the drain of its node ends it.
    #[must_use]
    pub fn is_evicted(&self) -> bool {
        !self.node.is_empty() && !self.has_ended && !self.belongs_to_node()
    }

    /// Whether it is a ready replica of something that runs permanently.
    #[must_use]
    pub fn serves(&self) -> bool {
        self.is_ready && self.is_permanent && !self.is_deleted && !self.has_ended
    }

    /// Whether it serves, and has done so for long enough to be relied on. `min_ready_s` is that of its workload.
    #[must_use]
    pub fn is_available(&self, min_ready_s: u64, now: DateTime<Utc>) -> bool {
        let is_older = |time: DateTime<Utc>, seconds: u64| {
            seconds == 0 || u64::try_from((now - time).num_seconds()).is_ok_and(|age| age >= seconds)
        };
        self.serves()
            && self.restarted.is_none_or(|time| is_older(time, STABLE_S))
            && self.ready_since.is_none_or(|time| is_older(time, min_ready_s))
    }

    /// Whether it runs without a fault, and stays unready for longer than a start takes, like the standby of a leader.
    #[must_use]
    pub fn is_standby(&self, now: DateTime<Utc>) -> bool {
        let running_s = self.running_since.and_then(|time| u64::try_from((now - time).num_seconds()).ok());
        let has_started = running_s.is_some_and(|seconds| seconds >= self.delay_s.saturating_add(STABLE_S));
        // The kubelet may write the first status of a pod a moment after its start.
        let has_served =
            self.running_since.zip(self.unready_since).is_some_and(|(run, end)| (end - run).num_seconds() > 10);
        has_started && !has_served && !self.is_ready && !self.is_failing && !self.is_deleted
    }

    /// The workload that it is a replica of. A pod without a controller is its own.
    #[must_use]
    pub fn application(&self) -> Application {
        let of = |api_version: &str, kind: &str, name: &str| Application {
            namespace: self.namespace.clone(),
            kind: kind.to_owned(),
            name: name.to_owned(),
            api_version: api_version.to_owned(),
        };
        let Some(owner) = &self.controller else { return of("v1", "Pod", &self.name) };

        for (label, api_version, kind) in OWNERS_OF_REPLICA_SETS {
            let hash = self.labels.get(label).filter(|_| owner.kind == "ReplicaSet");
            if let Some(name) = hash.and_then(|hash| owner.name.strip_suffix(hash)?.strip_suffix('-')) {
                return of(api_version, kind, name);
            }
        }
        of(&owner.api_version, &owner.kind, &owner.name)
    }
}

/// A Deployment, a StatefulSet, or another object that controls pods.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Application {
    pub namespace: String,
    pub kind: String,
    pub name: String,
    pub api_version: String,
}

impl Application {
    /// Whether it is a workload of this kind in the group `apps`.
    #[must_use]
    pub fn is(&self, kind: &str) -> bool {
        self.kind == kind && self.api_version == "apps/v1"
    }
}

/// Like `shop/deployment/web`.
impl fmt::Display for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&comment(&format!("{}/{}/{}", self.namespace, self.kind.to_lowercase(), self.name)))
    }
}

/// The list of the pods that are bound to a node.
#[must_use]
pub fn pods_of_node(node: &str) -> ApiPath {
    Resource::PODS.all().fields(&format!("spec.nodeName={node}"))
}

/// The list of the pods of a namespace that have not ended.
#[must_use]
pub fn pods_of_namespace(namespace: &str) -> ApiPath {
    Resource::PODS.within(namespace).fields("status.phase!=Succeeded,status.phase!=Failed")
}
