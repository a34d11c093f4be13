//! The layers of `[platform]`: which components a layer can have together, and which of them is the default.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::inventory::formats::one_or_more;

/// The components of a layer. An inventory may contain a single one without a list.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(from = "OneOrMore")]
pub struct Components(pub Vec<PlatformComponent>);

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMore {
    // A list comes first, because nothing else reads one.
    More(Vec<PlatformComponent>),
    One(PlatformComponent),
}

impl From<OneOrMore> for Components {
    fn from(read: OneOrMore) -> Self {
        match read {
            OneOrMore::One(component) => Self(vec![component]),
            OneOrMore::More(components) => Self(components),
        }
    }
}

impl JsonSchema for Components {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Components".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        one_or_more(generator.subschema_for::<PlatformComponent>())
    }
}

/// The layers with a single component, and why two cannot run together.
const SINGLE: [(&str, &str); 6] = [
    ("cni", "a cluster has one pod network"),
    ("load_balancer", "both would assign addresses to the same Services"),
    ("metrics", "both would serve the same API"),
    ("monitoring", "both install the definitions of the Prometheus operator, and exporters on port 9100 of each node"),
    ("mesh", "both would redirect the traffic of the same pods"),
    ("backup", "both would back up the same volumes"),
];

/// Why a layer cannot have two components.
pub(in crate::inventory) fn single(layer: &str) -> Option<&'static str> {
    SINGLE.iter().find(|(name, _)| *name == layer).map(|(_, why)| *why)
}

/// The class that the components of a layer create. Objects without a class use the default one.
pub(in crate::inventory) fn class(layer: &str) -> Option<&'static str> {
    match layer {
        "storage" => Some("StorageClass"),
        "ingress" => Some("IngressClass"),
        _ => None,
    }
}

/// What the inventory says: whether the component is the default of its layer.
pub(in crate::inventory) fn marked(component: &PlatformComponent) -> Option<bool> {
    match component {
        PlatformComponent::Name(_) => None,
        PlatformComponent::Table(table) => table.get("default").and_then(Value::as_bool),
    }
}

/// Whether the component at `index` is the default of its layer: the one with `default = true`, and else the first one
/// without `default = false`.
pub(in crate::inventory) fn is_default(components: &[PlatformComponent], index: usize) -> bool {
    let first = |wanted: &dyn Fn(Option<bool>) -> bool| components.iter().position(|c| wanted(marked(c)));
    first(&|mark| mark == Some(true)).or_else(|| first(&|mark| mark.is_none())) == Some(index)
}

/// A component: its name, or a table with `name` and settings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum PlatformComponent {
    /// The name in the catalogue.
    Name(String),
    /// `name`, `Common`, and the settings of the component.
    Table(BTreeMap<String, Value>),
}

impl PlatformComponent {
    /// The name in the catalogue. A table without one has an empty name.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Name(name) => name,
            Self::Table(table) => table.get("name").and_then(Value::as_str).unwrap_or_default(),
        }
    }
}

impl JsonSchema for PlatformComponent {
    fn schema_name() -> Cow<'static, str> {
        "PlatformComponent".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A component of `provision catalog list`: its name, or a table with `name`, its settings as \
                            `provision catalog show NAME` lists them, and `version`, `source`, `timeout_s`, `images`, \
                            `values` and `values_files` as for charts, `part_values` for its other charts, and \
                            `default`: whether its StorageClass or IngressClass is the default one.",
            "anyOf": [{ "type": "string" }, { "type": "object" }]
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::inventory::parse;

    #[test]
    fn first_component_of_a_layer_is_the_default_unless_another_is_marked() {
        let of = |toml: &str| {
            let all: BTreeMap<String, Components> = toml::from_str(toml).unwrap_or_else(|e| panic!("{e}"));
            let all = &all["storage"].0;
            (0..all.len()).map(|index| is_default(all, index)).collect::<Vec<_>>()
        };
        assert_eq!(of("storage = \"a\""), [true]);
        assert_eq!(of("storage = [\"a\", { name = \"b\" }]"), [true, false]);
        assert_eq!(of("storage = [\"a\", { name = \"b\", default = true }]"), [false, true]);
        assert_eq!(of("storage = [{ name = \"a\", default = false }, \"b\"]"), [false, true]);
        assert_eq!(of("storage = { name = \"a\", default = false }"), [false]);
    }

