//! PodDisruptionBudgets that do not allow a drain.
//!
//! The calculation is that of the disruption controller, pkg/controller/disruption in kubernetes/kubernetes:
//! percentages are rounded up, for `maxUnavailable` as well as for `minAvailable`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::model::{Cause, Outcome, Risk};
use crate::cluster::api::{Api, Metadata, Page, Pod, Resource, Selector};
use crate::core::error::Result;
use crate::core::refusal::listed;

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
    /// `status.expectedPods`: how many pods the budget counts.
    pub expected: u64,
    /// `status.currentHealthy`: how many of them are healthy.
    pub healthy: u64,
    /// `status.disruptionsAllowed`: how many may be evicted now.
    pub allowed: u64,
    /// Whether an operator manages it, and may lift it after a cordon. Only the drain shows whether it does.
    pub managed: bool,
    /// The names of the pods, each with its node.
    pub pods: BTreeMap<String, String>,
}

/// A number of pods, or a percentage of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Amount {
    /// A number of pods.
    Count(u64),
    /// A percentage of the pods.
    Percent(u64),
}

impl Amount {
    fn of(self, total: u64) -> u64 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => percent.saturating_mul(total).div_ceil(100),
        }
    }
}

impl Budget {
    /// How many pods must stay healthy.
    pub(super) fn needed(&self) -> u64 {
        match (self.max_unavailable, self.min_available) {
            (Some(away), _) => self.expected.saturating_sub(away.of(self.expected)),
            (None, Some(stay)) => stay.of(self.expected),
            (None, None) => 0,
        }
    }

    /// The risk that it blocks the drain of these nodes.
    pub(super) fn risk(&self, nodes: BTreeSet<String>, reason: String, remedy: &str) -> Risk {
        Risk {
            application: format!("{}/poddisruptionbudget/{}", self.namespace, self.name),
            nodes,
            outcome: Outcome::BlocksDrain,
            cause: Cause::Budget,
            reason,
            remedy: remedy.to_owned(),
            refused: false,
        }
    }

    /// Whether no pod may be evicted even when all are healthy.
    #[must_use]
    pub fn never_allows(&self) -> bool {
        self.expected > 0 && self.needed() >= self.expected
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
    min_available: Option<Written>,
    max_unavailable: Option<Written>,
    selector: Option<Selector>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Count(u64),
    Text(String),
}

impl Written {
    fn amount(&self) -> Option<Amount> {
        match self {
            Self::Count(count) => Some(Amount::Count(*count)),
            Self::Text(text) => text.strip_suffix('%')?.parse().ok().map(Amount::Percent),
        }
    }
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
        Budget {
            namespace: object.metadata.namespace.clone(),
            name: object.metadata.name.clone(),
            min_available: spec.min_available.as_ref().and_then(Written::amount),
            max_unavailable: spec.max_unavailable.as_ref().and_then(Written::amount),
            expected: status.expected_pods,
            healthy: status.current_healthy,
            allowed: status.disruptions_allowed,
            managed: !object.metadata.owner_references.is_empty(),
            pods: near.filter(|p| selects(&p.labels)).map(|p| (p.name.clone(), p.node.clone())).collect(),
        }
    };
    page.items.iter().map(read).collect()
}

/// The reasons why the nodes in `drained` can never be drained: budgets that never allow an eviction, and pods with
/// several budgets, which the API server never evicts.
#[must_use]
pub fn never(budgets: &[Budget], drained: &BTreeSet<String>) -> Vec<Risk> {
    let mut found = Vec::new();
    for budget in budgets.iter().filter(|b| b.never_allows() && !b.managed) {
        let nodes: BTreeSet<String> = budget.pods.values().filter(|n| drained.contains(*n)).cloned().collect();
        if nodes.is_empty() {
            continue;
        }
        let pods =
            if budget.expected == 1 { "its one pod".into() } else { format!("one of its {} pods", budget.expected) };
        let (Budget { namespace, name, .. }, needed) = (budget, budget.needed());
        let reason = format!("{namespace}/{name} never allows the eviction of {pods}, because {needed} must stay");
        found.push(budget.risk(nodes, reason, "run one more pod or set maxUnavailable: 1, at least during the change"));
    }
    let mut owners: BTreeMap<(&str, &str), Vec<&Budget>> = BTreeMap::new();
    for budget in budgets {
        for (pod, _) in budget.pods.iter().filter(|(_, node)| drained.contains(*node)) {
            owners.entry((&budget.namespace, pod)).or_default().push(budget);
        }
    }
    let mut shared: BTreeMap<(&str, Vec<&str>), Vec<&str>> = BTreeMap::new();
    for ((namespace, pod), several) in owners.into_iter().filter(|(_, several)| several.len() > 1) {
        shared.entry((namespace, several.iter().map(|b| b.name.as_str()).collect())).or_default().push(pod);
    }
    for ((namespace, names), pods) in shared {
        let is_first = |budget: &&Budget| budget.namespace == namespace && names.first() == Some(&budget.name.as_str());
        let Some(first) = budgets.iter().find(is_first) else { continue };
        let nodes = pods.iter().filter_map(|pod| first.pods.get(*pod)).cloned().collect();
        let reason =
            format!("a pod with several budgets is never evicted, and {} select {}", listed(names), listed(pods));
        found.push(first.risk(nodes, reason, "change the selectors so that only one budget selects each pod"));
    }
    found
}

