//! Creates the charts of the components in `[platform]`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Value, json};

use super::catalog::{CatalogEntry, CatalogPart, CatalogSetting, catalog};
use super::catalog_line::as_toml;
use super::charts::{Chart, ChartSource};
use super::layers::{PlatformComponent, class, is_default};
use super::objects_chart::{KUBE_SYSTEM, objects_chart};
use super::placeholders::{MOST_REPLICAS, fill, lacks, site};
use super::platform::{Placed, Platform};
use crate::core::nearest::nearest;
use crate::inventory::model::Inventory;
use crate::inventory::monitoring::{prometheus_objects, victoria_values};
use crate::inventory::network::isolation::isolation;
use crate::inventory::network::node_local_dns::node_local_dns;
use crate::inventory::network::pod_network::CniPlugin;
use crate::inventory::security::access::access_charts;
use crate::inventory::site::settings::runtime_classes;

/// The keys of [`Common`] that no setting can have as its name.
pub(in crate::inventory) const COMMON_KEYS: [&str; 9] =
    ["name", "version", "source", "timeout_s", "images", "values", "values_files", "part_values", "default"];
/// A key of [`Common`], unless the component has a setting of this name.
const API_VERSIONS: &str = "api_versions";

/// The keys that every component has.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Common {
    name: String,
    version: Option<String>,
    source: Option<ChartSource>,
    timeout_s: Option<u64>,
    images: Vec<String>,
    #[serde(skip)]
    api_versions: Vec<String>,
    values: BTreeMap<String, Value>,
    values_files: Vec<PathBuf>,
    /// The values of the other charts of the component, by the name of their release.
    part_values: BTreeMap<String, BTreeMap<String, Value>>,
    /// Whether its class is the default one.
    default: Option<bool>,
    #[serde(flatten)]
    settings: BTreeMap<String, Value>,
}

/// A problem of a component.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::inventory) struct Wrong {
    /// The key in its table; `None` for the component itself.
    pub key: Option<String>,
    pub message: String,
    pub help: String,
}

impl Wrong {
    fn new(key: Option<&str>, message: impl Into<String>, help: impl Into<String>) -> Vec<Self> {
        vec![Self { key: key.map(str::to_owned), message: message.into(), help: help.into() }]
    }
}

/// The charts of a component.
///
/// Errors: all problems of its settings.
pub(in crate::inventory) fn charts_of(inv: &Inventory, placed: Placed<'_>) -> Result<Vec<Chart>, Vec<Wrong>> {
    charts_for(inv, placed, workload_nodes(inv))
}

fn workload_nodes(inv: &Inventory) -> usize {
    inv.hosts.iter().filter(|host| host.role.runs_workloads()).count()
}

