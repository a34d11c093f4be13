//! Pods that read the CA of their service account before it contained the new one.

use std::collections::BTreeSet;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::cluster::api::{Application, Pod};
use crate::core::refusal::lines_up_to;

/// What happens to pods outside kube-system that were created before a rotation changed their CA or their token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Workloads {
    /// Stop while there are such pods, and list their owners.
    Wait,
    /// Restart their Deployments, DaemonSets and StatefulSets, one after the other.
    Restart,
    /// Keep them. Those that use the API may fail until you restart them.
    Leave,
}

/// A pod that probably trusts only the old CA, because it is older than the change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Behind {
    /// The namespace of the pod.
    pub namespace: String,
    /// The name of the pod.
    pub name: String,
    /// The workload to restart, such as `deployment/web`. `None` when no restart would create the pod again.
    pub owner: Option<String>,
    /// Whether the pod is already being deleted.
    pub ends: bool,
}

impl Behind {
    /// The workload to restart, or else the pod, as text for people.
    #[must_use]
    pub fn words(&self) -> String {
        match &self.owner {
            Some(owner) => format!("{}/{owner}", self.namespace),
            None => format!("{}/pod/{}", self.namespace, self.name),
        }
    }
}

/// The first names, each once and on a line of its own, and the number of the others. A control plane reported them.
#[must_use]
pub fn some_names(names: impl IntoIterator<Item = String>) -> String {
    const MOST: usize = 40;
    const LONGEST: usize = 330;
    let names: BTreeSet<String> = names.into_iter().map(|name| name.chars().take(LONGEST).collect()).collect();
    lines_up_to(MOST, names).iter().map(|line| format!("\n  {line}")).collect()
}

/// The pod, if it mounts the CA of a service account, was created before `since` and has not ended. `since` has the format
/// of the pods' own times, RFC 3339 in UTC.
#[must_use]
pub fn behind(pod: Pod, since: &str) -> Option<Behind> {
    if pod.has_ended || pod.created.as_str() >= since || !pod.has_token {
        return None;
    }

    let Application { kind, name, .. } = pod.application();
    let can_restart = matches!(kind.as_str(), "Deployment" | "DaemonSet" | "StatefulSet");
    let owner = can_restart.then(|| format!("{}/{name}", kind.to_lowercase()));
    Some(Behind { namespace: pod.namespace, name: pod.name, owner, ends: pod.is_deleted })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_of_workloads_is_bounded() {
        let text = some_names((0..5000).map(|n| format!("{n:04}{}", "x".repeat(5000))));
        assert!(text.len() < 16_000 && text.ends_with("\n  and 4960 more"), "{}", text.len());
        assert_eq!(some_names(["b", "a", "b"].map(String::from)), "\n  a\n  b");
    }
}
