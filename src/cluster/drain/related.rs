//! The objects that decide whether a pod may be evicted: its workload, its budget and its claims.

use std::collections::{BTreeSet, HashMap};

use serde::Deserialize;

use super::budgets::Budgets;
use super::rules::Rules;
use super::workloads::{Workloads, workloads};
use crate::cluster::api::{Api, Metadata, Page, Pod, Resource};
use crate::core::error::Result;

pub struct Related {
    pub workloads: Workloads,
    pub budgets: Budgets,
    /// By namespace and name.
    claims: HashMap<(String, String), Claim>,
}

#[derive(Clone, Copy)]
pub struct Claim {
    /// It is removed as soon as no pod uses it.
    pub is_deleted: bool,
    /// Whether pods on several nodes can use it at the same time.
    pub is_shared: bool,
}

#[derive(Deserialize)]
struct ClaimObject {
    metadata: Metadata,
    #[serde(default)]
    spec: ClaimSpec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ClaimSpec {
    access_modes: Vec<String>,
}

impl Related {
    /// Reads them for the pods `evicted`. `pods` has all pods of their namespaces.
    pub async fn read(api: Api<'_>, rules: &Rules<'_>, pods: &[Pod], evicted: &[&Pod]) -> Result<Self> {
        let namespaces: BTreeSet<&str> = evicted.iter().map(|pod| pod.namespace.as_str()).collect();
        let budgets = Budgets::read(api, rules, &namespaces, pods).await?;
        let workloads = workloads(api, evicted).await?;

        let with_claims: BTreeSet<&str> =
            evicted.iter().filter(|pod| !pod.claims.is_empty()).map(|pod| pod.namespace.as_str()).collect();
        let mut claims = HashMap::new();
        let keep = |page: Page<ClaimObject>| {
            for ClaimObject { metadata, spec } in page.items {
                let is_shared = spec.access_modes.iter().any(|mode| mode.ends_with("Many"));
                let claim = Claim { is_deleted: metadata.deletion_timestamp.is_some(), is_shared };
                claims.insert((metadata.namespace, metadata.name), claim);
            }
        };
        api.pages_within(Resource::PERSISTENT_VOLUME_CLAIMS, &with_claims, keep).await?;

        Ok(Self { workloads, budgets, claims })
    }

    /// The claim of this name in the namespace of the pod.
    pub fn claim(&self, pod: &Pod, name: &str) -> Option<Claim> {
        self.claims.get(&(pod.namespace.clone(), name.to_owned())).copied()
    }
}
