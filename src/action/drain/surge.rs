//! Gives the only pod of a Deployment its successor before it leaves.
//!
//! The pod loses the label by which its ReplicaSet selects it, so the ReplicaSet creates another pod. Services still
//! select both. No specification changes, so GitOps and autoscalers have nothing to revert. The ReplicaSet remains an owner
//! of the pod, and its deletion removes the pod too.

use serde_json::Value;

use super::applications::NodeTurn;
use crate::cluster::api::{Failure, Pod, RELEASED, Resource, TEMPLATE_HASH, excerpt, pods_of_node};
use crate::core::error::{Error, Result};

/// Releases a pod from its ReplicaSet.
pub(super) async fn release(turn: NodeTurn<'_>, pod: &Pod) -> Result<()> {
    let attempted = format!("release {} from its ReplicaSet", pod.full_name());
    set_control(turn, pod, false, &attempted).await
}

/// Why a release has failed, if a policy or a webhook has refused it. A further try would fail too.
pub(super) fn refusal(error: &Error) -> Option<String> {
    let failure = Failure::read(&error.failed_command()?.stderr_tail);
    failure.is_denial().then(|| excerpt(&failure.message))
}

/// Returns the released pods of the node to their ReplicaSets, each of which then removes one pod.
pub(super) async fn return_released(turn: NodeTurn<'_>) -> Result<()> {
    let (api, path) = (turn.ctx.api(turn.through)?, pods_of_node(turn.node));
    let pods: Vec<Pod> = turn.ctx.patiently().until(|| api.list(&path)).await?;

    for pod in pods.iter().filter(|pod| pod.is_released && !pod.is_deleted) {
        let attempted = format!("return {} to its ReplicaSet", pod.full_name());
        turn.ctx.patiently().until(|| set_control(turn, pod, true, &attempted)).await?;
    }
    Ok(())
}

/// Changes the label and the owner in one request, so that a kill leaves the pod in one of the two states.
async fn set_control(turn: NodeTurn<'_>, pod: &Pod, is_controlled: bool, attempted: &str) -> Result<()> {
    let path = Resource::PODS.within(&pod.namespace).join(&pod.name);
    let object: Option<Value> = turn.ctx.api(turn.through)?.get(&path).await?;
    let Some(mut object) = object.filter(|object| object["metadata"]["uid"] == pod.uid) else { return Ok(()) };

    let (old, new) = if is_controlled { (RELEASED, TEMPLATE_HASH) } else { (TEMPLATE_HASH, RELEASED) };
    let Some(labels) = object["metadata"]["labels"].as_object_mut() else { return Ok(()) };
    let Some(hash) = labels.remove(old) else { return Ok(()) };
    labels.insert(new.to_owned(), hash);

    let owners = object["metadata"]["ownerReferences"].as_array_mut().into_iter().flatten();
    for owner in owners.filter(|owner| owner["kind"] == "ReplicaSet") {
        owner["controller"] = is_controlled.into();
    }
    turn.ctx.put(turn.through, &path, &object, attempted).await
}
