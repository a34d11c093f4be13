//! What provision keeps of a pod. Pure.

mod written;

use std::collections::BTreeMap;
use std::fmt;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::meta::{Labels, Owner};
use super::path::{ApiPath, Resource};
use super::placement::Placement;
use crate::core::escape::comment;

/// Amounts in thousandths, by the name of the resource.
pub type Requests = BTreeMap<String, u64>;

/// A pod without its commands and its environment, which may contain secrets.
#[derive(Debug, Deserialize)]
#[serde(from = "written::Pod")]
pub struct Pod {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub labels: Labels,
    /// RFC 3339 in UTC.
    pub created: String,
    /// Empty until the pod is scheduled.
    pub node: String,
    pub controller: Option<Owner>,
    pub is_static: bool,
    pub is_deleted: bool,
    pub has_ended: bool,
    pub is_ready: bool,
    /// Whether its containers always restart, unlike those of a Job.
    pub is_permanent: bool,
    /// When a container last started that has failed repeatedly.
    pub restarted: Option<DateTime<Utc>>,
    /// Why it is not scheduled, or why a container waits.
    pub problem: Option<String>,
    /// Whether it has an emptyDir volume.
    pub has_local_data: bool,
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

/// The image of a container.
#[derive(Debug)]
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
        self.is_static || self.controller.as_ref().is_some_and(|owner| owner.kind == "DaemonSet")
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

        // The name of a ReplicaSet is that of its Deployment with this hash.
        let hash = self.labels.get("pod-template-hash").filter(|_| owner.kind == "ReplicaSet");
        match hash.and_then(|hash| owner.name.strip_suffix(hash)?.strip_suffix('-')) {
            Some(deployment) => of(&owner.api_version, "Deployment", deployment),
            None => of(&owner.api_version, &owner.kind, &owner.name),
        }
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
