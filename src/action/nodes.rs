//! Node objects: labels, taints and readiness.

pub(super) mod execute;

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, cluster};
use super::{Notes, Spec};
use crate::cluster::kubeadm::NodeObject;
use crate::cluster::state::control_plane::cluster::node_probe;
use crate::cluster::state::node_object;
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Set the labels and taints of a node object. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeMeta {
    /// The name of the node object.
    pub node: String,
    /// The labels to set.
    pub labels: BTreeMap<String, String>,
    /// The taints to set, as `key=value:Effect`.
    pub taints: Vec<String>,
    /// The taints to remove, as `key:Effect`.
    pub remove_taints: Vec<String>,
    /// The keys of the labels to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove_labels: Vec<String>,
}

impl NodeMeta {
    fn differences(&self, node: &NodeObject) -> Vec<String> {
        let has = |taint: &String| node.taints.iter().any(|have| same_taint(have, taint));
        let labels = self.labels.iter().filter_map(|(key, value)| match node.labels.get(key) {
            Some(now) if now == value => None,
            Some(now) => Some(format!("label {key} is {now:?}, not {value:?}")),
            None => Some(format!("label {key}={value} is missing")),
        });
        let missing = self.taints.iter().filter(|t| !has(t)).map(|t| format!("taint {t} is missing"));
        let extra = self.remove_taints.iter().filter(|t| has(t)).map(|t| format!("taint {t} is set"));
        let set = self.remove_labels.iter().filter(|key| node.labels.contains_key(*key));
        labels.chain(set.map(|key| format!("label {key} is set"))).chain(missing).chain(extra).collect()
    }
}

#[async_trait]
impl Spec for NodeMeta {
    fn title(&self) -> String {
        format!("set labels and taints of {}", self.node)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_probe(&self.node)]
    }
    fn node(&self) -> Option<&str> {
        Some(&self.node)
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        node_object(first, &self.node).is_some_and(|node| self.differences(&node).is_empty())
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let differences = self.differences(&node_object(answers.first()?, &self.node)?);
        (!differences.is_empty()).then(|| differences.join(", "))
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::node_meta(ctx, host, self).await
    }
}

/// Wait until the node is Ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitNodeReady {
    /// The name of the node object.
    pub node: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
    /// The control plane that reads the node object. `None` is the host of the step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub through: Option<String>,
}

#[async_trait]
impl Spec for WaitNodeReady {
    fn title(&self) -> String {
        format!("wait until {} is Ready", self.node)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_probe(&self.node)]
    }
    fn node(&self) -> Option<&str> {
        Some(&self.node)
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        node_object(first, &self.node).is_some_and(|n| n.is_ready_for_pods())
    }
    fn through(&self) -> Option<&str> {
        self.through.as_deref()
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let what = format!("node {} is not Ready", self.node);
        let through = self.through.as_deref().unwrap_or(host);
        cluster::wait(ctx, through, self, &what, self.timeout_s, notes).await
    }
}

/// Whether two taints are the same. `key=:Effect` and `key:Effect` both have an empty value.
pub(crate) fn same_taint(a: &str, b: &str) -> bool {
    let plain = |t: &str| t.replacen("=:", ":", 1);
    plain(a) == plain(b)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn wait_continues_while_a_ready_node_still_has_the_not_ready_taint() {
        let wait = WaitNodeReady { node: "w1".into(), timeout_s: 1, through: None };
        let is_satisfied = |status: &str, taint: &str| {
            let item = json!({
                "metadata": {"name": "w1"},
                "spec": {"taints": [{"key": taint, "effect": "NoSchedule"}]},
                "status": {"conditions": [{"type": "Ready", "status": status}]},
            });
            let stdout = json!({"items": [item]}).to_string();
            wait.satisfied(&[Answer::Shell { code: 0, stdout, stderr: String::new() }])
        };
        assert!(is_satisfied("True", "dedicated"));
        assert!(!is_satisfied("False", "dedicated"));
        assert!(!is_satisfied("True", "node.kubernetes.io/not-ready"));
    }
}
