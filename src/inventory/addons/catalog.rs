//! The catalogue: one file of `bundles/catalog` for each component of a production cluster that `[platform]` can name.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::charts::{ChartSource, IgnoredImage};
use super::checks::ComponentCheck;
use super::declared::{Conflict, HelperImage, HostNeeds, Leftovers, MetricsPort, NeededApi, Ready, SecretFiles};
use super::variant::Variant;
use crate::inventory::security::pod_security::PodSecurity;
use crate::inventory::upgrade::condition::TurnCondition;
use crate::inventory::upgrade::pods::{PodRule, matches_pattern};

/// A component: a chart with values for a cluster without internet access.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogEntry {
    /// The name in `[platform]`, and of the Helm release.
    pub name: String,
    /// The key of `[platform]`.
    pub layer: String,
    /// What the component does.
    pub title: String,
    /// The SPDX expression of the software's licence.
    pub licence: String,
    /// The namespace of the release.
    pub namespace: String,
    /// Other namespaces in which its operator runs pods. They belong to the platform too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_namespaces: Vec<String>,
    /// The Pod Security Standard that its pods need.
    pub pod_security: PodSecurity,
    /// The first minor version of Kubernetes 1 that it supports.
    #[serde(default = "oldest_minor")]
    pub kubernetes_from: u32,
    /// The last one, if its project states one for this version of the chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes_until: Option<u32>,
    /// The first version of Linux that it supports: major and minor version. Preflight checks the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub linux_from: Option<(u32, u32)>,
    /// Whether this pod network enforces network policies. `apply` tests that it does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub network_policies: bool,
    /// The standard CNI plugins that its pods write to every node. They are not installed from the bundle.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cni_plugins: Vec<String>,
    /// The CNI plugin that its agent appends to the configuration of the pod network. That is no drift.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chained_plugin: Option<String>,
    /// The scope without which this identity provider puts no groups into a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups_scope: Option<String>,
    /// The gateway of its pods, if nodes answer for it with proxy ARP. Linux does that only with a route to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_gateway: Option<Ipv4Addr>,
    /// The port at which it serves images on every node. containerd tries it first for content by digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror_port: Option<u16>,
    /// Where its chart comes from.
    pub source: ChartSource,
    /// The version of its chart. May be empty when the source is a path.
    #[serde(default)]
    pub version: String,
    /// The day of that version.
    #[serde(default)]
    pub released: String,
    /// How far the component was tested.
    #[serde(default)]
    pub tested: CatalogTest,
    /// The other layers that it needs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// Its other charts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<CatalogPart>,
    /// How long helm waits for it, in seconds.
    #[serde(default = "default_timeout")]
    pub timeout_s: u64,
    /// Whether a failed change stays in place, because a rollback could delete data or is not supported.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub never_roll_back: bool,
    /// What it needs on the hosts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hosts: HostNeeds,
    /// What is known to break it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<Conflict>,
    /// The sizes of the volumes that it claims from the default storage, like "200Gi".
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
    /// When it is ready, besides the workloads of its releases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ready: Vec<Ready>,
    /// What shows that it does its job.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ComponentCheck>,
    /// Where the component of `monitoring` reads its metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricsPort>,
    /// The PodDisruptionBudgets in its namespace that it relaxes for a cordoned node. A name that ends with `*` is a prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub budgets: Vec<String>,
    /// What a drain does with the pods in its namespaces, as in `[[upgrade.pods]]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<PodRule>,
    /// What must hold before a node is drained, as in `[[upgrade.conditions]]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<TurnCondition>,
    /// The keys of the taints that it sets and removes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub taints: Vec<String>,
    /// What `reset` and `node remove` remove from a node.
    #[serde(default, skip_serializing_if = "Leftovers::is_empty")]
    pub leaves: Leftovers,
    /// Whether the alert rules and dashboards of provision, and monitors for the other components, are installed with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rules: bool,
    /// The same for the chart of VictoriaMetrics, which gets them in its values `extraRules` and `extraObjects`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub extra_rules: bool,
    /// The scrape class of its Prometheus that sends a token. Without one, it reads no port that wants a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_class: Option<String>,
    /// Images that the rendered chart does not show.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
    /// Images that the chart names and no pod runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_images: Vec<IgnoredImage>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub helper_images: Vec<HelperImage>,
    /// Whether it admits images by the settings `allowed_images`, `signed_images` and `signer`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub image_policy: bool,
    /// By the start of their names, where the images of a closed registry are now. Only built-in components have these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moved_images: BTreeMap<String, String>,
    /// What an operator must know: requirements, and what the component does not do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// What the inventory can set besides `values`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, CatalogSetting>,
    /// The values of the chart. See `fill`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub values: BTreeMap<String, Value>,
    /// The tables of `values`, like "a.b", that those of the site replace as a whole. Helm would merge both.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced_values: Vec<String>,
    /// Objects that are installed once the chart runs. See `fill`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<Value>,
    /// Secrets that are installed with these objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<SecretFiles>,
}