/// The charts of a component in a cluster with this number of nodes for workloads.
fn charts_for(inv: &Inventory, placed: Placed<'_>, nodes: usize) -> Result<Vec<Chart>, Vec<Wrong>> {
    let common = common(&inv.platform, placed.component)?;
    let entry = entry(&inv.platform, placed.layer, &common.name)?;
    let minor = inv.cluster.version.parsed().map_or(u32::MAX, |version| version.minor);
    if minor < entry.kubernetes_from && common.version.is_none() {
        let message = format!("{} {} needs Kubernetes 1.{} or later", entry.name, entry.version, entry.kubernetes_from);
        return Err(Wrong::new(None, message, "set the `version` of a chart that supports this cluster, or remove it"));
    }
    if common.default.is_some() && class(placed.layer).is_none() {
        let message = format!("{} has no class that can be the default one", entry.name);
        return Err(Wrong::new(Some("default"), message, "remove it; components of `storage` and `ingress` have one"));
    }
    unknown_parts(entry, &common)?;
    let secrets = declared(inv, placed)?.secrets;
    let mut known = site(inv, is_default(placed.components, placed.index), nodes);
    known.extend(settings(entry, &common.settings)?);
    let entry = &selected_variant(entry, &common, &mut known)?;
    let source = common.source.clone().unwrap_or_else(|| entry.source.clone());
    let version = common.version.clone().or_else(|| Some(entry.version.clone()).filter(|v| !v.is_empty()));
    let chart = |name: &str, source: ChartSource| Chart {
        // kube-system has pods of Kubernetes itself.
        pod_security: (entry.namespace != KUBE_SYSTEM).then_some(entry.pod_security),
        version: version.clone().filter(|_| source.path.is_none()),
        timeout_s: common.timeout_s.unwrap_or(entry.timeout_s),
        atomic: !entry.never_roll_back,
        upgrade_definitions: true,
        api_versions: common.api_versions.clone(),
        // A site's copy of a built-in file may have another name, and be older than this key.
        replaced: catalog().iter().chain([entry]).flat_map(|entry| entry.replaced_values.clone()).collect(),
        ..Chart::new(name, &entry.namespace, source)
    };
    let part = |part: &CatalogPart| Chart {
        version: part.version.clone().or_else(|| version.clone()).filter(|_| source.path.is_none()),
        images: part.images.clone(),
        defaults: filled(&part.values, &known),
        values: common.part_values.get(&part.name).cloned().unwrap_or_default(),
        ..chart(&part.name, source.beside(&part.chart))
    };
    let is_on = |name: &&String| known.get(name.as_str()) == Some(&Value::Bool(true));
    let mut defaults = filled(&entry.values, &known);
    if entry.extra_rules {
        defaults.extend(victoria_values(entry, &inv.platform));
    }
    let main = Chart {
        needs: entry.settings.iter().filter(|(name, _)| is_on(name)).filter_map(|(_, s)| s.needs_api.clone()).collect(),
        images: entry.images.iter().cloned().chain(common.images.clone()).collect(),
        ignore_images: entry.ignore_images.clone(),
        defaults,
        values: common.values.clone(),
        values_files: common.values_files.clone(),
        ..chart(&entry.name, source.clone())
    };
    let objects = entry.objects.iter().filter(|object| !lacks(object, &known));
    let mut objects: Vec<Value> = objects.filter_map(|object| fill(object, &known)).collect();
    if entry.rules {
        objects.extend(prometheus_objects(entry, &inv.platform));
    }
    let more = (!objects.is_empty() || !secrets.is_empty())
        .then(|| objects_chart(&entry.objects_release(), &entry.namespace, objects).with_secrets(secrets));
    let before = entry.parts.iter().filter(|part| !part.after).map(part);
    let after = entry.parts.iter().filter(|part| part.after).map(part);
    Ok(before.chain([main]).chain(after).chain(more).collect())
}

impl Inventory {
    /// The components in the order of installation, with the placeholders of what they [declare](super::declared) filled.
    /// A component with invalid settings is omitted: validation refuses its inventory.
    #[must_use]
    pub fn declared_components(&self) -> Vec<CatalogEntry> {
        self.platform.components().filter_map(|placed| declared(self, placed).ok()).collect()
    }

    /// The scopes that a login at the identity provider requests.
    #[must_use]
    pub fn login_scopes(&self) -> Vec<String> {
        let of_groups = self.declared_components().into_iter().find_map(|entry| entry.groups_scope);
        self.security.oidc.as_ref().map(|oidc| oidc.login_scopes(of_groups)).unwrap_or_default()
    }

    /// The releases of components whose values differ in a cluster with more nodes for workloads, with those values.
    #[must_use]
    pub fn charts_with_more_workers(&self) -> Vec<Chart> {
        let of = |nodes| self.platform.components().filter_map(move |placed| charts_for(self, placed, nodes).ok());
        let with_files = |other: Chart| {
            let own = self.charts.iter().find(|own| (&own.namespace, &own.name) == (&other.namespace, &other.name))?;
            Some(Chart { defaults: other.defaults, values: other.values, ..own.clone() }).filter(|chart| chart != own)
        };
        (workload_nodes(self) + 1..=MOST_REPLICAS).flat_map(of).flatten().filter_map(with_files).collect()
    }
}

/// The entry of a component, with the placeholders of its declarations filled.
fn declared(inv: &Inventory, placed: Placed<'_>) -> Result<CatalogEntry, Vec<Wrong>> {
    let common = common(&inv.platform, placed.component)?;
    let entry = entry(&inv.platform, placed.layer, &common.name)?;
    let mut known = site(inv, is_default(placed.components, placed.index), workload_nodes(inv));
    known.extend(settings(entry, &common.settings)?);
    for secret in entry.secrets.iter().filter(|secret| lacks(&json!(secret), &known)) {
        if secret.files.values().any(|file| !lacks(&json!(file), &known)) {
            let names: Vec<String> = known
                .keys()
                .filter(|name| json!(secret).to_string().contains(&format!("@{name}@")))
                .map(|name| format!("`{name}`"))
                .collect();
            let message = format!("{} has only a part of the settings for its Secret", entry.name);
            return Err(Wrong::new(None, message, format!("set all of {}", names.join(", "))));
        }
    }
    let mut entry = selected_variant(entry, &common, &mut known)?;
    entry.hosts.disk = entry.hosts.disk.filter(|_| is_default(placed.components, placed.index));
    entry.ready.retain(|ready| {
        let setting = ready.only_with.as_deref().and_then(|name| known.get(name));
        !matches!(setting, Some(Value::Null | Value::Bool(false)))
    });
    let mut all = json!(entry);
    for key in ["hosts", "volumes", "ready", "checks", "secrets"] {
        if let Some(value) = all.get_mut(key) {
            *value = fill(value, &known).unwrap_or_else(|| json!({}));
        }
    }
    serde_json::from_value(all).map_err(|e| {
        let message = format!("what {} declares is not valid with these settings: {e}", entry.name);
        Wrong::new(None, message, "give each placeholder in its file a setting of the right type, with a default")
    })
}

