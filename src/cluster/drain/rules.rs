//! The rules of the inventory and of its components for pods. Pure.

use crate::cluster::api::{Application, Pod};
use crate::inventory::{CatalogEntry, Fate, Inventory, PodRule, built_in_pod_rules, matches_pattern};

/// The table that overrides the fates of pods, in the order of precedence.
pub struct Rules<'a> {
    pub inv: &'a Inventory,
    components: Vec<&'a CatalogEntry>,
}

impl<'a> Rules<'a> {
    pub fn of(inv: &'a Inventory) -> Self {
        let has_rules = |entry: &&CatalogEntry| !entry.pods.is_empty() || !entry.budgets.is_empty();
        Self { inv, components: inv.platform.entries().filter(has_rules).collect() }
    }

    /// The fate that the inventory or the component of the pod's namespace declares.
    pub fn declared(&self, pod: &Pod) -> Option<Fate> {
        let has_pod = |entry: &&&CatalogEntry| {
            entry.namespace == pod.namespace || entry.other_namespaces.contains(&pod.namespace)
        };
        let of_components = self.components.iter().filter(has_pod).flat_map(|entry| &entry.pods);

        first_match(self.inv.upgrade.pods.iter().chain(of_components), pod)
    }

    /// The fate of the pods of a widely used controller.
    pub fn built_in(&self, pod: &Pod) -> Option<Fate> {
        first_match(built_in_pod_rules().iter(), pod)
    }

    /// Whether a rule leaves the pod to its operator.
    pub fn gives_to_operator(&self, pod: &Pod) -> bool {
        self.declared(pod).or_else(|| self.built_in(pod)) == Some(Fate::Operator)
    }

    /// Whether a component relaxes this budget for a cordoned node.
    pub fn lifts_budget(&self, namespace: &str, name: &str) -> bool {
        self.components.iter().any(|entry| entry.lifts_budget(namespace, name))
    }
}

/// Whether the site accepts an outage of the application.
pub fn is_exempt(inv: &Inventory, application: &Application) -> bool {
    !inv.upgrade.exempt.is_empty() && inv.upgrade.exempts(&application.to_string())
}

fn first_match<'r>(mut rules: impl Iterator<Item = &'r PodRule>, pod: &Pod) -> Option<Fate> {
    rules.find(|rule| selects(rule, pod)).map(|rule| rule.fate)
}

fn selects(rule: &PodRule, pod: &Pod) -> bool {
    rule.owner.as_ref().is_none_or(|owner| pod.is_controlled_by(owner))
        && rule.labels.iter().all(|(key, value)| pod.labels.get(key) == Some(value))
        && rule.application.as_ref().is_none_or(|pattern| matches_pattern(pattern, &pod.application().to_string()))
}