impl CatalogEntry {
    /// The versions of Kubernetes that it supports, in words.
    #[must_use]
    pub fn kubernetes_range(&self) -> String {
        match self.kubernetes_until {
            Some(last) => format!("1.{} to 1.{last}", self.kubernetes_from),
            None => format!("1.{} or later", self.kubernetes_from),
        }
    }

    /// The name of the release with the component's `objects`.
    pub(in crate::inventory) fn objects_release(&self) -> String {
        format!("{}-objects", self.name)
    }

    /// Its variants, each with the name of the setting that selects it.
    pub(in crate::inventory) fn variants(&self) -> impl Iterator<Item = (&str, &Variant)> {
        self.settings.iter().filter_map(|(name, setting)| Some((name.as_str(), setting.variant.as_ref()?)))
    }

    /// The component in this variant.
    pub(in crate::inventory) fn in_variant(&self, variant: &Variant) -> Self {
        let Variant { version, ready, checks, objects, .. } = variant.clone();
        Self { version, ready, checks, objects, ..self.clone() }
    }

    /// Whether the component may have this release.
    #[must_use]
    pub fn has_release(&self, namespace: &str, name: &str) -> bool {
        self.namespace == namespace && self.releases().any(|own| own == name)
    }

    /// Whether this is one of its `budgets`.
    #[must_use]
    pub fn lifts_budget(&self, namespace: &str, name: &str) -> bool {
        self.namespace == namespace && self.budgets.iter().any(|pattern| matches_pattern(pattern, name))
    }

    /// The names of all releases that the component may have.
    pub fn releases(&self) -> impl Iterator<Item = String> {
        self.parts.iter().map(|part| part.name.clone()).chain([self.name.clone(), self.objects_release()])
    }
}

/// Another chart of a component, like that of its operator, from the same place.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogPart {
    /// The name of the Helm release.
    pub name: String,
    /// The name of the chart.
    pub chart: String,
    /// Its version, when it is not that of the component.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Whether it is installed after the component's own chart, and not before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after: bool,
    /// Images that the rendered chart does not show.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
    /// The values of the chart. See `fill`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub values: BTreeMap<String, Value>,
}

/// How far a component was tested.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogTest {
    /// The last thing that was done with it.
    pub state: Tested,
    /// The day of the test, if the file names one. The built-in files do not.
    #[serde(default)]
    pub on: String,
}

/// What was done with a component. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tested {
    /// Its file records no test.
    #[default]
    Untested,
    /// helm rendered its charts with the values of the catalogue.
    Rendered,
    /// A bundle with its charts was locked, built and verified, with placeholders for its images.
    Bundled,
    /// Its releases were installed on a real control plane, with simulated pods.
    Simulated,
    /// It was installed on a cluster.
    Installed,
}

