//! `[monitoring]`: what the cluster reports to Prometheus, and the alert rules and dashboards for it.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::addons::catalog::CatalogEntry;
use super::addons::platform::Platform;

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

/// The token of a pod's service account.
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

fn metadata(entry: &CatalogEntry, name: &str, label: &str, value: &str) -> Value {
    json!({ "name": format!("provision-{name}"), "namespace": entry.namespace, "labels": { label: value } })
}

fn dashboards(entry: &CatalogEntry) -> impl Iterator<Item = Value> {
    DASHBOARDS.iter().map(|(name, text)| {
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata(entry, &format!("dashboard-{name}"), "grafana_dashboard", "1"),
            "data": { format!("provision-{name}.json"): text },
        })
    })
}

/// An object of this API and kind for each port with metrics of a component. They are in the namespace of `entry`: the
/// chart of an earlier component cannot have them, because their definition does not exist yet. `with_token` changes the
/// `spec` for a port that wants a token, or returns `None` to omit the object.
fn monitors(
    entry: &CatalogEntry,
    platform: &Platform,
    (api, kind): (&str, &str),
    with_token: impl Fn(Value) -> Option<Value>,
) -> Vec<Value> {
    let ports = platform.entries().flat_map(|other| other.metrics.iter().enumerate().map(move |port| (other, port)));
    let monitors = ports.filter_map(|(other, (index, metrics))| {
        let mut spec = json!({
            "namespaceSelector": { "matchNames": [other.namespace] },
            "selector": { "matchLabels": metrics.pods },
            "podMetricsEndpoints": [{ "port": metrics.port }],
        });
        if metrics.token {
            spec["podMetricsEndpoints"] =
                json!([{ "port": metrics.port, "scheme": "https", "tlsConfig": { "insecureSkipVerify": true } }]);
            spec = with_token(spec)?;
        }
        let metadata = metadata(entry, &format!("{}-{index}", other.name), "release", &entry.name);
        Some(json!({ "apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec }))
    });
    monitors.collect()
}

/// The rules and monitors for Prometheus's operator, and the dashboards for Grafana. `entry` installs both.
pub(super) fn prometheus_objects(entry: &CatalogEntry, platform: &Platform) -> Vec<Value> {
    const API: &str = "monitoring.coreos.com/v1";
    let rules = GROUPS.iter().map(|(name, spec)| {
        // The Prometheus of the chart reads the rules with the name of its release.
        let metadata = metadata(entry, name, "release", &entry.name);
        json!({ "apiVersion": API, "kind": "PrometheusRule", "metadata": metadata, "spec": spec })
    });
    let monitors = monitors(entry, platform, (API, "PodMonitor"), |mut spec| {
        spec["scrapeClass"] = json!(entry.token_class.as_ref()?);
        Some(spec)
    });
    rules.chain(dashboards(entry)).chain(monitors).collect()
}

/// The same as values of the chart of VictoriaMetrics. A release of their own would be missing from existing bundles.
pub(super) fn victoria_values(entry: &CatalogEntry, platform: &Platform) -> [(String, Value); 2] {
    let rules = GROUPS.iter().map(|(name, spec)| (format!("provision-{name}"), spec.clone()));
    let monitors = monitors(entry, platform, ("operator.victoriametrics.com/v1beta1", "VMPodScrape"), |mut spec| {
        spec["podMetricsEndpoints"][0]["bearerTokenFile"] = json!(TOKEN);
        Some(spec)
    });
    // The chart renders each text as a template, and the legends of a dashboard have the same braces.
    let objects = dashboards(entry).chain(monitors).map(|object| object.to_string().replace("{{", "{{`{{`}}"));
    [("extraRules".into(), rules.collect()), ("extraObjects".into(), objects.collect())]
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

    #[test]
    fn every_monitoring_component_gets_the_rules_and_reads_the_node_metrics() {
        for entry in catalog().iter().filter(|entry| entry.layer == "monitoring") {
            let inv = with(&format!("[platform]\nmonitoring = \"{}\"\nstorage = \"longhorn\"", entry.name));
            let own = inv.charts.iter().filter(|chart| chart.namespace == entry.namespace);
            let values = own.flat_map(crate::inventory::Chart::values_texts).collect::<String>();
            let directory = "--collector.textfile.directory=/var/lib/provision/metrics";
            for part in ["ProvisionEtcdOneFailureLeft", "provision-api-server.json", "provision-longhorn-0", directory]
            {
                assert!(values.contains(part), "{} lacks {part}", entry.name);
            }
        }
    }

    #[test]
    fn victoria_metrics_needs_no_other_release_and_gets_no_template_in_its_objects() {
        let balancer = "load_balancer = { name = \"metallb\", pools = [\"192.0.2.64/27\"] }";
        let inv = with(&format!("[platform]\nmonitoring = \"victoria-metrics\"\nstorage = \"local-path\"\n{balancer}"));
        let own: Vec<_> = inv.charts.iter().filter(|chart| chart.namespace == "monitoring").collect();
        assert_eq!(own.len(), 1);
        let texts = own[0].defaults["extraObjects"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let rendered = texts.map(|text| text.split("{{`{{`}}").inspect(|part| assert!(!part.contains("{{"), "{part}")));
        let objects: Vec<Value> = rendered
            .map(|parts| serde_json::from_str(&parts.collect::<Vec<_>>().join("{{")).unwrap_or_default())
            .collect();
        assert_eq!(objects[0]["data"]["provision-provision.json"], DASHBOARDS[0].1);
        assert_eq!(objects[2]["kind"], "VMPodScrape");
        assert_eq!(objects[2]["spec"]["podMetricsEndpoints"][0]["bearerTokenFile"], TOKEN);
    }
}
