//! `[monitoring]`: what the cluster reports to Prometheus, and the alert rules and dashboards for it.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::catalog::CatalogEntry;
use super::platform::Platform;

/// `[monitoring]`: the metrics that control planes write for Prometheus. `[platform] monitoring` installs Prometheus
/// itself.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Monitoring {
    /// Whether every control plane writes its metrics to `/var/lib/provision/metrics` every five minutes, for the
    /// textfile collector of node_exporter. Default: whether `[platform]` has `monitoring`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_metrics: Option<bool>,
}

/// The files of alert and recording rules: name and text, in the format of Prometheus.
pub const RULES: [(&str, &str); 2] = [
    ("provision", include_str!("../../bundles/monitoring/rules/provision.yaml")),
    ("kubernetes", include_str!("../../bundles/monitoring/rules/kubernetes.yaml")),
];

/// The dashboards of Grafana: name and JSON.
pub const DASHBOARDS: [(&str, &str); 2] = [
    ("provision", include_str!("../../bundles/monitoring/dashboards/provision.json")),
    ("api-server", include_str!("../../bundles/monitoring/dashboards/api-server.json")),
];

// The files are constants, and a test parses them.
static GROUPS: LazyLock<Vec<(&str, Value)>> = LazyLock::new(|| {
    let read = |(name, text): (&'static str, &str)| Some((name, crate::core::limits::yaml::from_str(text).ok()?));
    RULES.into_iter().filter_map(read).collect()
});

/// The objects that give the rules to Prometheus's operator and the dashboards to Grafana. `entry` installs both.
pub(super) fn rules_and_dashboards(entry: &CatalogEntry) -> Vec<Value> {
    let meta = |name: &str, label: &str, value: &str| json!({ "name": format!("provision-{name}"), "namespace": entry.namespace, "labels": { label: value } });
    let rules = GROUPS.iter().map(|(name, spec)| {
        json!({
            "apiVersion": "monitoring.coreos.com/v1",
            "kind": "PrometheusRule",
            // The Prometheus of the chart reads the rules with the name of its release.
            "metadata": meta(name, "release", &entry.name),
            "spec": spec,
        })
    });
    let dashboards = DASHBOARDS.iter().map(|(name, text)| {
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": meta(&format!("dashboard-{name}"), "grafana_dashboard", "1"),
            "data": { format!("provision-{name}.json"): text },
        })
    });
    rules.chain(dashboards).collect()
}

/// The objects with which the Prometheus of `entry` reads the metrics of all components. They are in its own namespace:
/// the chart of an earlier component cannot have them, because their definition does not exist yet.
pub(super) fn monitors(entry: &CatalogEntry, platform: &Platform) -> Vec<Value> {
    let ports = platform.entries().flat_map(|other| other.metrics.iter().enumerate().map(move |port| (other, port)));
    let monitors = ports.filter_map(|(other, (index, metrics))| {
        let mut spec = json!({
            "namespaceSelector": { "matchNames": [other.namespace] },
            "selector": { "matchLabels": metrics.pods },
            "podMetricsEndpoints": [{ "port": metrics.port }],
        });
        if metrics.token {
            spec["scrapeClass"] = json!(entry.token_class.as_ref()?);
            spec["podMetricsEndpoints"] =
                json!([{ "port": metrics.port, "scheme": "https", "tlsConfig": { "insecureSkipVerify": true } }]);
        }
        let name = format!("provision-{}-{index}", other.name);
        let metadata = json!({ "name": name, "namespace": entry.namespace, "labels": { "release": entry.name } });
        Some(json!({ "apiVersion": "monitoring.coreos.com/v1", "kind": "PodMonitor", "metadata": metadata, "spec": spec }))
    });
    monitors.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::model::Inventory;
    use crate::inventory::{catalog, parse};

    fn with(more: &str) -> Inventory {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n{more}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.11\"\nrole = \"control-plane\"\n"
        );
        parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory
    }

    #[test]
    fn node_metrics_are_enabled_by_platform_monitoring_unless_set_explicitly() {
        let platform = "[platform]\nmonitoring = \"kube-prometheus-stack\"\n";
        for (more, expected) in [
            (String::new(), false),
            (platform.to_owned(), true),
            ("[monitoring]\nnode_metrics = true\n".to_owned(), true),
            (format!("{platform}[monitoring]\nnode_metrics = false\n"), false),
        ] {
            assert_eq!(with(&more).has_node_metrics(), expected, "{more}");
        }
    }

    #[test]
    fn monitoring_chart_contains_all_rule_and_dashboard_files_unchanged() {
        let inv = with("[platform]\nmonitoring = \"kube-prometheus-stack\"");
        let chart = inv.charts.iter().find(|chart| chart.name == "kube-prometheus-stack-objects");
        let objects = chart.map(|chart| chart.values["objects"].clone()).unwrap_or_default();
        let of =
            |kind: &str| objects.as_array().into_iter().flatten().filter(|o| o["kind"] == kind).collect::<Vec<_>>();
        for (object, (_, text)) in of("PrometheusRule").into_iter().zip(RULES) {
            let groups: Value = yaml_serde::from_str(text).unwrap_or_default();
            assert!(groups["groups"][0]["rules"][0]["expr"].is_string() && object["spec"] == groups);
            assert_eq!(object["metadata"]["labels"]["release"], "kube-prometheus-stack");
        }
        for (object, (name, text)) in of("ConfigMap").into_iter().zip(DASHBOARDS) {
            assert_eq!(object["data"][format!("provision-{name}.json")], text);
            assert_eq!(object["metadata"]["labels"]["grafana_dashboard"], "1");
        }
        assert_eq!((of("PrometheusRule").len(), of("ConfigMap").len()), (RULES.len(), DASHBOARDS.len()));
        assert_eq!(catalog().iter().filter(|entry| entry.rules).count(), 1);
    }
}