/// A line for each budget that allows no eviction now.
pub async fn exhausted_budgets(api: Api<'_>) -> Result<Vec<String>> {
    let mut all = Vec::new();
    api.pages(&Resource::POD_DISRUPTION_BUDGETS.all(), |page| all.extend(budgets(&page, &[]))).await?;

    let line = |budget: &Budget| {
        let Budget { namespace, name, healthy, .. } = budget;
        format!("budget {namespace}/{name} allows no disruption: {healthy} healthy, {} wanted", budget.needed())
    };
    Ok(all.iter().filter(|budget| budget.allowed == 0 && budget.expected > 0).map(line).collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn budget(min: Option<Amount>, max: Option<Amount>, expected: u64) -> Budget {
        Budget { min_available: min, max_unavailable: max, expected, ..Budget::default() }
    }

    #[test]
    fn disruption_budget_that_requires_all_pods_never_allows_eviction() {
        use Amount::{Count, Percent};
        for (min, max, expected, never) in [
            (None, Some(Count(0)), 3, true),
            (None, Some(Percent(0)), 3, true),
            (None, Some(Count(1)), 1, false),
            // 0.03 is rounded up: one of the three pods may be evicted.
            (None, Some(Percent(1)), 3, false),
            (Some(Count(1)), None, 1, true),
            (Some(Count(1)), None, 2, false),
            (Some(Count(5)), None, 3, true),
            (Some(Percent(100)), None, 3, true),
            // 4.5 is rounded up to all five pods.
            (Some(Percent(90)), None, 5, true),
            (Some(Percent(90)), None, 10, false),
            // The budget does not protect any pod yet.
            (Some(Count(1)), None, 0, false),
            (None, None, 3, false),
        ] {
            assert_eq!(budget(min, max, expected).never_allows(), never, "{min:?} {max:?} {expected}");
        }
    }

    const BUDGETS: &str = r#"{"apiVersion":"policy/v1","items":[
        {"metadata":{"namespace":"db","name":"one"},
         "spec":{"minAvailable":1,"selector":{"matchLabels":{"app":"db"}}},
         "status":{"expectedPods":1,"currentHealthy":1,"desiredHealthy":1,"disruptionsAllowed":0}},
        {"metadata":{"namespace":"web","name":"most"},
         "spec":{"maxUnavailable":"25%","selector":{"matchExpressions":[
            {"key":"app","operator":"In","values":["web","api"]},{"key":"canary","operator":"DoesNotExist"}]}},
         "status":{"expectedPods":4,"currentHealthy":4,"desiredHealthy":3,"disruptionsAllowed":1}},
        {"metadata":{"namespace":"web","name":"all"},
         "spec":{"maxUnavailable":0,"selector":{}},"status":{"expectedPods":2}},
        {"metadata":{"namespace":"new","name":"young"},"spec":{"minAvailable":"50%"}}
    ]}"#;

    fn pod(namespace: &str, name: &str, node: &str, more: &str) -> String {
        format!(
            r#"{{"apiVersion":"v1","metadata":{{"namespace":"{namespace}","name":"{name}"{more}}},
                "spec":{{"nodeName":"{node}"}},"status":{{"phase":"Running"}}}}"#
        )
    }

    fn parse(list: &str, pods: &str) -> serde_json::Result<Vec<Budget>> {
        Ok(budgets(&serde_json::from_str(list)?, &serde_json::from_str::<Page<Pod>>(pods)?.items))
    }

    fn read(list: &str, pods: &[String]) -> Vec<Budget> {
        parse(list, &format!(r#"{{"items":[{}]}}"#, pods.join(","))).unwrap_or_else(|e| panic!("{e}"))
    }

    fn drained(nodes: &[&str]) -> BTreeSet<String> {
        nodes.iter().map(|n| (*n).to_owned()).collect()
    }

    #[test]
    fn disruption_budgets_of_policy_v1_and_v1beta1_are_parsed() {
        let beta = read(&BUDGETS.replace("policy/v1", "policy/v1beta1"), &[pod("web", "x", "n1", "")]);
        assert!(beta.len() == 4 && beta.iter().all(|budget| budget.pods.is_empty()));

        let read = read(
            BUDGETS,
            &[
                pod("db", "db-0", "n1", r#","labels":{"app":"db"}"#),
                pod("web", "web-0", "n1", r#","labels":{"app":"web"}"#),
                pod("web", "web-1", "n2", r#","labels":{"app":"web","canary":"yes"}"#),
                pod(
                    "web",
                    "agent",
                    "n2",
                    r#","labels":{"app":"web"},"ownerReferences":[{"kind":"DaemonSet","controller":true}]"#,
                ),
                pod(
                    "web",
                    "static",
                    "n2",
                    r#","labels":{"app":"web"},"annotations":{"kubernetes.io/config.mirror":"x"}"#,
                ),
                pod("web", "pending", "", r#","labels":{"app":"web"}"#),
            ],
        );
        let placed = |b: &Budget| (b.name.clone(), b.pods.keys().cloned().collect::<Vec<_>>().join(" "));
        assert_eq!(
            read.iter().map(placed).collect::<Vec<_>>(),
            [("one", "db-0"), ("most", "web-0"), ("all", "web-0 web-1"), ("young", "")]
                .map(|(name, pods)| (name.to_owned(), pods.to_owned()))
        );
        let most = read.get(1).cloned().unwrap_or_default();
        assert_eq!(
            (most.max_unavailable, most.expected, most.healthy, most.allowed),
            (Some(Amount::Percent(25)), 4, 4, 1)
        );
        assert_eq!(read.last().and_then(|b| b.min_available), Some(Amount::Percent(50)));
    }

    #[test]
    fn only_disruption_budgets_with_pods_on_drained_nodes_block_the_drain() {
        let read = read(
            BUDGETS,
            &[
                pod("db", "db-0", "n1", r#","labels":{"app":"db"}"#),
                pod("web", "web-0", "n2", r#","labels":{"app":"web"}"#),
            ],
        );
        let reasons =
            |nodes: &[&str]| -> Vec<String> { never(&read, &drained(nodes)).into_iter().map(|r| r.reason).collect() };
        assert_eq!(reasons(&["n1"]), ["db/one never allows the eviction of its one pod, because 1 must stay"]);
        assert_eq!(
            reasons(&["n2", "n3"]),
            [
                "web/all never allows the eviction of one of its 2 pods, because 2 must stay",
                "a pod with several budgets is never evicted, and most, all select web-0"
            ]
        );
        assert_eq!(reasons(&["n3"]), [""; 0]);
    }

    #[test]
    fn invalid_list_of_budgets_or_pods_is_an_error() {
        for bad in ["", "{}", "[]", r#"{"items":[{"metadata":{}}]}"#] {
            assert!(parse(bad, r#"{"items":[]}"#).is_err() && parse(r#"{"items":[]}"#, bad).is_err(), "{bad}");
        }
    }

    proptest! {
        /// Compares the result with the calculation of the controller: whether any disruption is allowed when all pods
        /// are healthy.
        #[test]
        fn never_allows_matches_the_calculation_of_the_disruption_controller(
            expected in 1u64..200, amount in 0u64..200, kind in 0u8..4,
        ) {
            let share = (expected as f64 * amount.min(100) as f64 / 100.0).ceil() as u64;
            let (budget, desired) = match kind {
                0 => (budget(Some(Amount::Count(amount)), None, expected), amount),
                1 => (budget(Some(Amount::Percent(amount.min(100))), None, expected), share),
                2 => (budget(None, Some(Amount::Count(amount)), expected), expected.saturating_sub(amount)),
                _ => (budget(None, Some(Amount::Percent(amount.min(100))), expected), expected.saturating_sub(share)),
            };
            prop_assert_eq!(budget.never_allows(), expected.saturating_sub(desired) == 0);
        }

        #[test]
        fn disruption_budget_parser_does_not_panic_on_arbitrary_text(text in ".{0,80}") {
            let _ = parse(&text, &text).is_ok();
        }
    }
}