impl Tested {
    /// The tier of the support matrix.
    #[must_use]
    pub fn tier(self) -> &'static str {
        match self {
            Self::Untested | Self::Rendered | Self::Bundled => "not run",
            Self::Simulated => "simulated",
            Self::Installed => "run once",
        }
    }
}

impl CatalogTest {
    /// The tier and the test in one line.
    #[must_use]
    pub fn words(&self) -> String {
        let what = match self.state {
            Tested::Untested => return "unknown (the file records no test)".into(),
            Tested::Rendered => "its charts were rendered",
            Tested::Bundled => {
                "a bundle with its charts was locked, built and verified, with placeholders for its images"
            }
            Tested::Simulated => "its releases were installed on a real control plane, and its pods were simulated",
            Tested::Installed => "it was installed on a cluster",
        };
        let day = if self.on.is_empty() { String::new() } else { format!("on {}, ", self.on) };
        format!("{} ({day}{what})", self.state.tier())
    }
}

/// A setting of a component.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogSetting {
    /// What it sets.
    pub help: String,
    /// A value that shows the type.
    pub example: Value,
    /// Whether the component needs it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
    /// The value when the inventory has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<Value>,
    /// The values that it can have. Empty: any of the example's type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub choices: Vec<Value>,
    /// The API that the cluster must have when the value is `true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_api: Option<NeededApi>,
    /// What the component is when the value is `true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variant: Option<Variant>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn oldest_minor() -> u32 {
    20
}

fn default_timeout() -> u64 {
    600
}

macro_rules! files {
    ($($name:literal,)*) => { [$(include_str!(concat!("../../../bundles/catalog/", $name, ".toml")),)*] };
}

/// The first component of a layer is the default one.
const FILES: [&str; 38] = files! {
    "cilium", "calico", "flannel", "kube-ovn", "cert-manager", "snapshot-controller",
    "longhorn", "rook-ceph", "csi-driver-nfs", "local-path", "external-secrets", "openbao", "metallb", "kube-vip",
    "istio", "linkerd", "traefik", "haproxy", "metrics-server", "keda", "descheduler", "vertical-pod-autoscaler",
    "kube-prometheus-stack", "victoria-metrics", "fluent-bit", "vector", "loki",
    "kyverno", "gatekeeper", "kubewarden", "falco", "dex", "keycloak", "velero", "harbor", "spegel",
    "argo-cd", "flux",
};

// The files are constants, and a test parses them.
static CATALOG: LazyLock<Vec<CatalogEntry>> =
    LazyLock::new(|| FILES.iter().filter_map(|text| toml::from_str(text).ok()).collect());

/// All components, in the order in which they are installed.
#[must_use]
pub fn catalog() -> &'static [CatalogEntry] {
    &CATALOG
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::read_component;

    #[test]
    fn every_catalogue_file_defines_a_component_with_a_unique_name() {
        let mut names: Vec<&str> = catalog().iter().map(|entry| entry.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        for text in FILES {
            let name = text.split('"').nth(1).unwrap_or_default();
            let entry = read_component(name, text).unwrap_or_else(|all| panic!("{name}: {all:?}"));
            assert!(text.starts_with(&format!("name = \"{name}\"\n")));
            assert!(entry.tested.state > Tested::Untested && !entry.released.is_empty(), "{name}");
            assert_eq!(entry.tested.on, "", "{name}");
        }
        assert_eq!(names.len(), FILES.len());
    }

    #[test]
    fn day_of_a_test_is_optional_and_shown_when_a_file_has_it() {
        let words = |text: &str| toml::from_str::<CatalogTest>(text).map(|test| test.words()).unwrap_or_default();
        assert_eq!(words("state = 'installed'"), "run once (it was installed on a cluster)");
        assert_eq!(words("state = 'rendered'\non = '2027-01-31'"), "not run (on 2027-01-31, its charts were rendered)");
    }
}
