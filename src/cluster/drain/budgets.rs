//! PodDisruptionBudgets, with the pods that they select.
//!
//! The calculation is that of the disruption controller, pkg/controller/disruption in kubernetes/kubernetes:
//! percentages are rounded up, for `maxUnavailable` as well as for `minAvailable`.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Deserialize;

use super::rules::Rules;
use crate::cluster::api::{Amount, Api, Metadata, Page, Pod, Resource, Selector, WrittenAmount};
use crate::core::error::Result;
use crate::core::escape::comment;

/// A PodDisruptionBudget with those of its pods that a drain would evict.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Budget {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
    /// `spec.minAvailable`: how many pods must stay healthy.
    pub min_available: Option<Amount>,
    /// `spec.maxUnavailable`: how many pods may be unavailable.
    pub max_unavailable: Option<Amount>,
    /// Whether one of these two is set, and is neither a number nor a percentage.
    pub is_unreadable: bool,
    /// `status.expectedPods`: how many pods the budget counts.
    pub expected: u64,
    /// `status.currentHealthy`: how many of them are healthy.
    pub healthy: u64,
    /// `status.disruptionsAllowed`: how many may be evicted now.
    pub allowed: u64,
    /// Whether an operator owns it or its pods, and may lift it after a cordon. Only the drain shows whether it does.
    pub managed: bool,
    /// Whether a component or a rule says that an operator lifts it.
    pub is_declared: bool,
    /// The names of the pods, each with its node.
    pub pods: BTreeMap<String, String>,
    /// The names of those that the API evicts in any case, because they are not healthy.
    pub unprotected: BTreeSet<String>,
}

impl Budget {
    /// How many pods must stay healthy.
    pub fn needed(&self) -> u64 {
        match (self.max_unavailable, self.min_available) {
            (Some(away), _) => self.expected.saturating_sub(away.rounded_up(self.expected)),
            (None, Some(stay)) => stay.rounded_up(self.expected),
            (None, None) => 0,
        }
    }

    /// Whether no pod may be evicted even when all are healthy.
    pub fn never_allows(&self) -> bool {
        self.expected > 0 && self.needed() >= self.expected
    }

    /// Whether it allows no disruption at any number of replicas. Kubernetes documents that as the way to say that the
    /// owner must be asked first.
    pub fn is_closed_on_purpose(&self) -> bool {
        match (self.max_unavailable, self.min_available) {
            (Some(away), _) => matches!(away, Amount::Count(0) | Amount::Percent(0)),
            (None, stay) => matches!(stay, Some(Amount::Percent(100..))),
        }
    }

    /// The pods that it keeps from being evicted, each with its node.
    pub fn protected(&self) -> impl Iterator<Item = (&String, &String)> {
        self.pods.iter().filter(|(pod, _)| !self.unprotected.contains(*pod))
    }

    /// Whether an operator may open it.
    pub fn has_operator(&self) -> bool {
        self.managed || self.is_declared
    }

    /// Why it denies an eviction now.
    pub fn exhaustion(&self) -> String {
        let Self { namespace, name, healthy, .. } = self;
        comment(&format!("budget {namespace}/{name} allows no disruption: {healthy} healthy, {} wanted", self.needed()))
    }
}

/// The budgets of some namespaces.
#[derive(Default)]
pub struct Budgets {
    pub all: Vec<Budget>,
    /// The index of the budget of each pod, by namespace and name.
    by_pod: HashMap<String, HashMap<String, usize>>,
}

impl Budgets {
    /// Reads the budgets of these namespaces, and finds their pods among `pods`.
    pub async fn read(api: Api<'_>, rules: &Rules<'_>, namespaces: &BTreeSet<&str>, pods: &[Pod]) -> Result<Self> {
        let mut all = Vec::new();
        let keep = |page: Page<Object>| all.extend(budgets(&page, pods));
        api.pages_within(Resource::POD_DISRUPTION_BUDGETS, namespaces, keep).await?;

        let mut by_pod: HashMap<String, HashMap<String, usize>> = HashMap::new();
        for (index, budget) in all.iter_mut().enumerate() {
            budget.is_declared = rules.lifts_budget(&budget.namespace, &budget.name);
            by_pod
                .entry(budget.namespace.clone())
                .or_default()
                .extend(budget.pods.keys().map(|pod| (pod.clone(), index)));
        }

        for pod in pods {
            let index = by_pod.get(&pod.namespace).and_then(|names| names.get(&pod.name));
            if let Some(budget) = index.and_then(|index| all.get_mut(*index)) {
                budget.managed |= pod.has_operator();
                budget.is_declared |= rules.gives_to_operator(pod);
            }
        }
        Ok(Self { all, by_pod })
    }

    /// A budget that selects the pod.
    pub fn of(&self, pod: &Pod) -> Option<&Budget> {
        self.all.get(*self.by_pod.get(&pod.namespace)?.get(&pod.name)?)
    }
}

#[derive(Deserialize)]
pub(super) struct Object {
    metadata: Metadata,
    #[serde(default)]
    spec: BudgetSpec,
    #[serde(default)]
    status: BudgetStatus,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct BudgetSpec {
    min_available: Option<WrittenAmount>,
    max_unavailable: Option<WrittenAmount>,
    selector: Option<Selector>,
    unhealthy_pod_eviction_policy: String,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct BudgetStatus {
    expected_pods: u64,
    current_healthy: u64,
    disruptions_allowed: u64,
}

/// Reads a page of budgets of `policy/v1` or `policy/v1beta1`. Pods that no drain evicts are not included.
pub(super) fn budgets(page: &Page<Object>, pods: &[Pod]) -> Vec<Budget> {
    let mut evicted: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| pod.is_evicted()) {
        evicted.entry(&pod.namespace).or_default().push(pod);
    }
    let read = |object: &Object| {
        let (spec, status) = (&object.spec, &object.status);
        // An empty selector selects every pod in policy/v1, and none in v1beta1.
        let every = page.api_version != "policy/v1beta1";
        let selects = |labels| spec.selector.as_ref().is_some_and(|s| (every || !s.is_empty()) && s.matches(labels));
        let near = evicted.get(object.metadata.namespace.as_str()).into_iter().flatten();
        let selected: Vec<&&Pod> = near.filter(|pod| selects(&pod.labels)).collect();
        // `canIgnorePDB` and `Create` in pkg/registry/core/pod/storage/eviction.go of kubernetes/kubernetes.
        let is_unprotected =
            |pod: &Pod| pod.is_pending || !pod.is_ready && spec.unhealthy_pod_eviction_policy == "AlwaysAllow";

        Budget {
            namespace: object.metadata.namespace.clone(),
            name: object.metadata.name.clone(),
            min_available: spec.min_available.as_ref().and_then(WrittenAmount::amount),
            max_unavailable: spec.max_unavailable.as_ref().and_then(WrittenAmount::amount),
            is_unreadable: spec.min_available.iter().chain(&spec.max_unavailable).any(|one| one.amount().is_none()),
            expected: status.expected_pods,
            healthy: status.current_healthy,
            allowed: status.disruptions_allowed,
            managed: !object.metadata.owner_references.is_empty(),
            is_declared: false,
            pods: selected.iter().map(|pod| (pod.name.clone(), pod.node.clone())).collect(),
            unprotected: selected.iter().filter(|pod| is_unprotected(pod)).map(|pod| pod.name.clone()).collect(),
        }
    };
    page.items.iter().map(read).collect()
}
