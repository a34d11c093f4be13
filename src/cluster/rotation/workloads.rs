//! Pods that read the CA of their service account before it contained the new one.

use std::collections::BTreeSet;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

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

/// The pods in the output of the probe `token-pods` that mount the CA of a service account, were created before `since`
/// and have not ended. `since` has the format of the pods' own times, RFC 3339 in UTC.
#[must_use]
pub fn behind(text: &str, since: &str) -> Vec<Behind> {
    let read = |line: &str| {
        let mut fields = line.split('|');
        let mut next = || fields.next().unwrap_or_default();
        let (namespace, name, phase, made) = (next(), next(), next(), next());
        let (kind, owner, mounts, end) = (next(), next(), next(), next());
        let ended = matches!(phase, "Succeeded" | "Failed");
        if ended || made >= since || !mounts.contains("/var/run/secrets/kubernetes.io/serviceaccount") {
            return None;
        }
        let owner = match kind {
            // The name of a ReplicaSet is that of its Deployment with a hash.
            "ReplicaSet" => owner.rsplit_once('-').map(|(deployment, _)| format!("deployment/{deployment}")),
            "DaemonSet" => Some(format!("daemonset/{owner}")),
            "StatefulSet" => Some(format!("statefulset/{owner}")),
            _ => None,
        };
        Some(Behind { namespace: namespace.into(), name: name.into(), owner, ends: !end.is_empty() })
    };
    text.lines().filter_map(read).collect()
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

    #[test]
    fn pods_with_service_account_ca_from_before_rotation_are_listed() {
        let mount = "/data /var/run/secrets/kubernetes.io/serviceaccount";
        let (old, new) = ("2026-01-01T00:00:00Z", "2026-01-01T00:00:09Z");
        let text = [
            format!("shop|web-5d9-x|Running|{old}|ReplicaSet|web-5d9|{mount}|{new}"),
            format!("shop|web-5d9-y|Running|{new}|ReplicaSet|web-5d9|{mount}"),
            format!("shop|db-0|Pending|{old}|StatefulSet|db|{mount}"),
            format!("shop|alone|Running|{old}|||{mount}"),
            format!("shop|job-1|Succeeded|{old}|Job|job|{mount}"),
            format!("kube-system|static|Running|{old}|Node|cp1|/etc"),
        ];
        let ending: Vec<bool> = behind(&text.join("\n"), new).iter().map(|b| b.ends).collect();
        assert_eq!(ending, [true, false, false]);
        let found: Vec<String> = behind(&text.join("\n"), new).iter().map(Behind::words).collect();
        assert_eq!(found, ["shop/deployment/web", "shop/statefulset/db", "shop/pod/alone"]);
    }
}