    /// What is reported for the lines of `[platform]`.
    fn problems(platform: &str) -> String {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n[platform]\n{platform}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.11\"\nrole = \"both\"\n"
        );
        let all = match parse(&text) {
            Ok(loaded) => loaded.warnings,
            Err(all) => all,
        };
        let of_platform = all.iter().filter(|d| (7..9).contains(&d.line));
        of_platform.map(|d| format!("{}:{} {}: {}\n", d.line, d.column, d.message, d.help)).collect()
    }

    #[test]
    fn invalid_components_of_a_layer_are_refused_with_their_position() {
        for (platform, wanted) in [
            (
                "cni = [\"cilium\", \"calico\"]",
                "7:18 `cni` has two components: cilium and calico: remove one of the two",
            ),
            ("storage = [\"longhorn\", \"longhorn\"]", "7:24 `storage` has longhorn twice"),
            (
                "storage = [{ name = \"longhorn\", default = true }, { name = \"local-path\", default = true }]",
                "7:84 `storage` has two default components",
            ),
            ("metrics = { name = \"metrics-server\", default = true }", "has no class that can be the default one"),
            ("storage = [\"longhorn\", \"loki\"]", "7:24 \"loki\" is not a component for `storage`"),
            ("storage = 3", "7:11 expected a name, a table or a list, found"),
            (
                "mesh = { name = \"istio\", part_values = { cni = {} } }",
                "istio has no other chart `cni`: its other charts are istio-base, istio-cni, ztunnel",
            ),
            ("ingress = { name = \"traefik\", values = { auth = { password = \"x\" } } }", "must not contain"),
            ("logging = \"loki\"", "7:11 loki needs `storage`, which [platform] does not have"),
        ] {
            let said = problems(platform);
            assert!(said.contains(wanted), "{platform}: {said}");
        }
        assert_eq!(
            problems("logging = { name = \"fluent-bit\", routes = [], outputs = \"[OUTPUT]\\n    Name stdout\" }"),
            ""
        );
        assert_eq!(problems("ingress = { name = \"traefik\", values = { auth = { existingSecret = \"web\" } } }"), "");
        assert_eq!(problems("storage = [\"longhorn\", \"local-path\"]\nlogging = \"loki\""), "");
        assert_eq!(problems("logging = \"loki\"\n[[charts]]\nname = \"disks\"\nsource = { path = \"disks\" }"), "");
    }

    #[test]
    fn component_with_several_charts_installs_the_charts_in_order() {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n[platform]\n\
                    storage = [\"longhorn\", \"local-path\"]\n\
                    mesh = { name = \"istio\", part_values = { ztunnel = { logLevel = \"warn\" } } }\n\
                    load_balancer = { name = \"kube-vip\", range = \"192.0.2.64-192.0.2.95\", version = \"9.9.9\" }\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.11\"\nrole = \"both\"\n";
        let charts = parse(text).unwrap_or_else(|all| panic!("{all:?}")).inventory.charts;
        let found: Vec<String> = charts
            .iter()
            .map(|c| {
                format!(
                    "{} {} {}",
                    c.name,
                    c.source.chart.as_deref().unwrap_or("-"),
                    c.version.as_deref().unwrap_or("-")
                )
            })
            .collect();
        assert_eq!(
            found,
            [
                "longhorn longhorn 1.12.1",
                "local-path - 0.0.37",
                "kube-vip-cloud-provider kube-vip-cloud-provider 0.2.10",
                "kube-vip kube-vip 9.9.9",
                "istio-base base 1.30.3",
                "istio istiod 1.30.3",
                "istio-cni cni 1.30.3",
                "ztunnel ztunnel 1.30.3",
            ]
        );
        assert!(charts[7].values_texts().concat().contains("\"logLevel\":\"warn\""));
        let default = |index: usize| charts[index].values_texts().concat().contains("\"defaultClass\":true");
        assert_eq!((default(0), default(1)), (true, false));
    }
}
