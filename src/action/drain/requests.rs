//! The requests that end pods.

use std::time::Duration;

use serde_json::{Value, json};

use super::applications::NodeTurn;
use crate::cluster::api::{Failure, Pod, Resource};
use crate::core::error::Result;
use crate::host::{Command, Script};

/// How many pods one command ends. The state of the cluster is read again before the next ones.
pub(super) const MOST_PODS: usize = 32;
/// The script sends eight requests at a time, and waits 20 s for each.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Evict,
    /// This ignores budgets.
    Delete,
}

/// Ends at most [`MOST_PODS`] pods. Returns for each one why it stays, or `None` when the API has accepted the request.
pub(super) async fn end_pods(
    turn: NodeTurn<'_>,
    verb: Verb,
    pods: &[&Pod],
    grace_s: Option<u32>,
) -> Result<Vec<Option<Failure>>> {
    if pods.is_empty() {
        return Ok(Vec::new());
    }

    // The cluster may be one minor version behind the inventory, and policy/v1 has evictions since 1.22.
    let is_old = turn.ctx.inventory.cluster.version.parsed()?.minor < 23;
    let api_version = if is_old { "policy/v1beta1" } else { "policy/v1" };
    let line = |(number, pod): (usize, &&Pod)| format!("{number} {}\n", request(verb, pod, grace_s, api_version));
    let input: String = pods.iter().enumerate().map(line).collect();

    let word = if verb == Verb::Evict { "evict" } else { "delete" };
    let names: Vec<String> = pods.iter().map(|pod| pod.full_name()).collect();
    let arguments: Vec<&str> = [turn.node, word].into_iter().chain(names.iter().map(String::as_str)).collect();

    let command = Command::script(Script::Drain, &arguments).stdin(input).timeout(TIMEOUT);
    let output = turn.ctx.must(turn.through, command, &format!("{word} pods of {}", turn.node)).await?.text();
    Ok((0..pods.len()).map(|number| failure(&output, number)).collect())
}

/// The path and the body. The UID protects a successor that has the same name.
fn request(verb: Verb, pod: &Pod, grace_s: Option<u32>, api_version: &str) -> String {
    let path = Resource::PODS.within(&pod.namespace).join(&pod.name);
    let mut options = json!({ "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": { "uid": pod.uid } });
    if let Some(seconds) = grace_s {
        options["gracePeriodSeconds"] = Value::from(seconds);
    }

    match verb {
        Verb::Delete => format!("{path} {options}"),
        Verb::Evict => {
            let metadata = json!({ "namespace": pod.namespace, "name": pod.name });
            let body = json!({ "apiVersion": api_version, "kind": "Eviction", "metadata": metadata, "deleteOptions": options });
            format!("{} {body}", path.join("eviction"))
        }
    }
}

fn failure(output: &str, number: usize) -> Option<Failure> {
    let prefix = format!("{number} ");
    match output.lines().find_map(|line| line.strip_prefix(&prefix)) {
        Some("accepted") => None,
        Some(error) => Some(Failure::read(error)),
        None => Some(Failure { code: None, message: "the request got no answer".to_owned() }),
    }
}
