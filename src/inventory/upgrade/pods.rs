//! `[[upgrade.pods]]`: rules that override what a drain does with some pods.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What happens to a pod when its node is drained.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Fate {
    /// It is evicted, its successor starts on another node, and it needs nothing that stays on the node.
    Moves,
    /// It is evicted last, and its application may pause until the node is back.
    Returns,
    /// The drain waits until it ends by itself.
    Finishes,
    /// Its operator denies the eviction until the pod may leave, and `force` does not delete it.
    Operator,
    /// It is evicted, and its loss and that of its data are accepted.
    Lost,
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Moves => "moves",
            Self::Returns => "returns",
            Self::Finishes => "finishes",
            Self::Operator => "operator",
            Self::Lost => "lost",
        })
    }
}

/// `[[upgrade.pods]]`: the fate of the pods that match all selectors of the rule. The first rule that matches counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PodRule {
    /// Selects by application, like "shop/deployment/web", or with a star at the end like "ci/*".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application: Option<String>,
    /// Selects by the kind and the API group of the pod's controller, like "VirtualMachineInstance.kubevirt.io".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Selects by the labels of the pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// What a drain does with these pods.
    pub fate: Fate,
}

/// Whether a name equals a pattern, or begins with the part before the pattern's final star.
#[must_use]
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}

#[derive(Deserialize)]
struct File {
    pods: Vec<PodRule>,
}

// The file is a constant, and a test parses it.
static BUILT_IN: LazyLock<Vec<PodRule>> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../bundles/fates.toml")).map(|file: File| file.pods).unwrap_or_default()
});

/// The rules for pods that are not restarted, and whose controllers are widely used.
#[must_use]
pub fn built_in_pod_rules() -> &'static [PodRule] {
    &BUILT_IN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_rules_select_by_owner_and_accept_no_loss() {
        assert!(!built_in_pod_rules().is_empty());
        for rule in built_in_pod_rules() {
            assert!(rule.owner.is_some() && matches!(rule.fate, Fate::Finishes | Fate::Operator), "{rule:?}");
        }
    }
}
