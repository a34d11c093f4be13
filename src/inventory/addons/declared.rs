//! What a component declares besides its charts: its needs, its readiness, and what it leaves on a node.
//!
//! `hosts.disk`, `volumes`, `secrets` and the names in `ready` may have placeholders, as the values of a chart. An item
//! that uses a setting without a value is omitted.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::inventory::preflight::Check;

/// What a component needs on each host that runs workloads.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HostNeeds {
    /// Packages of the operating system.
    pub packages: Vec<NeededPackage>,
    /// Units of systemd that must run, like "iscsid.service".
    pub units: Vec<String>,
    /// Kernel modules that must be loaded.
    pub modules: Vec<String>,
    /// The directory in which this storage keeps its volumes. It counts when the storage is the default one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<VolumeDisk>,
    /// The processor that its programs need on amd64. For a pod network, this counts on all nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<CpuLevel>,
}

/// A level of the x86-64 psABI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CpuLevel {
    #[serde(rename = "x86-64-v2")]
    V2,
    #[serde(rename = "x86-64-v3")]
    V3,
}

impl CpuLevel {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::V2 => "x86-64-v2",
            Self::V3 => "x86-64-v3",
        }
    }

    /// Its flags in /proc/cpuinfo, with those of the levels below it.
    pub fn flags(self) -> impl Iterator<Item = &'static str> {
        let of_v2 = ["cx16", "lahf_lm", "pni", "popcnt", "sse4_1", "sse4_2", "ssse3"];
        let of_v3 = ["abm", "avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "movbe", "xsave"];
        of_v2.into_iter().chain(of_v3.into_iter().filter(move |_| self == Self::V3))
    }
}

/// A package, by its name in each family of distributions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NeededPackage {
    /// A program of the package. A host that has it needs nothing.
    pub program: String,
    /// The name for apt.
    pub deb: String,
    /// The name for dnf.
    pub rpm: String,
}

/// The directory of a storage on each worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VolumeDisk {
    /// The directory.
    pub path: String,
    /// The share of its file system that the storage does not give to volumes.
    #[serde(default)]
    pub reserved_percent: u8,
    /// On how many workers each volume is stored. A number, or a placeholder.
    pub copies: Value,
    /// The types of file systems that the storage supports. Empty: any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub file_systems: Vec<String>,
}

/// What a component leaves on a node when its pods are gone. Data of volumes is never listed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Leftovers {
    /// Network interfaces. A name that ends with `*` is a prefix.
    pub links: Vec<String>,
    /// Prefixes of the names of its chains in iptables.
    pub chains: Vec<String>,
    /// How the comments of its rules in other chains begin, up to a colon.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rule_comments: Vec<String>,
    /// The names of its tables in nftables, in any family.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nft_tables: Vec<String>,
    /// The numbers of its routing tables. Their routes and the rules that select them are removed.
    pub route_tables: Vec<u32>,
    /// The protocols of its routes in the main table, like "bird" or "80".
    pub route_protocols: Vec<String>,
    /// Mount points.
    pub mounts: Vec<String>,
    /// Files and directories, as absolute paths. A path that ends with `*` is a prefix.
    pub paths: Vec<String>,
}

impl Leftovers {
    /// Whether nothing is listed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the interface of this name is one of [`Self::links`].
    #[must_use]
    pub fn has_link(&self, name: &str) -> bool {
        self.links.iter().any(|link| link.strip_suffix('*').map_or(link == name, |prefix| name.starts_with(prefix)))
    }
}

/// A state of objects that helm does not wait for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ready {
    /// The resource as kubectl names it, like "prometheuses.monitoring.coreos.com".
    pub resource: String,
    /// The name of the object. Without it: all objects of the resource in the namespace, and at least one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The type of a condition that must be "True". Either this or `field` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// A field, like "status.ceph.health", that must have one of the `values`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// The values of `field` that mean ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// A setting that creates the object. Nothing waits for it while the setting is unset or false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_with: Option<String>,
}

impl Ready {
    /// The resources of these states, each once.
    #[must_use]
    pub fn resources(states: &[Self]) -> Vec<String> {
        let mut resources = Vec::new();
        for state in states {
            if !resources.contains(&state.resource) {
                resources.push(state.resource.clone());
            }
        }
        resources
    }

    /// The arguments for a script: the resource, the name or nothing, a JSONPath, and its values, separated by `|`.
    #[must_use]
    pub fn arguments(&self) -> [String; 4] {
        let (path, values) = match &self.condition {
            Some(condition) => (format!(".status.conditions[?(@.type==\"{condition}\")].status"), "True".into()),
            None => (format!(".{}", self.field.as_deref().unwrap_or_default()), self.values.join("|")),
        };
        [self.resource.clone(), self.name.clone().unwrap_or_default(), path, values]
    }
}

/// Pods of a component that serve metrics for Prometheus.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetricsPort {
    /// The labels of the pods.
    pub pods: BTreeMap<String, String>,
    /// The name of the port in their containers.
    pub port: String,
    /// Whether the port has TLS with a certificate that signs itself, and wants the token of a service account.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub token: bool,
}

/// A Secret that is installed with the `objects` of a component. Its data are files of the operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SecretFiles {
    pub name: String,
    /// Its type, like "kubernetes.io/tls".
    #[serde(rename = "type")]
    pub kind: String,
    /// For each key, a text file, relative to the inventory.
    pub files: BTreeMap<String, PathBuf>,
}

/// An API that a setting needs, and that the chart does not define.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NeededApi {
    /// Like "gateway.networking.k8s.io/v1".
    pub api: String,
    /// The URL of a manifest with its definitions.
    pub url: String,
}

/// The image of a container that a component adds to the pods of other namespaces, which a policy of images checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HelperImage {
    /// The chart's default.
    pub repository: String,
    /// The value of the chart that names another one, like "image.repository".
    pub value: String,
    /// What fails when the image is refused.
    pub failure: String,
}

/// Something that is known to break a component.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Conflict {
    /// The conflict exists when all of these facts match, and none of `unless`.
    pub when: BTreeMap<String, Value>,
    #[serde(default)]
    pub unless: BTreeMap<String, Value>,
    /// What goes wrong. It may have placeholders, like `remedy`.
    pub message: String,
    pub remedy: String,
    /// The key of the inventory at which `validate` shows it. The default is the layer of the component.
    pub at: Option<String>,
    /// The preflight check that reports it for each node. Without one, it is a warning about the inventory.
    pub check: Option<Check>,
    /// Whether that check refuses a new host. For a node of a running cluster, a conflict is always a warning.
    #[serde(default)]
    pub refuses_new_hosts: bool,
}