/// The facts of the site, and the settings of the component with this name if `[platform]` has it.
pub(super) fn placeholders_of<'a>(inv: &'a Inventory, name: &str) -> BTreeMap<&'a str, Value> {
    let placed = inv.platform.components().find(|placed| placed.component.name() == name);
    let is_default = placed.is_some_and(|placed| is_default(placed.components, placed.index));
    let mut known = site(inv, is_default, workload_nodes(inv));

    let given = placed.and_then(|placed| common(&inv.platform, placed.component).ok());
    if let Some((entry, given)) = inv.platform.entry(name).zip(given) {
        known.extend(settings(entry, &given.settings).unwrap_or_default());
    }
    known
}

/// The component in the variant that the `known` settings select, if any. They get the spellings of that variant.
fn selected_variant(
    entry: &CatalogEntry,
    common: &Common,
    known: &mut BTreeMap<&str, Value>,
) -> Result<CatalogEntry, Vec<Wrong>> {
    let selected = entry.variants().find(|(setting, _)| known.get(setting) == Some(&Value::Bool(true)));
    let Some((setting, variant)) = selected else { return Ok(entry.clone()) };

    if common.version.as_ref().is_some_and(|version| variant.is_newer_than(version)) {
        let message = format!("`{setting}` needs the chart {} or a later one", variant.version);
        return Err(Wrong::new(Some("version"), message, format!("remove `version` or `{setting}`")));
    }

    variant.respell(known);
    Ok(entry.in_variant(variant))
}

fn unknown_parts(entry: &CatalogEntry, common: &Common) -> Result<(), Vec<Wrong>> {
    let names: Vec<&str> = entry.parts.iter().map(|part| part.name.as_str()).collect();
    let Some(name) = common.part_values.keys().find(|name| !names.contains(&name.as_str())) else { return Ok(()) };
    let help = match names.len() {
        0 => "it has one chart: use `values`".to_owned(),
        _ => format!("its other charts are {}", names.join(", ")),
    };
    Err(Wrong::new(Some("part_values"), format!("{} has no other chart `{name}`", entry.name), help))
}

fn common(platform: &Platform, component: &PlatformComponent) -> Result<Common, Vec<Wrong>> {
    let table = match component {
        PlatformComponent::Name(name) => return Ok(Common { name: name.clone(), ..Common::default() }),
        PlatformComponent::Table(table) => table,
    };
    let wrong_type = |e| Wrong::new(None, format!("a key has a wrong type: {e}"), "write it as in [[charts]]");
    let mut common: Common = serde_json::from_value(json!(table)).map_err(wrong_type)?;
    if platform.entry(&common.name).is_none_or(|entry| !entry.settings.contains_key(API_VERSIONS)) {
        let given = common.settings.remove(API_VERSIONS).map(serde_json::from_value);
        common.api_versions = given.transpose().map_err(wrong_type)?.unwrap_or_default();
    }
    if common.name.is_empty() {
        return Err(Wrong::new(None, "`name` is missing", "add the name of a component, like name = \"metallb\""));
    }
    Ok(common)
}

fn entry<'a>(platform: &'a Platform, layer: &str, name: &str) -> Result<&'a CatalogEntry, Vec<Wrong>> {
    platform.entry(name).filter(|entry| entry.layer == layer).ok_or_else(|| {
        let names: Vec<&str> = catalog().iter().filter(|e| e.layer == layer).map(|e| e.name.as_str()).collect();
        let known = if names.is_empty() { String::new() } else { format!("known here: {}; ", names.join(", ")) };
        let help = format!("{known}define it in the directory `platform.catalog`, or install it with [[charts]]");
        Wrong::new(Some("name"), format!("\"{name}\" is not a component for `{layer}`"), help)
    })
}

