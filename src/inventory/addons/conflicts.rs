//! Evaluates the conflicts that a component declares: with other settings of the inventory, and with a host.

use serde_json::{Value, json};

use super::declared::Conflict;
use super::placeholders::fill;
use super::platform_charts::placeholders_of;
use crate::core::version::Release;
use crate::inventory::ssh_config::matches;
use crate::inventory::{Chart, Check, Inventory};

/// What a condition can name besides the placeholders of its component, and `values.PATH`.
pub(in crate::inventory) const CHART_FACTS: [&str; 4] = ["version", "values-files", "components", "kube-proxy-mode"];
/// What the conditions of a conflict with a `check` can name in addition.
pub(in crate::inventory) const HOST_FACTS: [&str; 6] =
    ["kernel", "workloads", "multipathd", "node-interface", "default-interface", "on-default-interface"];

impl Inventory {
    /// The conflicts of this `check` that exist for a release, with their placeholders filled. A release of `[[charts]]`
    /// has those of the component of its name. `host` has the facts of a host.
    #[must_use]
    pub fn conflicts(&self, chart: &Chart, check: Option<Check>, host: &[(&'static str, Value)]) -> Vec<Conflict> {
        let declared = self.platform.declaration(&chart.name, |entry| &entry.conflicts).into_iter().flatten();
        let mut conflicts: Vec<Conflict> = declared.filter(|conflict| conflict.check == check).cloned().collect();
        if conflicts.is_empty() {
            return conflicts;
        }

        let components: Vec<&String> = self.platform.entries().map(|entry| &entry.name).collect();
        let mut facts = placeholders_of(self, &chart.name);
        facts.insert("version", json!(chart.version));
        facts.insert("values-files", json!(!chart.values_files.is_empty()));
        facts.insert("components", json!(components));
        facts.insert("kube-proxy-mode", json!(self.kube_proxy.config.get("mode")));
        facts.extend(host.iter().cloned());

        let holds = |(name, expected): (&String, &Value)| match name.strip_prefix("values.") {
            Some(path) => chart.value(path).is_some_and(|value| is_match(expected, &value)),
            None => facts.get(name.as_str()).is_some_and(|value| is_match(expected, value)),
        };
        conflicts.retain(|conflict| conflict.when.iter().all(holds) && !conflict.unless.iter().any(holds));

        for text in conflicts.iter_mut().flat_map(|conflict| [&mut conflict.message, &mut conflict.remedy]) {
            if let Some(Value::String(filled)) = fill(&json!(text), &facts) {
                *text = filled;
            }
        }
        conflicts
    }
}

/// A list matches when one of its items does. A text is a pattern with `*` and `?`, or a first version like `>=1.2.0`.
fn is_match(expected: &Value, actual: &Value) -> bool {
    match (expected, actual) {
        (Value::Array(choices), _) => choices.iter().any(|choice| is_match(choice, actual)),
        (_, Value::Array(items)) => items.iter().any(|item| is_match(expected, item)),
        (Value::String(pattern), Value::String(text)) => match pattern.strip_prefix(">=") {
            Some(first) => text.parse::<Release>().ok() >= first.parse().ok(),
            None => matches(pattern, text),
        },
        _ => expected == actual,
    }
}
