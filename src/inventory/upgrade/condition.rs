//! `[[upgrade.conditions]]`: a state of objects that must hold before a node is drained.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[[upgrade.conditions]]`: a state that objects must have before a node is cordoned for a drain. No setting overrides it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TurnCondition {
    /// The resource with its API group, like "volumes.longhorn.io".
    pub resource: String,
    /// The namespace of the objects. Default: all namespaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Only objects whose fields have these values count, like { "status.state" = "attached" }.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub when: BTreeMap<String, String>,
    /// The type of a condition that must be "True". Either this or `field` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// A field, like "status.robustness", that must have one of the `values`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// The values of `field` that mean healthy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// Whether the condition also holds when the cluster has no such object.
    #[serde(default)]
    pub optional: bool,
    /// How long the run waits while no further object becomes healthy, in seconds.
    #[serde(default = "default_timeout")]
    pub timeout_s: u64,
}

fn default_timeout() -> u64 {
    1800
}