/// The settings of a component with their defaults. `Null` marks a setting without a value.
fn settings<'a>(
    entry: &'a CatalogEntry,
    given: &BTreeMap<String, Value>,
) -> Result<BTreeMap<&'a str, Value>, Vec<Wrong>> {
    let names: Vec<&str> = entry.settings.keys().map(String::as_str).collect();
    let mut wrong = Vec::new();
    for key in given.keys().filter(|key| !entry.settings.contains_key(*key)) {
        let help = match nearest(key, &names) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("`provision catalog show {}` lists its settings; others belong in `values`", entry.name),
        };
        wrong.extend(Wrong::new(Some(key), format!("{} has no setting `{key}`", entry.name), help));
    }
    let mut all = BTreeMap::new();
    for (name, setting) in &entry.settings {
        let CatalogSetting { help, example, required, default, choices, .. } = setting;
        let shown = as_toml(example);
        let value = given.get(name).or(default.as_ref()).cloned().unwrap_or(Value::Null);
        if value.is_null() && *required {
            let message = format!("{} needs `{name}`: {help}", entry.name);
            wrong.extend(Wrong::new(None, message, format!("add it like {name} = {shown}")));
        } else if !value.is_null() && std::mem::discriminant(&value) != std::mem::discriminant(example) {
            let message = format!("`{name}` has the wrong type");
            wrong.extend(Wrong::new(Some(name), message, format!("write it like {name} = {shown}")));
        } else if !value.is_null() && !choices.is_empty() && !choices.contains(&value) {
            let help = format!("use one of {}", as_toml(&json!(choices)));
            wrong.extend(Wrong::new(Some(name), format!("`{name}` has an unknown value"), help));
        }
        all.insert(name.as_str(), value);
    }
    if wrong.is_empty() { Ok(all) } else { Err(wrong) }
}

fn filled(values: &BTreeMap<String, Value>, known: &BTreeMap<&str, Value>) -> BTreeMap<String, Value> {
    values.iter().filter_map(|(key, value)| Some((key.clone(), fill(value, known)?))).collect()
}

/// The charts of the platform, and those that other keys of the inventory need.
pub(in crate::inventory) fn platform_charts(inv: &Inventory) -> Vec<Chart> {
    let components = inv.platform.components();
    let mut charts: Vec<Chart> = components.filter_map(|placed| charts_of(inv, placed).ok()).flatten().collect();
    charts.extend(node_local_dns(inv).into_iter().chain(runtime_classes(inv)));
    charts.extend(access_charts(&inv.security.access));
    charts.extend(inv.platform.isolated_namespaces.iter().map(|namespace| isolation(inv, namespace)));
    charts
}

