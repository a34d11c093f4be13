//! What the Deployments, StatefulSets and Jobs of evicted pods declare.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::cluster::api::{Api, Application, Metadata, Page, Pod, Resource, WrittenAmount};
use crate::core::error::Result;

const KINDS: [(&str, Resource<'_>); 3] =
    [("Deployment", Resource::DEPLOYMENTS), ("StatefulSet", Resource::STATEFUL_SETS), ("Job", Resource::JOBS)];

#[derive(Debug, Clone, Copy, Default)]
pub struct Workload {
    pub replicas: usize,
    /// How many of its pods its own rolling update takes away at a time.
    pub max_unavailable: usize,
    /// Whether its own rolling update starts a pod before it ends one.
    pub may_surge: bool,
    /// Whether its own rollout may end all old pods before a new one is ready.
    pub may_end_all: bool,
    /// Whether another object owns it, as with the workloads that an operator creates.
    pub has_operator: bool,
    pub min_ready_s: u64,
    /// Whether a Job would start another pod after one more failure.
    pub has_retries: bool,
}

pub type Workloads = BTreeMap<Application, Workload>;

#[derive(Deserialize)]
struct Object {
    metadata: Metadata,
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    replicas: u64,
    min_ready_seconds: u64,
    strategy: Strategy,
    backoff_limit: u64,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Strategy {
    #[serde(rename = "type")]
    kind: String,
    /// The API adds it to every Deployment whose strategy is not `Recreate`.
    rolling_update: RollingUpdate,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RollingUpdate {
    max_surge: Option<WrittenAmount>,
    max_unavailable: Option<WrittenAmount>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    failed: u64,
}

impl Object {
    /// The rounding is that of `ResolveFenceposts` in pkg/controller/deployment/util of kubernetes/kubernetes.
    fn workload(&self) -> Workload {
        let Spec { replicas, min_ready_seconds, strategy, backoff_limit } = &self.spec;
        let surge = strategy.rolling_update.max_surge.as_ref().and_then(WrittenAmount::amount);
        let unavailable = strategy.rolling_update.max_unavailable.as_ref().and_then(WrittenAmount::amount);
        let count = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);

        let max_unavailable = unavailable.map_or(0, |amount| amount.rounded_down(*replicas));

        Workload {
            replicas: count(*replicas),
            max_unavailable: count(max_unavailable),
            may_end_all: strategy.kind == "Recreate" || max_unavailable >= (*replicas).max(1),
            has_operator: !self.metadata.owner_references.is_empty(),
            may_surge: surge.is_some_and(|amount| amount.rounded_up(*replicas) > 0),
            min_ready_s: *min_ready_seconds,
            has_retries: self.status.failed < *backoff_limit,
        }
    }
}

/// The workloads of these applications, as far as they are of those three kinds and exist.
pub async fn workloads(api: Api<'_>, pods: &[&Pod]) -> Result<Workloads> {
    let applications: BTreeSet<Application> = pods.iter().map(|pod| pod.application()).collect();

    let mut all = Workloads::new();
    for (kind, resource) in KINDS {
        let of_kind = applications.iter().filter(|one| one.kind == kind && one.api_version == resource.api_version);
        let namespaces: BTreeSet<&str> = of_kind.map(|application| application.namespace.as_str()).collect();

        let keep = |page: Page<Object>| {
            for object in page.items {
                let workload = object.workload();
                let Metadata { namespace, name, .. } = object.metadata;
                let application =
                    Application { namespace, kind: kind.into(), name, api_version: resource.api_version.into() };
                if applications.contains(&application) {
                    all.insert(application, workload);
                }
            }
        };
        api.pages_within(resource, &namespaces, keep).await?;
    }
    Ok(all)
}