/// Adds the charts of the platform before those of the inventory.
pub(in crate::inventory) fn install_platform(inv: &mut Inventory) {
    let mut charts = platform_charts(inv);
    charts.append(&mut inv.charts);
    inv.charts = charts;
    if inv.platform.cni.is_some() {
        inv.cni.plugin = CniPlugin::None;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::inventory::addons::placeholders::FACTS;
    use crate::inventory::{Loaded, parse};

    fn read(platform: &str) -> Result<Loaded, String> {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n[platform]\n{platform}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.11\"\nrole = \"control-plane\"\n\
             [[hosts]]\nname = \"w1\"\naddress = \"192.0.2.21\"\nrole = \"worker\"\n"
        );
        parse(&text)
            .map_err(|all| all.iter().map(|d| format!("{}:{} {}: {}\n", d.line, d.column, d.message, d.help)).collect())
    }

    fn charts(platform: &str) -> Vec<Chart> {
        read(platform).unwrap_or_else(|e| panic!("{e}")).inventory.charts
    }

    #[test]
    fn platform_components_become_charts_in_installation_order() {
        let all = charts(
            "ingress = { name = \"traefik\", version = \"1.2.3\", values = { logs.general.level = \"DEBUG\" } }\n\
             load_balancer = { name = \"metallb\", pools = [\"192.0.2.64/27\"] }\ncni = \"cilium\"\n\
             isolated_namespaces = [\"shop\"]\n[[charts]]\nname = \"own\"\nsource = { path = \"own\" }",
        );
        let names: Vec<String> = all.iter().map(|c| format!("{}/{}", c.namespace, c.name)).collect();
        assert_eq!(
            names,
            [
                "kube-system/cilium",
                "metallb-system/metallb",
                "metallb-system/metallb-objects",
                "traefik/traefik",
                "shop/isolation",
                "default/own"
            ]
        );
        // kube-system is not labelled: a standard there would refuse pods of Kubernetes.
        assert_eq!((all[0].pod_security.is_some(), all[1].pod_security.is_some()), (false, true));
        let pool = all[2].values_texts().concat();
        assert!(pool.contains("\"addresses\":[\"192.0.2.64/27\"]"), "{pool}");
        // The values of the inventory come after those of the catalogue, so they override them.
        let texts = all[3].values_texts();
        assert!(texts[0].contains("\"type\":\"LoadBalancer\"") && texts[1].contains("DEBUG"), "{texts:?}");
        assert_eq!(all[3].version.as_deref(), Some("1.2.3"));
        let policy = all[4].values_texts().concat();
        assert!(policy.contains("\"cidr\":\"192.0.2.11/32\"") && policy.contains("\"port\":6443"), "{policy}");
    }

    #[test]
    fn every_placeholder_that_a_component_may_use_has_a_value() {
        let inv = read("").unwrap_or_else(|e| panic!("{e}")).inventory;
        assert_eq!(site(&inv, true, 1).into_keys().collect::<BTreeSet<_>>(), BTreeSet::from(FACTS));
    }

    #[test]
    fn every_setting_of_the_catalogue_accepts_its_example() {
        for entry in catalog() {
            let settings = entry.settings.iter().map(|(name, s)| format!(", {name} = {}", as_toml(&s.example)));
            let line = format!("{} = {{ name = \"{}\"{} }}", entry.layer, entry.name, settings.collect::<String>());
            assert!(!charts(&line).is_empty(), "{line}");
        }
    }

    #[test]
    fn platform_pod_network_replaces_the_default_bridge_plugin() {
        let of = |platform: &str| read(platform).unwrap_or_else(|e| panic!("{e}")).inventory.cni.plugin;
        assert_eq!((of("cni = \"cilium\""), of("")), (CniPlugin::None, CniPlugin::Bridge));
        let wrong = read("cni = \"cilium\"\n[cni]\nplugin = \"bridge\"").err().unwrap_or_default();
        assert!(wrong.contains("9:10 the cluster has two pod networks"), "{wrong}");
    }

    #[test]
    fn component_objects_without_their_settings_are_omitted() {
        let with = charts("certificates = { name = \"cert-manager\", ca = \"ca\" }");
        let without = charts("certificates = \"cert-manager\"");
        assert_eq!((with.len(), without.len()), (2, 1));
    }

    #[test]
    fn platform_errors_are_reported_with_their_position() {
        for (platform, wanted) in [
            (
                "load_balancer = \"metallb\"",
                "7:17 metallb needs `pools`: the addresses, as networks or ranges: add it like pools = [",
            ),
            ("load_balancer = { name = \"metallb\", pool = [] }", "did you mean `pools`?"),
            (
                "load_balancer = { name = \"metallb\", pools = \"192.0.2.64/27\" }",
                "7:45 `pools` has the wrong type: write it like pools = [",
            ),
            ("ingress = \"metallb\"", "\"metallb\" is not a component for `ingress`: known here: traefik"),
            ("ingress = { values = {} }", "`name` is missing"),
            ("ingress = { name = \"traefik\", timeout_s = \"x\" }", "a key has a wrong type"),
            ("ingress = { name = \"traefik\", version = \">=1\" }", "7:41 \">=1\" is not an exact version"),
            ("ingress = { name = \"traefik\", images = [\"A B\"] }", "is not the name of an image"),
            (
                "policy = { name = \"kyverno\", baseline = \"on\" }",
                "unknown value: use one of [\"Audit\", \"Enforce\"]",
            ),
            ("policy = { name = \"kyverno\", cel = true, version = \"3.8.2\" }", "`cel` needs the chart 3.9.0"),
            ("ingres = \"traefik\"", "did you mean `ingress`?"),
            ("isolated_namespaces = [\"shop\"]", "the pod network \"bridge\" does not enforce network policies"),
            (
                "ingress = \"traefik\"\n[[charts]]\nname = \"traefik\"\nnamespace = \"traefik\"\nsource = { path = \"x\" }",
                "[platform] installs release \"traefik\" too",
            ),
        ] {
            let said = read(platform).err().unwrap_or_default();
            assert!(said.contains(wanted), "{platform}: {said}");
        }
    }
}
